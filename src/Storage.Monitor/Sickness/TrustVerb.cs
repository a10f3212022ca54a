using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Sickness;

/// <summary>The admin request by which an operator takes sick OSDs back.</summary>
internal sealed class TrustVerb(MapLeader leader)
{
    public void AddTo(AdminVerbs verbs) => verbs.Change<OsdIdsRequest>("OsdTrust", Trust);

    private void Trust(OsdIdsRequest request, AdminReplyTo reply)
    {
        if (request.Osds.Count == 0 && !request.Mended)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "no OSD is named");
        }

        var answer = new OsdIdsReply();
        leader.Request(
            new MapChange(
                (draft, change) => Draft(draft, change, request, answer),
                outcome =>
                {
                    answer.Epoch = outcome.Epoch.Value;
                    reply(outcome.Failure, answer);
                }
            )
        );
    }

    private Verdict Draft(MapDraft draft, MapChange change, OsdIdsRequest request, OsdIdsReply answer)
    {
        OsdId[] osds =
            request.Osds.Count > 0
                ? [.. request.Osds.Distinct().Select(id => new OsdId(id))]
                : [.. leader.Map!.Osds.Select(osd => osd.Id).Where(leader.Map.IsSick)];
        foreach (OsdId osd in osds)
        {
            if (draft.FindOsd(osd) is null)
            {
                return change.Refuse(RefusalReason.NotFound, $"osd.{osd.Value} does not exist");
            }

            if (leader.Sick.IsHanging(osd))
            {
                return change.Refuse(
                    RefusalReason.NotAllowedNow,
                    $"a disk of {osd} still hangs, and clients would wait for it: 'storage health --detail' names it"
                );
            }
        }

        answer.Changed.Clear();
        if (request.Mended)
        {
            ForgetRelapses(draft, osds, answer);
            Array.ForEach(osds, leader.Sick.Acquit);
        }
        else
        {
            TakeBack(draft, osds, answer);
        }

        return answer.Changed.Count > 0 ? Verdict.Drafted : Verdict.NoChange;
    }

    private static void ForgetRelapses(MapDraft draft, OsdId[] osds, OsdIdsReply answer)
    {
        foreach (OsdId osd in osds)
        {
            SickMark? mark = SickMark.Parse(draft.GetConfiguration(SickMark.KeyOf(osd)));
            SickMark? mended = mark?.State == SickState.Sick ? mark with { Strikes = 0 } : null;
            if (mended != mark)
            {
                draft.SetConfiguration(SickMark.KeyOf(osd), mended?.Encode());
                draft.Log(EventLevel.Info, draft.Author, $"{osd} is declared mended, and its relapses are forgotten");
                answer.Changed.Add(osd.Value);
            }
        }

        answer.Message =
            answer.Changed.Count == 0
                ? "none of these OSDs has a relapse to forget"
                : $"relapses forgotten: {string.Join(", ", answer.Changed.Select(id => new OsdId(id)))}; an OSD that "
                    + "is marked down comes back as soon as it proves sound";
    }

    private static void TakeBack(MapDraft draft, OsdId[] osds, OsdIdsReply answer)
    {
        long ends = draft.ClockMilliseconds + (long)SickOsds.Probation.TotalMilliseconds;
        foreach (OsdId osd in osds)
        {
            if (SickMark.Parse(draft.GetConfiguration(SickMark.KeyOf(osd))) is { State: SickState.Sick } mark)
            {
                SickMark trusted = mark with { State = SickState.Trusted, Strikes = 0, Ends = ends, LeftPools = [] };
                draft.SetConfiguration(SickMark.KeyOf(osd), trusted.Encode());
                draft.Log(EventLevel.Info, draft.Author, $"{osd} is taken back by an operator");
                answer.Changed.Add(osd.Value);
            }
        }

        answer.Message =
            answer.Changed.Count == 0
                ? "none of these OSDs is marked as sick"
                : $"taken back: {string.Join(", ", answer.Changed.Select(id => new OsdId(id)))}; for a day, only a "
                    + "hanging disk is a reason to be marked down again";
    }
}
