using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Cluster.OsdInfo;

namespace Storage.Monitor.Admin;

/// <summary>The steps that admin methods share which change the map.</summary>
internal static class MapChangeRequests
{
    /// <summary>Queues a change, and answers with a <see cref="ChangeReply"/> when it is committed or refused.
    /// </summary>
    /// <param name="leader">The leader that drafts it.</param>
    /// <param name="draft">Puts the change into the draft, as for a <see cref="MapChange"/>. Before it has
    /// changed the draft, it may also refuse by a <see cref="RefusedException"/>.</param>
    /// <param name="reply">Takes the answer.</param>
    /// <param name="message">Gives the answer's line for the operator, after the change was drafted.</param>
    public static void Change(
        this MapLeader leader,
        Func<MapDraft, MapChange, Verdict> draft,
        AdminReplyTo reply,
        Func<string>? message = null
    )
    {
        leader.Request(new MapChange(Draft, Answer));

        Verdict Draft(MapDraft next, MapChange change)
        {
            try
            {
                return draft(next, change);
            }
            catch (RefusedException e)
            {
                return change.Refuse(e.Reason, e.Message);
            }
        }

        void Answer(ChangeOutcome outcome) =>
            reply(
                outcome.Failure,
                new ChangeReply
                {
                    Epoch = outcome.Epoch.Value,
                    Changed = outcome.Changed,
                    Message = message?.Invoke() ?? "",
                }
            );
    }

    /// <summary>The OSD that a request is about; null, and the request refused, if there is none.</summary>
    public static OsdInfo? FindOsd(this MapChange change, MapDraft draft, OsdId id)
    {
        OsdInfo? osd = draft.FindOsd(id);
        if (osd is null)
        {
            change.Refuse(RefusalReason.NotFound, $"{id} does not exist");
        }

        return osd;
    }
}
