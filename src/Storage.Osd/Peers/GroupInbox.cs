using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Hands other OSDs' messages to the PGs that they are about, once this OSD has the sender's map.</summary>
internal sealed class GroupInbox(
    OsdState state,
    HostedGroups groups,
    GroupPast past,
    MapFollower maps,
    IPlacementGroupHost host
)
{
    private const int MostHeld = 100_000;
    private const long MostHeldBytes = 256 << 20;

    private List<HeldMessage> _held = [];
    private long _heldBytes;
    private FetchingMessages? _fetching;

    /// <summary>Messages that wait for a map.</summary>
    public int Held => _held.Count;

    /// <summary>Messages that wait for metadata.</summary>
    public FetchingMessages Fetching => _fetching ??= new FetchingMessages(state, Take);

    /// <summary>Takes a message in.</summary>
    public void Take(IConnection connection, MessageType type, ReadOnlySpan<byte> body, BufferSegment data)
    {
        var reader = new WireReader(body);
        GroupHeader header = GroupHeader.Decode(ref reader);
        if (state.Map is not { } map || header.Epoch > map.Epoch || !state.IsUp)
        {
            Hold(connection, type, header.Epoch, body, data);
            return;
        }

        var from = new OsdId((int)connection.Peer.Id);
        if (map.FindOsd(from) is not { IsUp: true } sender || sender.Instance != connection.Peer.Instance)
        {
            maps.Send(connection, header.Epoch);
            return; // an earlier life, or one that the map calls dead
        }

        if (header.Epoch < map.Epoch)
        {
            maps.Send(connection, header.Epoch);
        }

        if (!map.Contains(header.Group))
        {
            return;
        }

        PlacementGroup? group = groups.Find(header.Group) ?? TakeForUnknown(from, in header, type, reader);
        if (group is not null && group.Accepts(from, in header, type))
        {
            Fetching.Deliver(group, connection, type, body, reader, data);
        }
    }

    /// <summary>Hands out what waited for a map.</summary>
    public void ReleaseHeld()
    {
        if (_held.Count == 0 || !state.IsUp)
        {
            return;
        }

        List<HeldMessage> held = _held;
        _held = [];
        _heldBytes = 0;
        foreach (HeldMessage message in held)
        {
            if (state.IsRunning && message.Connection.IsAlive)
            {
                try
                {
                    Take(message.Connection, message.Type, message.Body, message.Data);
                }
                catch (MalformedDataException)
                {
                    message.Connection.Close(); // as the connection itself would have done
                }
            }

            message.Data.Buffer?.Release();
        }
    }

    /// <summary>Forgets what waits: the daemon ends.</summary>
    public void DropHeld()
    {
        foreach (HeldMessage held in _held)
        {
            held.Data.Buffer?.Release();
        }

        _fetching?.Drop();
        _held.Clear();
        _heldBytes = 0;
    }

    // Only the primary may ask about, or begin, a copy that we do not have.
    private PlacementGroup? TakeForUnknown(OsdId from, in GroupHeader header, MessageType type, WireReader reader)
    {
        ClusterMap map = state.Map!;
        if (map.Locate(header.Group).Primary != from)
        {
            return null;
        }

        if (type == OsdMessageType.InfoRequest)
        {
            PeeringMember.AnswerInfo(
                host,
                header with
                {
                    Epoch = map.Epoch,
                },
                from,
                false,
                new PgInfo(isComplete: !groups.HasLeftovers(header.Group)), // then it cannot serve at once
                past.TellWithoutCopy(in header),
                TimeSpan.Zero,
                lacksObjects: false
            );
        }
        else if (type == OsdMessageType.Activate)
        {
            if (!past.GoesOn(in header))
            {
                // A copy of an interval that is over would take part in no other one: it never sees the end of its own.
                state.RarePaths.Reached(RarePath.ActivationOutdated);
                return null;
            }

            reader.ReadBoolean();
            reader.ReadEpoch();
            reader.ReadInt64();
            reader.ReadInt64();
            reader.ReadBoolean();
            PgHistory history = PgHistory.Decode(ref reader);
            history.SameIntervalSince = header.Interval;
            history.IntervalUncertain = false;
            history.MapEpoch = map.Epoch;
            PlacementGroup group = groups.Begin(host, header.Group, history);
            group.ApplyMap();
            return group;
        }

        return null;
    }

    private void Hold(
        IConnection connection,
        MessageType type,
        Epoch epoch,
        ReadOnlySpan<byte> body,
        BufferSegment data
    )
    {
        if (_held.Count >= MostHeld || _heldBytes >= MostHeldBytes)
        {
            connection.Close(); // it sends again when it is back
            return;
        }

        data.Buffer?.Retain();
        _heldBytes += body.Length + data.Length;
        _held.Add(new HeldMessage(connection, type, body.ToArray(), data));
        if (state.Map is null || epoch > state.Epoch)
        {
            maps.AskFor(connection);
        }
    }

    // Of a sender that has a newer map than we do.
    private readonly record struct HeldMessage(
        IConnection Connection,
        MessageType Type,
        byte[] Body,
        BufferSegment Data
    );
}
