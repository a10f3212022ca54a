using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Monitor.Sessions;

/// <summary>Sends new epochs of the map to subscribers, as fast as each connection takes them.</summary>
internal sealed class MapPublisher(MonitorContext context, SessionTable sessions)
{
    private const int MostUpdateBytes = 1 << 20;
    private readonly List<(Epoch From, byte Known, Epoch To, byte[] Body)> _updates = [];

    /// <summary>Sends all subscribers what they lack.</summary>
    public void PublishMap()
    {
        _updates.Clear();
        foreach (NodeSession session in sessions.All)
        {
            SendMap(session);
        }
    }

    /// <summary>Begins a subscription after the epoch that the subscriber has.</summary>
    public void Subscribe(NodeSession session, MapStamp have)
    {
        session.IsSubscribed = true;
        session.Sent = have.Epoch;
        (session.UnknownMap, session.IsForked) = (have, false);
        SendMap(session);
    }

    /// <summary>Sends one subscriber what it lacks. A subscriber without a map gets none from a monitor that catches
    /// up: it would take an old map for the current one, and report newer pools as missing.</summary>
    public void SendMap(NodeSession session)
    {
        if (session.UnknownMap is { } stamp && stamp.Epoch <= context.State.Epoch)
        {
            session.IsForked |= context.State.Contradicts(stamp);
            session.UnknownMap = session.IsForked ? stamp : null;
        }

        if (session.IsForked || (session.Sent == Epoch.None && context.IsCatchingUp))
        {
            return;
        }

        if (session is { IsSubscribed: true, Connection: { IsAlive: true } old } && context.IsTooOld(old))
        {
            // No older release knows a refusal. Each logs a map that it cannot read, with the level that it needs.
            session.IsSubscribed = false;
            var writer = new WireWriter();
            new MapUpdate(new[] { context.Map!.Level, context.Map.Level }, []).Encode(writer);
            old.Send(MessageType.MapUpdate, writer.WrittenSpan);
        }

        while (
            session.IsSubscribed
            && session.Connection is { IsAlive: true } connection
            && session.Sent < context.State.Epoch
            && connection.QueuedBytes <= connection.HighWatermark
        )
        {
            (Epoch to, byte[] body) = UpdateFrom(session.Sent, connection.Peer.Level);
            connection.Send(MessageType.MapUpdate, body);
            session.Sent = to;
        }
    }

    // One message of changes after an epoch. It is encoded once for all subscribers with that epoch and format level.
    private (Epoch To, byte[] Body) UpdateFrom(Epoch have, byte known)
    {
        known = Math.Min(known, FormatLevel.Newest);
        foreach ((Epoch From, byte Known, Epoch To, byte[] Body) made in _updates)
        {
            if (made.From == have && made.Known == known)
            {
                return (made.To, made.Body);
            }
        }

        MapUpdate update = context.State.ChangesSince(have, known)!;
        Epoch to = context.State.Epoch;
        if (update.Full.IsEmpty)
        {
            int taken = 0;
            for (
                long bytes = 0;
                taken < update.Increments.Count
                    && (taken == 0 || bytes + update.Increments[taken].Length <= MostUpdateBytes);
                taken++
            )
            {
                bytes += update.Increments[taken].Length;
            }

            update = update with { Increments = [.. update.Increments.Take(taken)] };
            to = new Epoch(have.Value + (uint)taken);
        }

        var writer = new WireWriter(1024 + update.Full.Length);
        update.Encode(writer);
        byte[] body = writer.ToArray();
        if (_updates.Count < 16)
        {
            _updates.Add((have, known, to, body));
        }

        return (to, body);
    }
}
