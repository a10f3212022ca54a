using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Sessions;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>Nobody is sent a map, or a change of it, in a form that its build does not read. An older daemon
/// is refused by the mere head of such a map.</summary>
internal static class FormatWatch
{
    public static void OnSending(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        if (peer.Level >= FormatLevel.Newest)
        {
            return;
        }

        if (
            peer.Level < FormatLevel.Gateways
            && (type == MessageType.MonitorForward ? MonitorForward.Decode(body).Type : type)
                is MessageType.GatewayReport
                    or MessageType.OlderGateway
        )
        {
            throw new SimulationFailedException($"{peer} is of an older build, and is sent a gateway's report");
        }

        if (type == MessageType.MapUpdate)
        {
            MapUpdate update = MapUpdate.Decode(body);
            bool isRefusal = update.Full.Length == 2 && peer.Kind != EntityKind.Client; // a form, and no map
            Check(peer, isRefusal ? default : update.Full);
            foreach (ReadOnlyMemory<byte> increment in update.Increments)
            {
                Check(peer, increment);
            }
        }
        else if (type == MessageType.Raft)
        {
            foreach (RaftEntry entry in RaftMessageCodec.Read(body).Entries)
            {
                if (entry.Kind == EntryKind.Command && !entry.Data.IsEmpty)
                {
                    MapCommand command = MapCommand.Decode(entry.Data.Span);
                    Check(peer, command.Founding);
                    Check(peer, command.Increment);
                }
            }
        }
    }

    private static void Check(PeerIdentity peer, ReadOnlyMemory<byte> packed)
    {
        if (!packed.IsEmpty && packed.Span[0] > peer.Level)
        {
            throw new SimulationFailedException(
                $"{peer} reads formats up to level {peer.Level}, and is sent a map of level {packed.Span[0]}"
            );
        }
    }
}
