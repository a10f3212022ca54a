using Storage.Cluster;
using Storage.Coding;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Cluster.OsdInfo;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Admin;

/// <summary>Admin requests that change the map. Each queues a change with the leader and answers when that is
/// committed.</summary>
internal sealed partial class AdminChanges(
    MapLeader leader,
    Func<TimeSpan> clock,
    Func<QuorumView> quorum,
    Random random
)
{
    /// <summary>Adds the methods that change the map.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<OsdIdsRequest>("OsdOut", TakeOut);
        verbs.Change<OsdIdsRequest>("OsdIn", TakeIn);
        verbs.Change<OsdIdsRequest>("OsdDown", MarkDown);
        verbs.Change<OsdReweightRequest>("OsdReweight", Reweight);
        verbs.Change<OsdLostRequest>("OsdLost", DeclareLost);
        verbs.Change<OsdCreateRequest>("OsdCreate", CreateOsd);
        verbs.Change<OsdPurgeRequest>("OsdPurge", Purge);
        verbs.Change<OsdFlagRequest>("OsdSetFlag", (request, reply) => SetFlag(request.Flag, true, reply));
        verbs.Change<OsdFlagRequest>("OsdUnsetFlag", (request, reply) => SetFlag(request.Flag, false, reply));
        verbs.Change<PoolCreateRequest>("PoolCreate", CreatePool);
        verbs.Change<PoolRemoveRequest>("PoolRemove", RemovePool);
        verbs.Change<PoolSetRequest>("PoolSet", SetPool);
        verbs.Change<PoolSnapshotCreateRequest>("PoolSnapshotCreate", CreateSnapshot);
        verbs.Change<PoolSnapshotPublishRequest>("PoolSnapshotPublish", PublishSnapshots);
        verbs.Change<PoolSnapshotRemoveRequest>("PoolSnapshotRemove", RemoveSnapshots);
        new NamespaceVerbs(leader, random).AddTo(verbs);
        new Tiers.TierVerbs(leader).AddTo(verbs);
        new TierWishVerbs(leader).AddTo(verbs);
        new Sickness.TrustVerb(leader).AddTo(verbs);
        verbs.Change<CrushSetRequest>("CrushSet", SetCrush);
        verbs.Change<CrushEditRequest>("CrushEdit", EditCrush);
        verbs.Change<ConfigSetRequest>("ConfigSet", SetConfiguration);
        verbs.Change<BlocklistAddRequest>("BlocklistAdd", Block);
        verbs.Change<BlocklistRemoveRequest>("BlocklistRemove", Unblock);
        verbs.Change<HealthMuteRequest>("HealthMute", Mute);
        verbs.Change<HealthUnmuteRequest>("HealthUnmute", Unmute);
        verbs.Change<BalanceRequest>("Balance", Balance);
        verbs.Change<MonAddRequest>("MonAdd", AddMonitor);
        verbs.Change<MonRemoveRequest>("MonRemove", RemoveMonitor);
        verbs.Change<FinishUpgradeRequest>("FinishUpgrade", (_, reply) => FinishUpgrade(reply));
    }

    private void Change(Func<MapDraft, MapChange, Verdict> draft, AdminReplyTo reply, Func<string>? message = null) =>
        leader.Request(new MapChange(draft, outcome => reply(
                    outcome.Failure,
                    new ChangeReply
                    {
                        Epoch = outcome.Epoch.Value,
                        Changed = outcome.Changed,
                        Message = message?.Invoke() ?? "",
                    }
                )));

    /// <summary>The OSD that a request is about; null, and the request refused, if there is none.</summary>
    private static OsdInfo? Find(MapDraft draft, MapChange change, OsdId id)
    {
        OsdInfo? osd = draft.FindOsd(id);
        if (osd is null)
        {
            change.Refuse(RefusalReason.NotFound, $"{id} does not exist");
        }

        return osd;
    }

    private void TakeOut(OsdIdsRequest request, AdminReplyTo reply) =>
        ChangeOsds(request, reply, "out", osd => osd.IsIn ? osd with { Weight = 0, AutoOut = false } : null);

    private void TakeIn(OsdIdsRequest request, AdminReplyTo reply) =>
        ChangeOsds(request, reply, "in", osd =>
            osd.IsIn ? null : osd with { Weight = OsdInfo.FullWeight, AutoOut = false }
        );

    private void ChangeOsds(OsdIdsRequest asked, AdminReplyTo reply, string word, Func<OsdInfo, OsdInfo?> change)
    {
        Google.Protobuf.Collections.RepeatedField<int> ids = asked.Osds;
        var changed = new List<int>();
        leader.Request(
            new MapChange(
                (draft, request) =>
                {
                    changed.Clear();
                    if (ids.Count == 0)
                    {
                        return request.Refuse(RefusalReason.InvalidRequest, "no OSD is named");
                    }

                    foreach (int id in ids)
                    {
                        if (draft.FindOsd(new OsdId(id)) is null)
                        {
                            return request.Refuse(RefusalReason.NotFound, $"osd.{id} does not exist");
                        }
                    }

                    // Only OSDs that the change takes out count: marking in costs nothing.
                    if (
                        !asked.Confirmed
                        && PlacementRoom.Judge(draft, draft.Crush, osd =>
                            ids.Contains(osd.Id.Value) && change(osd) is { IsIn: false } ? 0 : osd.Weight
                        )
                            is { } cost
                    )
                    {
                        return request.Refuse(RefusalReason.NotAllowedNow, $"{cost}; confirm (--yes-i-really-mean-it)");
                    }

                    foreach (int id in ids)
                    {
                        if (change(draft.FindOsd(new OsdId(id))!) is { } next)
                        {
                            draft.Set(next);
                            draft.Log(EventLevel.Info, "admin", $"osd.{id} marked {word} by an operator");
                            changed.Add(id);
                        }
                    }

                    return changed.Count > 0 ? Verdict.Drafted : Verdict.NoChange;
                },
                outcome => ReplyIds(reply, outcome, changed, word)
            )
        );
    }

    private void MarkDown(OsdIdsRequest asked, AdminReplyTo reply)
    {
        Google.Protobuf.Collections.RepeatedField<int> ids = asked.Osds;
        var changed = new List<int>();
        leader.Request(
            new MapChange(
                (draft, request) =>
                {
                    changed.Clear();
                    if (ids.Count == 0)
                    {
                        return request.Refuse(RefusalReason.InvalidRequest, "no OSD is named");
                    }

                    foreach (int id in ids)
                    {
                        if (draft.FindOsd(new OsdId(id)) is null)
                        {
                            return request.Refuse(RefusalReason.NotFound, $"osd.{id} does not exist");
                        }

                        if (draft.HasTurned(new OsdId(id)))
                        {
                            return Verdict.Again;
                        }
                    }

                    foreach (int id in ids)
                    {
                        if (draft.FindOsd(new OsdId(id)) is { IsUp: true } osd)
                        {
                            draft.MarkDown(osd);
                            draft.Log(EventLevel.Info, "admin", $"osd.{id} marked down by an operator");
                            changed.Add(id);
                        }
                    }

                    return changed.Count > 0 ? Verdict.Drafted : Verdict.NoChange;
                },
                outcome => ReplyIds(reply, outcome, changed, "down")
            )
        );
    }

    private static void ReplyIds(AdminReplyTo reply, ChangeOutcome outcome, List<int> changed, string word)
    {
        var message = new OsdIdsReply
        {
            Epoch = outcome.Epoch.Value,
            Message =
                changed.Count == 0
                    ? $"already {word}"
                    : $"marked {word}: {string.Join(", ", changed.Select(id => $"osd.{id}"))}",
        };
        message.Changed.Add(changed);
        reply(outcome.Failure, message);
    }

    private void Reweight(OsdReweightRequest request, AdminReplyTo reply)
    {
        var id = new OsdId(request.Osd);
        if (
            !double.IsFinite(request.Weight)
            || request.Weight < 0
            || (!request.CrushWeight && request.Weight > 1)
            || request.Weight > 10_000
        )
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                request.CrushWeight
                    ? "a CRUSH weight is a number from 0 to 10000"
                    : "a reweight is a number from 0 to 1"
            );
        }

        Change(
            (draft, change) =>
            {
                if (Find(draft, change, id) is not { } osd)
                {
                    return Verdict.Refused;
                }

                if (request.CrushWeight)
                {
                    return EditCrush(
                        draft,
                        change,
                        crush => crush.WithReweightedItem(CrushPlan.NameOf(id), request.Weight),
                        request.Confirmed
                    );
                }

                uint weight = (uint)Math.Round(request.Weight * OsdInfo.FullWeight);
                if (osd.Weight == weight)
                {
                    return Verdict.NoChange;
                }

                // Less than fully in is out for some PGs, whichever other OSDs there are.
                if (
                    weight < osd.Weight
                    && !request.Confirmed
                    && PlacementRoom.Judge(draft, draft.Crush, other => other.Id == id ? weight : other.Weight)
                        is { } cost
                )
                {
                    return change.Refuse(RefusalReason.NotAllowedNow, $"{cost}; confirm (--yes-i-really-mean-it)");
                }

                draft.Set(osd with { Weight = weight, AutoOut = false });
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void DeclareLost(OsdLostRequest request, AdminReplyTo reply)
    {
        var id = new OsdId(request.Osd);
        Change(
            (draft, change) =>
            {
                if (Find(draft, change, id) is not { } osd)
                {
                    return Verdict.Refused;
                }

                if (osd.IsUp)
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"{id} is up: only an OSD that is down can be declared lost"
                    );
                }

                if (osd.LostAt > osd.UpFrom)
                {
                    return Verdict.NoChange;
                }

                if (!request.Confirmed)
                {
                    OsdVerdict verdict = OsdSafety.JudgeDestroy(
                        draft.Base,
                        leader.Statistics.Views(draft.Base, clock(), leader.Policy.StaleAfter),
                        [id]
                    );
                    string needed = verdict.Safe
                        ? ""
                        : $" ({verdict.Groups.Count} pgs may need its data: {verdict.Reasons[0]})";
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"declaring {id} lost gives up every write that only it holds, for good{needed}; "
                            + "try to start it first, else confirm (--yes-i-really-mean-it)"
                    );
                }

                draft.Set(osd with { LostAt = draft.Epoch });
                draft.Log(EventLevel.Error, "admin", $"{id} declared lost by an operator");
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void CreateOsd(OsdCreateRequest request, AdminReplyTo reply)
    {
        if (!Guid.TryParse(request.Uuid, out Guid uuid) || uuid == Guid.Empty)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, $"'{request.Uuid}' is no UUID of a disk");
        }

        if (!double.IsFinite(request.CrushWeight) || request.CrushWeight < 0 || request.CrushWeight > 10_000)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "a CRUSH weight is a number from 0 to 10000 (1 for each TiB is usual)"
            );
        }

        int given = -1;
        leader.Request(
            new MapChange(
                (draft, change) =>
                {
                    if (draft.Osds.FirstOrDefault(osd => osd.Uuid == uuid) is { } known)
                    {
                        given = known.Id.Value;
                        return request.HasOsd && request.Osd != given
                            ? change.Refuse(RefusalReason.AlreadyExists, $"disk {uuid} is {known.Id} already")
                            : Verdict.NoChange;
                    }

                    if (request.Replace)
                    {
                        given = request.HasOsd ? request.Osd : -1;
                        return ReplaceDisk(draft, change, new OsdId(given), uuid, request.Confirmed);
                    }

                    int id = request.HasOsd
                        ? request.Osd
                        : Enumerable
                            .Range(0, int.MaxValue)
                            .First(free => draft.FindOsd(new OsdId(free)) is null && !draft.HasTurned(new OsdId(free)));
                    if (id is < 0 or >= ClusterMap.LargestOsd)
                    {
                        return change.Refuse(
                            RefusalReason.OutOfRange,
                            $"an OSD number is from 0 to {ClusterMap.LargestOsd - 1}, not {id}"
                        );
                    }

                    if (draft.FindOsd(new OsdId(id)) is { } other)
                    {
                        return change.Refuse(RefusalReason.AlreadyExists, $"osd.{id} exists, on disk {other.Uuid}");
                    }

                    given = id;
                    (string, string)[] location =
                        request.Location.Count > 0
                            ? [.. request.Location.Select(entry => (entry.Key, entry.Value))]
                            : [("root", CrushPlan.Root)];
                    double weight = request.CrushWeight > 0 ? request.CrushWeight : 1;
                    Verdict verdict = EditCrush(
                        draft,
                        change,
                        crush =>
                            crush.WithDevice(
                                id,
                                CrushPlan.NameOf(new OsdId(id)),
                                weight,
                                request.DeviceClass.Length > 0 ? request.DeviceClass : null,
                                location
                            ),
                        confirmed: true
                    );
                    if (verdict == Verdict.Refused)
                    {
                        return verdict;
                    }

                    // Out until it first boots: an OSD that never ran must not leave holes where CRUSH chooses it.
                    draft.Set(
                        new OsdInfo
                        {
                            Id = new OsdId(id),
                            Uuid = uuid,
                            Weight = 0,
                            AutoOut = true,
                        }
                    );
                    draft.Log(EventLevel.Info, "admin", $"osd.{id} created for disk {uuid}");
                    return Verdict.Drafted;
                },
                outcome =>
                    reply(
                        outcome.Failure,
                        new OsdCreateReply
                        {
                            Epoch = outcome.Epoch.Value,
                            Osd = given,
                            Created = outcome.Changed,
                        }
                    )
            )
        );
    }

    private void SetFlag(string name, bool set, AdminReplyTo reply)
    {
        ClusterFlags flag = FlagNames.Parse(name);
        if (flag == ClusterFlags.None)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"'{name}' is no flag{NearestName.Suggest(name, FlagNames.Known)}"
            );
        }

        Change(
            (draft, _) =>
            {
                if (((draft.Flags & flag) != 0) == set)
                {
                    return Verdict.NoChange;
                }

                draft.SetFlags(set ? draft.Flags | flag : draft.Flags & ~flag);
                draft.Log(EventLevel.Info, "admin", $"flag {name} {(set ? "set" : "unset")}");
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void SetCrush(CrushSetRequest request, AdminReplyTo reply)
    {
        Change(
            (draft, change) =>
            {
                if (request.ExpectedEpoch != 0 && draft.Base.Epoch.Value != request.ExpectedEpoch)
                {
                    return change.Refuse(
                        RefusalReason.MapChanged,
                        $"the map is at epoch {draft.Base.Epoch}, not {request.ExpectedEpoch}: export it again"
                    );
                }

                return EditCrush(
                    draft,
                    change,
                    _ =>
                    {
                        CrushMap next = CrushMap.CompileText(request.Text);
                        return draft.Pools.FirstOrDefault(pool => next.GetRule(pool.RuleId) is null) is { } orphan
                            ? throw new ArgumentException(
                                $"pool '{orphan.Name}' uses rule {orphan.RuleId}, which the new map lacks"
                            )
                            : next;
                    },
                    request.Confirmed
                );
            },
            reply
        );
    }

    private static Verdict EditCrush(MapDraft draft, MapChange change, Func<CrushMap, CrushMap> edit, bool confirmed)
    {
        try
        {
            CrushMap next = edit(draft.Crush);
            if (next.Encode().AsSpan().SequenceEqual(draft.Crush.Encode()))
            {
                return Verdict.NoChange;
            }

            Sites.StretchLayout.Check(draft, next);
            if (!confirmed && PlacementRoom.Judge(draft, next) is { } cost)
            {
                return change.Refuse(RefusalReason.NotAllowedNow, $"{cost}; confirm (--yes-i-really-mean-it)");
            }

            draft.SetCrush(next);
            return Verdict.Drafted;
        }
        catch (Exception e) when (e is ArgumentException or CrushFormatException)
        {
            return RefuseCrush(change, e);
        }
    }

    internal static Verdict RefuseCrush(MapChange change, Exception e)
    {
        // The parameter's name means nothing to an operator.
        string text = e is ArgumentException { ParamName: { } parameter }
            ? e.Message.Replace($" (Parameter '{parameter}')", "", StringComparison.Ordinal)
            : e.Message;
        return change.Refuse(RefusalReason.InvalidRequest, "CRUSH map: " + text);
    }
}
