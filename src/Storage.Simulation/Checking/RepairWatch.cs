using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>An OSD whose disk fails its reads does not repair one object without end. That it is set aside after a
/// while would hide this from the check of progress.</summary>
internal sealed class RepairWatch(OsdNode node)
{
    // Clients' reads, a scrub and a few changes of the PG's members may each set repairs off.
    private const int MostRepairs = 12;
    private static readonly TimeSpan s_window = TimeSpan.FromSeconds(1);

    private readonly Dictionary<(PgId Group, ObjectId Id, PgVersion Version), int> _repairs = [];
    private TimeSpan _since;

    public void OnSending(MessageType type, ReadOnlySpan<byte> body)
    {
        if (
            type != OsdMessageType.PushReply
            || node.Disk.FailingReads == 0
            || PeerClaims.ObjectTaken(body) is not var (id, version)
        )
        {
            return;
        }

        if (node.Cluster.Loop.Now - _since > s_window)
        {
            _repairs.Clear();
            _since = node.Cluster.Loop.Now;
        }

        (PgId, ObjectId, PgVersion) copy = (GroupHeader.Of(body).Group, id, version);
        if ((_repairs[copy] = _repairs.GetValueOrDefault(copy) + 1) > MostRepairs)
        {
            throw new SimulationFailedException(
                $"repairs without end: {node.Name} has taken {id.Name} at {version} {MostRepairs} times in a second"
            );
        }
    }
}
