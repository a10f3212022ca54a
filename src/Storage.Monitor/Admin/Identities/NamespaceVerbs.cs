using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Keeps what the map says about namespaces of volumes (<see cref="VolumeTenants"/>).</summary>
/// <param name="leader">Changes the map.</param>
/// <param name="random">For tags.</param>
internal sealed class NamespaceVerbs(MapLeader leader, Random random)
{
    private const int LongestName = 128;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<NamespaceTagCreateRequest>("NamespaceTagCreate", CreateTag);
        verbs.Change<VolumeReleaseRequest>("VolumeRelease", Release);
        verbs.Change<NamespaceRetireRequest>("NamespaceRetire", Retire);
    }

    /// <summary>Notes that a new snapshot belongs to the namespace whose tag the request has, if any.</summary>
    /// <returns>False if that namespace has <see cref="VolumeTenants.MostSnapshots"/> already.</returns>
    public static bool TryAddSnapshot(MapDraft draft, long pool, ulong request, ulong snapshot)
    {
        if (draft.Base.Tenants.OriginOf(pool, request) is not { } tagged)
        {
            return true;
        }

        string key = VolumeTenants.SnapshotsKey(tagged.Tag);
        ulong[] own = VolumeTenants.ParseSnapshots(draft.GetConfiguration(key));
        if (own.Length >= VolumeTenants.MostSnapshots)
        {
            return false;
        }

        draft.SetConfiguration(key, VolumeTenants.FormatSnapshots([.. own, snapshot]));
        return true;
    }

    /// <summary>Notes that snapshots of a volume no longer belong to the namespace whose tag it has, if any.</summary>
    /// <returns>Whether that is a change.</returns>
    public static bool ForgetSnapshots(MapDraft draft, long pool, ulong volume, IEnumerable<ulong> snapshots)
    {
        if (draft.Base.Tenants.OriginOf(pool, volume) is not { } tagged)
        {
            return false;
        }

        string key = VolumeTenants.SnapshotsKey(tagged.Tag);
        ulong[] own = VolumeTenants.ParseSnapshots(draft.GetConfiguration(key));
        return Set(draft, key, VolumeTenants.FormatSnapshots(own.Except(snapshots)));
    }

    /// <summary>Forgets the namespaces of a pool that is being removed.</summary>
    public static void ForgetPool(MapDraft draft, long pool)
    {
        foreach (string key in draft.Base.Tenants.KeysOf(pool))
        {
            Set(draft, key, null);
        }
    }

    private static bool Set(MapDraft draft, string key, string? value)
    {
        if (draft.GetConfiguration(key) == value)
        {
            return false;
        }

        draft.SetConfiguration(key, value);
        return true;
    }

    private static string CheckName(string name) =>
        name.Length is > 0 and <= LongestName && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_')
            ? name
            : throw new RefusedException(RefusalReason.InvalidRequest, "that is no name of a namespace");

    private void Retire(NamespaceRetireRequest request, AdminReplyTo reply)
    {
        string name = CheckName(request.Namespace);
        Change(
            request.PoolId,
            (draft, _) =>
            {
                Cluster.PoolInfo pool = draft.FindPool(request.PoolId)!;
                NameRetirement.OfNamespace(draft, pool, name);
                draft.Log(EventLevel.Info, draft.Author, $"the rights to namespace {pool.Name}/{name} have ended");
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void CreateTag(NamespaceTagCreateRequest request, AdminReplyTo reply)
    {
        string name = CheckName(request.Namespace);
        Change(
            request.PoolId,
            (draft, change) =>
            {
                string key = VolumeTenants.TagKey(request.PoolId, name);
                if (draft.GetConfiguration(key) is not null)
                {
                    return Verdict.NoChange;
                }

                if (draft.Base.Tenants.All.Count >= VolumeTenants.MostTags)
                {
                    return change.Refuse(
                        RefusalReason.LimitReached,
                        $"{VolumeTenants.MostTags} namespaces have a tag already"
                    );
                }

                uint tag;
                do
                {
                    tag = VolumeTenants.DrawTag(random);
                } while (draft.Base.Tenants.Find(tag) is not null || draft.SetsValue(VolumeTenants.Text(tag)));

                draft.SetConfiguration(key, VolumeTenants.Text(tag));
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void Release(VolumeReleaseRequest request, AdminReplyTo reply) =>
        Change(
            request.PoolId,
            (draft, _) =>
            {
                if (draft.Base.Tenants.OriginOf(request.PoolId, request.Volume) is null)
                {
                    return Verdict.NoChange;
                }

                string? pool = request.IsRemoved ? null : VolumeTenants.Text((ulong)request.PoolId);
                return
                    Set(draft, VolumeTenants.ReleasedKey(request.Volume), pool)
                    | ForgetSnapshots(draft, request.PoolId, request.Volume, request.Snapshots)
                    ? Verdict.Drafted
                    : Verdict.NoChange;
            },
            reply
        );

    private void Change(long pool, Func<MapDraft, MapChange, Verdict> edit, AdminReplyTo reply) =>
        leader.Change(
            (draft, change) =>
                draft.Base.Level < FormatLevel.NamespaceTags
                    ? change.Refuse(
                        RefusalReason.NotAllowedNow,
                        "older OSDs would not obey this: run 'storage upgrade finish' first"
                    )
                : draft.FindPool(pool) is not { TierOf: 0, Trash: null }
                    ? change.Refuse(RefusalReason.NotFound, $"there is no pool with id {pool}")
                : edit(draft, change),
            reply
        );
}
