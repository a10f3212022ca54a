using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Cluster.OsdInfo;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that mark OSDs out, in and down, and that change their weights.</summary>
internal sealed class OsdStateVerbs(MapLeader leader)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<OsdIdsRequest>("OsdOut", TakeOut);
        verbs.Change<OsdIdsRequest>("OsdIn", TakeIn);
        verbs.Change<OsdIdsRequest>("OsdDown", MarkDown);
        verbs.Change<OsdReweightRequest>("OsdReweight", Reweight);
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
                            draft.Log(EventLevel.Info, draft.Author, $"osd.{id} marked {word} by an operator");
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
                            draft.Log(EventLevel.Info, draft.Author, $"osd.{id} marked down by an operator");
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

        leader.Change(
            (draft, change) =>
            {
                if (change.FindOsd(draft, id) is not { } osd)
                {
                    return Verdict.Refused;
                }

                if (request.CrushWeight)
                {
                    return CrushEdits.Draft(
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
}
