using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that set and unset the flags of the cluster, such as <c>noout</c>.</summary>
internal sealed class FlagVerbs(MapLeader leader)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<OsdFlagRequest>("OsdSetFlag", (request, reply) => SetFlag(request.Flag, true, reply));
        verbs.Change<OsdFlagRequest>("OsdUnsetFlag", (request, reply) => SetFlag(request.Flag, false, reply));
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

        leader.Change(
            (draft, _) =>
            {
                if (((draft.Flags & flag) != 0) == set)
                {
                    return Verdict.NoChange;
                }

                draft.SetFlags(set ? draft.Flags | flag : draft.Flags & ~flag);
                draft.Log(EventLevel.Info, draft.Author, $"flag {name} {(set ? "set" : "unset")}");
                return Verdict.Drafted;
            },
            reply
        );
    }
}
