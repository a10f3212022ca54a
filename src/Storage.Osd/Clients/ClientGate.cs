using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Where clients' operations come in, and their answers go out: hands each to the PG that its object belongs
/// to, once this OSD has the sender's map.</summary>
internal sealed partial class ClientGate(
    OsdState state,
    HostedGroups groups,
    MapFollower maps,
    MonitorLink monitor,
    BackgroundWork work,
    OperationsUnderWay operations,
    AcceptedConnections accepted,
    TierPolicy tiers
) : IClientAnswers
{
    private readonly HashSet<IConnection> _forProbes = [];
    private readonly List<ClientSession> _sessions = []; // the oldest first
    private List<ClientOperation> _held = [];
    private LargeWriteQueue? _largeWrites;
    private bool _isRerouting;

    /// <summary>Operations that wait for a map.</summary>
    public int Held => _held.Count;

    /// <summary>Bytes of operations that each client may have under way.</summary>
    public long ShareOfBytes => state.Options.ClientBytes / Math.Max(1, _sessions.Count - _forProbes.Count);

    /// <summary>Who is told of writes.</summary>
    public WatchedObjects Watches => field ??= new WatchedObjects(state);

    private LargeWriteQueue LargeWrites => _largeWrites ??= new LargeWriteQueue(state, Route);

    /// <summary>A client has connected.</summary>
    public IConnectionHandler Open(IConnection connection)
    {
        _sessions.Add(new ClientSession(state, this, maps, connection));
        return _sessions[^1];
    }

    /// <summary>A connection has brought its first operation, so its client has given up those that it made before.
    /// </summary>
    /// <remarks>The network may still deliver a write on one of those, long after the client has repeated that write
    /// here and has written newer data.</remarks>
    public void Supersede(ClientSession newest)
    {
        foreach (ClientSession older in _sessions.TakeWhile(session => session != newest))
        {
            older.IsSuperseded |=
                older.Connection.Peer.Id == newest.Connection.Peer.Id
                && older.Connection.Principal.Name == newest.Connection.Principal.Name;
        }
    }

    /// <summary>A connection carries only probes of the link, and so needs no share of the memory.</summary>
    public void NoteProbes(IConnection connection) => _forProbes.Add(connection);

    /// <summary>A client has gone.</summary>
    public void OnClosed(IConnection connection)
    {
        accepted.Remove(connection);
        _sessions.RemoveAll(session => session.Connection == connection);
        _forProbes.Remove(connection);
        Watches.Forget(connection);
        if (state.IsRunning)
        {
            foreach (PlacementGroup group in groups.All)
            {
                group.Operations.Forget(connection);
            }

            // The map that they wait for may never come.
            List<ClientOperation> gone = _held.FindAll(operation => operation.Connection == connection);
            _held.RemoveAll(operation => operation.Connection == connection);
            gone.ForEach(End);
            LargeWrites.Withdraw(connection).ForEach(End);
        }
    }

    /// <summary>Takes an operation in.</summary>
    public void Take(ClientSession session, IConnection connection, in Message message)
    {
        OperationRequest request = OperationRequest.Decode(message.Body);
        if (request.Id.Client != connection.Peer.Id)
        {
            throw new MalformedDataException($"operation {request.Id} from {connection.Peer}");
        }

        if (session.IsSuperseded)
        {
            connection.Close();
            return;
        }

        if (request.Unknown is not null)
        {
            RefuseUnknown(session, connection, in request);
            return;
        }

        ClientOperation operation = operations.Begin(session, connection, in request, message.Data);
        session.OnBegin(operation.HeldBytes);
        if (!operation.IsMover)
        {
            work.AccountClient(message.Data.Length); // a move has had its turn where it began
        }

        if (LargeWrites.TryPass(operation))
        {
            Route(operation);
        }
    }

    /// <summary>Hands out what waited for a map.</summary>
    public void ReleaseHeld()
    {
        if (_held.Count == 0)
        {
            return;
        }

        List<ClientOperation> held = _held;
        _held = [];
        foreach (ClientOperation operation in held)
        {
            if (state.IsRunning && operation.Connection.IsAlive)
            {
                Route(operation);
            }
            else
            {
                End(operation);
            }
        }
    }

    /// <summary>Ends what waits for a map or for its turn, unanswered: the daemon ends.</summary>
    public void DropHeld()
    {
        foreach (ClientOperation operation in _held)
        {
            End(operation);
        }

        _held.Clear();
        LargeWrites.Withdraw(null).ForEach(End);
    }

    public void Complete(
        ClientOperation operation,
        ResultCode result,
        PgVersion version,
        int stepCount,
        ReadOnlySpan<byte> steps,
        ReadOnlySpan<BufferSegment> data
    )
    {
        if (state.IsRunning)
        {
            if (operation.Durable is not null)
            {
                SendTrace(operation);
            }

            if (result == ResultCode.Moved || operation.IsMover)
            {
                maps.Send(operation.Connection, operation.MapEpoch); // it goes on only by a map as new as this one
            }

            WireWriter body = state.Body();
            new OperationReply
            {
                Sequence = operation.Id.Sequence,
                Attempt = operation.Attempt,
                Result = result,
                Version = version,
                MapEpoch = state.Epoch,
                Place = (operation.Flags & OperationFlags.Tiered) == 0 ? default : operation.Place,
                StepCount = stepCount,
                Steps = steps,
            }.Encode(body);
            if (data.Length <= 1)
            {
                operation.Connection.Send(
                    MessageType.OperationReply,
                    body.WrittenSpan,
                    data.IsEmpty ? default : data[0]
                );
            }
            else
            {
                operation.Connection.Send(MessageType.OperationReply, body.WrittenSpan, data);
            }
        }

        int bytes = operation.Data.Length;
        foreach (BufferSegment piece in data)
        {
            bytes += piece.Length;
        }

        bool isOfUser = state.Map is { } map && !Housekeeping.Includes(operation, map);
        if (result is not (ResultCode.WrongPrimary or ResultCode.NoSuchPool or ResultCode.Moved) && !operation.IsMover)
        {
            LatencyBuckets latencies =
                operation.Data.Length > 0 ? state.Counters.WriteLatency
                : data.IsEmpty ? state.Counters.MetadataLatency
                : state.Counters.ReadLatency;
            TimeSpan took = state.Now - operation.Arrived;
            latencies.Add(took);
            if (isOfUser)
            {
                state.Counters.Count(operation, bytes, took);
            }

            if (result == ResultCode.Ok && version != PgVersion.Zero)
            {
                LargeWrites.OnServed(operation, took);
            }
        }

        if (!operation.IsMover)
        {
            work.OnClientAnswered(operation.Arrived);
        }

        if (result == ResultCode.Ok && state.IsRunning && isOfUser)
        {
            tiers.OnServed(operation, bytes);
        }

        End(operation);
    }

    public void Drop(ClientOperation operation)
    {
        if (!state.IsRunning || !operation.Connection.IsAlive)
        {
            End(operation);
            return;
        }

        // Said, not left to the client to find out: it may learn of both changes at once if we are the primary again by
        // then.
        SendElsewhere(operation);
    }

    public void Reroute(ClientOperation operation)
    {
        _held.Add(operation);
        if (!_isRerouting)
        {
            // Not now: the map may be on its way through the PGs.
            _isRerouting = true;
            state.Loop.Post(
                static state =>
                {
                    var gate = (ClientGate)state!;
                    gate._isRerouting = false;
                    gate.ReleaseHeld();
                },
                this
            );
        }
    }

    private void Route(ClientOperation operation)
    {
        if (state.Map is not { } map || !state.IsUp || operation.MapEpoch > map.Epoch)
        {
            _held.Add(operation);
            if (state.Map is null || operation.MapEpoch > state.Epoch)
            {
                monitor.Subscribe();
            }

            return;
        }

        if (map.FindPool(operation.Pool) is not { } pool)
        {
            maps.Send(operation.Connection, operation.MapEpoch); // if it was a tier, the client then goes elsewhere
            Complete(operation, ResultCode.NoSuchPool, PgVersion.Zero, 0, default, default);
            return;
        }

        if (pool.Trash is not null && !operation.IsMover)
        {
            // After NoSuchPool, an older client would ask a tier for ever, because its map still has it. It would also
            // take a clone for gone, and remove what that needs. Its searches through all pools fail at another answer.
            bool wouldMislead =
                operation.Connection.Peer.Level < FormatLevel.PoolTrash
                && (pool.TierOf != 0 || VolumeObjects.TryParseHeader(operation.Object.Name, out _));
            maps.Send(operation.Connection, operation.MapEpoch);
            ResultCode refusal = wouldMislead ? ResultCode.NotPermitted : ResultCode.NoSuchPool;
            Complete(operation, refusal, PgVersion.Zero, 0, default, default);
            return;
        }

        if (!operation.Session.May(operation, pool, map))
        {
            RefuseStranger(operation, pool);
            return;
        }

        if (pool.PgCount == 0)
        {
            // Its objects are in tiers of which older clients cannot learn.
            maps.Send(operation.Connection, operation.MapEpoch);
            ResultCode refusal = operation.KnowsTiers ? ResultCode.WrongPrimary : ResultCode.NotSupported;
            Complete(operation, refusal, PgVersion.Zero, 0, default, default);
            return;
        }

        PgId id = ClusterMap.GroupOf(pool, operation.Object.Hash);
        if (map.Locate(id).Primary == state.Id && groups.Find(id) is { } group)
        {
            if ((operation.Flags & OperationFlags.WantsShardHolders) != 0 && group.ListShardHolders() is { } holders)
            {
                WireWriter body = state.Body();
                new ShardHolders(operation.Id.Sequence, holders).Encode(body);
                operation.Connection.Send(MessageType.ShardHolders, body.WrittenSpan);
            }

            if ((operation.Flags & OperationFlags.Watch) != 0)
            {
                Watches.Add(operation);
            }

            group.Operations.Execute(operation);
        }
        else if ((operation.Flags & OperationFlags.Direct) == 0 || groups.Find(id)?.TryReadDirectly(operation) != true)
        {
            SendElsewhere(operation);
        }
    }

    private void SendElsewhere(ClientOperation operation)
    {
        if ((operation.Flags & OperationFlags.Direct) != 0)
        {
            state.Counters.RefusedDirectReads++;
            state.RarePaths.Reached(RarePath.DirectReadRefused);
        }

        maps.Send(operation.Connection, operation.MapEpoch);
        Complete(operation, ResultCode.WrongPrimary, PgVersion.Zero, 0, default, default);
    }

    private void SendTrace(ClientOperation operation)
    {
        WireWriter body = state.Body();
        new OperationTrace(
            operation.Id.Sequence,
            operation.Queued,
            state.Now - operation.Arrived,
            operation.Durable!
        ).Encode(body);
        operation.Connection.Send(MessageType.OperationTrace, body.WrittenSpan);
    }

    private void End(ClientOperation operation)
    {
        Watches.OnEnded(operation);
        LargeWrites.OnEnded(operation);
        operation.Session.OnEnd(operation.HeldBytes);
        operations.End(operation);
    }

    // Of a newer client. An answer ends the operation there; a closed connection would only make it send again.
    private void RefuseUnknown(ClientSession session, IConnection connection, in OperationRequest request)
    {
        if (session.IsFirstRefusal())
        {
            Log.UnknownOperation(state.Logger, state.Id, connection.Peer.ToString(), request.Unknown!);
        }

        WireWriter body = state.Body();
        new OperationReply
        {
            Sequence = request.Id.Sequence,
            Attempt = request.Attempt,
            Result = ResultCode.NotSupported,
            MapEpoch = state.Epoch,
        }.Encode(body);
        connection.Send(MessageType.OperationReply, body.WrittenSpan);
    }

    private void RefuseStranger(ClientOperation operation, PoolInfo pool)
    {
        if (operation.Session.KnownFrom > state.Epoch)
        {
            _held.Add(operation);
            monitor.Subscribe();
            return;
        }

        if (operation.Connection.Principal == Principal.Anybody && state.Map!.Security.IsEnforced)
        {
            // The cluster has just become secure: the client asks again, under TLS.
            operation.Connection.Close();
            End(operation);
            return;
        }

        if (operation.Session.IsForked && operation.Session.IsFirstRefusal())
        {
            Log.ForkedClient(state.Logger, state.Id, operation.Connection.Peer);
        }
        else if (operation.Session.IsFirstRefusal())
        {
            string what = operation.IsWrite ? "write to" : "read from";
            string client = operation.Connection.Peer.ToString();
            Log.NotPermitted(state.Logger, state.Id, client, operation.Connection.Principal.Name, what, pool.Name);
        }

        Complete(operation, ResultCode.NotPermitted, PgVersion.Zero, 0, default, default);
    }

    private static partial class Log
    {
        [LoggerMessage(
            41,
            LogLevel.Warning,
            "{Osd} refuses operations of {Client}, whose map is of another history: see 'storage health'"
        )]
        public static partial void ForkedClient(ILogger logger, OsdId osd, PeerIdentity client);

        [LoggerMessage(
            8,
            LogLevel.Warning,
            "{Osd} refuses operations of {Client}: {Principal} may not {What} pool {Pool}"
        )]
        public static partial void NotPermitted(
            ILogger logger,
            OsdId osd,
            string client,
            string principal,
            string what,
            string pool
        );

        [LoggerMessage(
            7,
            LogLevel.Warning,
            "{Osd} refuses operations of {Client} with {What}, which it does not know: update this OSD, or use an "
                + "older client"
        )]
        public static partial void UnknownOperation(ILogger logger, OsdId osd, string client, string what);
    }
}
