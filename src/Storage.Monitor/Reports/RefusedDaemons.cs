using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Wire;

namespace Storage.Monitor.Reports;

/// <summary>A daemon that a monitor does not let in. Body: whether it is a clone (bool), name, description.</summary>
/// <param name="IsClone">It is a copy of a running daemon; otherwise its release is too old.</param>
/// <param name="Name">As in <c>osd.2</c>.</param>
/// <param name="Description">The rest of a sentence that begins with the name.</param>
internal readonly record struct RefusedDaemon(bool IsClone, string Name, string Description)
{
    private const int LongestDescription = 300;

    public static RefusedDaemon OfClone(string name, NodeAddress first, string second) =>
        new(true, name, $"runs at {first}, and a copy of it was started at {second}");

    /// <exception cref="MalformedDataException">The bytes are no such body.</exception>
    public static RefusedDaemon Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        return new RefusedDaemon(
            reader.ReadBoolean(),
            GatewayReport.Printable(reader.ReadString()),
            GatewayReport.Printable(reader.ReadString(), LongestDescription)
        );
    }

    /// <summary>Tells a clone to end, if its build knows that order.</summary>
    public static void Dismiss(IConnection? clone, NodeAddress first)
    {
        if (clone?.Peer.Level >= FormatLevel.RefusedDaemons)
        {
            var writer = new WireWriter();
            writer.WriteString(first.ToString());
            clone.Send(MessageType.CloneRefused, writer.WrittenSpan);
        }
    }

    public byte[] Encode()
    {
        var writer = new WireWriter();
        writer.WriteBoolean(IsClone);
        writer.WriteString(Name);
        writer.WriteString(Description);
        return writer.ToArray();
    }
}

/// <summary>On the leader: the daemons that were refused lately, for the cluster's log and for health.</summary>
internal sealed class RefusedDaemons(MonitorContext context, Quorum.PeerTable peers)
{
    private const int MostKept = 200;

    // A clone ends when it is refused, and a service manager starts it again only after a pause.
    private static readonly TimeSpan s_remembered = TimeSpan.FromSeconds(45);

    private readonly SortedDictionary<string, (RefusedDaemon Daemon, TimeSpan At)> _lines = new(StringComparer.Ordinal);

    public void Note(RefusedDaemon daemon)
    {
        Forget();
        string line = $"{daemon.Name} {daemon.Description}";
        if (!_lines.ContainsKey(line))
        {
            if (_lines.Count >= MostKept)
            {
                return;
            }

            context.Leader.Log(EventLevel.Warn, $"{line}: refused");
        }

        _lines[line] = (daemon, context.Loop.Now);
    }

    /// <summary>Adds the health checks.</summary>
    public void AddFindings(List<HealthFinding> findings)
    {
        Forget();
        string[] old = [.. _lines.Where(one => IsStillOld(one.Value.Daemon)).Select(one => one.Key)],
            clones = [.. _lines.Where(one => one.Value.Daemon.IsClone).Select(one => one.Key)];
        HealthReport.Add(
            findings,
            HealthCodes.DaemonTooOld,
            $"{HealthReport.Plural(old.Length, "daemon")} of an older release cannot join, because the upgrade is "
                + "finished",
            old,
            "install this cluster's release on that machine, and run 'storage upgrade next' there"
        );
        HealthReport.Add(
            findings,
            HealthCodes.DaemonCloned,
            $"{HealthReport.Plural(clones.Length, "daemon")} started from a copy of a running one's disk, and refused",
            clones,
            "remove the copy, or keep its machine from starting it. It must not run while the first one is stopped"
        );
    }

    // An updated OSD or monitor shows at once; a gateway's name in the map is another one.
    private bool IsStillOld(RefusedDaemon daemon) =>
        !daemon.IsClone
        && context.Map is { } map
        && !map.Osds.Any(osd => osd.IsUp && osd.Id.ToString() == daemon.Name)
        && !peers.All.Any(peer => peer.Level >= map.Level && $"mon.{peer.Info.Name}" == daemon.Name);

    private void Forget()
    {
        foreach (string line in _lines.Keys.Where(line => context.Loop.Now - _lines[line].At > s_remembered).ToArray())
        {
            _lines.Remove(line);
        }
    }
}
