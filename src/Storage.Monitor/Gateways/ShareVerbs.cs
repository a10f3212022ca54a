using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Gateways;

/// <summary>Keeps the map's <see cref="ShareRecord"/>s, and gives each a port of its own.</summary>
/// <param name="leader">Changes the map.</param>
internal sealed class ShareVerbs(MapLeader leader)
{
    /// <summary>Adds the method.</summary>
    public void AddTo(AdminVerbs verbs) => verbs.Change<ShareSetRequest>("ShareSet", Set);

    /// <summary>Forgets the shares of a pool that is being destroyed.</summary>
    public static void ForgetPool(MapDraft draft, long pool)
    {
        foreach (ShareRecord share in RecordsOf(draft).Where(share => share.Place.Pool == pool))
        {
            Store(draft, share, null);
        }
    }

    private static Verdict Store(MapDraft draft, ShareRecord? before, ShareRecord? after)
    {
        draft.SetConfiguration(ShareRecord.KeyOf((before ?? after)!.Volume), after?.Encode());
        if (draft.Base.Level >= FormatLevel.CommonSharePort)
        {
            draft.SetConfiguration(
                SharePortHistory.ChangedKey,
                draft.Epoch.Value.ToString(CultureInfo.InvariantCulture)
            );
            if (before is not null && before.Port != after?.Port)
            {
                string? freed = draft.GetConfiguration(SharePortHistory.FreedKey);
                draft.SetConfiguration(SharePortHistory.FreedKey, SharePortHistory.WithFreed(freed, before.Port));
            }
        }

        return Verdict.Drafted;
    }

    // Earlier requests may have changed the same draft.
    private static ShareRecord[] RecordsOf(MapDraft draft) =>
        [
            .. draft
                .Base.Configuration.Keys.Union(draft.ChangedConfiguration)
                .Where(ShareRecord.IsKey)
                .Select(key => ShareRecord.OfSetting(key, draft.GetConfiguration(key)))
                .OfType<ShareRecord>(),
        ];

    private static ShareChange Read(ShareSetRequest request)
    {
        ShareChange wanted = ShareChange.Read(request) ?? throw Invalid("a share needs a volume's UUID and a record");
        return wanted.After switch
        {
            { Port: > 0 and < ShareRecord.LowestPort } => throw Invalid(
                $"a share's port is {ShareRecord.LowestPort} to {ushort.MaxValue}"
            ),
            { Rules.Count: > ShareRecord.MostRules } => throw Invalid(
                $"a share has at most {ShareRecord.MostRules} rules: admit whole networks in place of single hosts"
            ),
            { Rules: var rules } when rules.DistinctBy(rule => rule.Network).Count() < rules.Count => throw Invalid(
                "a share has one rule for each network"
            ),
            _ => wanted,
        };
    }

    private static RefusedException Invalid(string message) => new(RefusalReason.InvalidRequest, message);

    private static Verdict Draft(MapDraft draft, MapChange change, ShareChange wanted)
    {
        string key = ShareRecord.KeyOf(wanted.Volume);
        if (
            ShareRecord.Decode(wanted.Volume, draft.GetConfiguration(key)) != wanted.Before
            || wanted.Before == wanted.After
        )
        {
            return Verdict.NoChange;
        }

        if (wanted.After is not { } record)
        {
            return Store(draft, wanted.Before, null);
        }

        if (draft.Base.Level < FormatLevel.Shares)
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                "older gateways would not serve a share: run 'storage upgrade finish' first"
            );
        }

        if (draft.Base.Level < FormatLevel.ShareUsers && record.Rules.Any(rule => rule.Users != ShareUsers.Usual))
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                "older gateways cannot map a share's users or look up their groups: run 'storage upgrade finish' first"
            );
        }

        if (draft.FindPool(record.Place.Pool) is not { TierOf: 0, Trash: null })
        {
            return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {record.Place.Pool}");
        }

        return record.Port == wanted.Before?.Port
            ? Store(draft, wanted.Before, record)
            : DraftWithPort(draft, change, wanted.Before, record);
    }

    private static Verdict DraftWithPort(MapDraft draft, MapChange change, ShareRecord? before, ShareRecord record)
    {
        ShareRecord[] shares = RecordsOf(draft);
        if (before is null && shares.Length >= ShareRecord.MostShares)
        {
            return change.Refuse(
                RefusalReason.LimitReached,
                $"a cluster has at most {ShareRecord.MostShares} shares, with those in the trash: remove or purge some"
            );
        }

        var ports = new SharePortChoice(draft, shares);
        if (record.Port != 0)
        {
            return ports.FindObstacle(record) is { } obstacle
                ? change.Refuse(RefusalReason.NotAllowedNow, obstacle)
                : Store(draft, before, record);
        }

        return ports.Choose() is > 0 and var port
            ? Store(draft, before, record with { Port = port })
            : change.Refuse(
                RefusalReason.LimitReached,
                $"no port from {ports.Range.First} to {ports.Range.Last} is free for a share: name one with --port, "
                    + $"purge shares from the trash, or raise the setting {KnownSettings.ShareLastPort.Name}"
            );
    }

    private void Set(ShareSetRequest request, AdminReplyTo reply)
    {
        ShareChange wanted = Read(request);
        leader.Change((draft, change) => Draft(draft, change, wanted), reply);
    }
}
