using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Sessions;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor;

// The admin API: answered by the leader after it made sure that it still leads; a follower hands the raw request on.
public sealed partial class MonitorDaemon
{
    private const byte PgQueryVersion = 1;

    private const int MostCarriedKept = 1024;

    // What goes into a message between monitors beside the message's own fields.
    private const int LongestPayload = FrameHeader.LongestMapBody - 4096;

    // Asked by clients through the messenger, and handed on to the leader like the API's.
    private const string NewestEpochMethod = "NewestEpoch";

    private readonly Dictionary<ulong, AdminCall> _adminCalls = [];
    private readonly ulong _origin;
    private readonly Dictionary<RequestId, CarriedRequest> _carried = [];
    private readonly Queue<RequestId> _carriedOrder = new();
    private readonly Dictionary<ulong, AdminReplyTo> _pgQueries = [];
    private readonly AdminVerbs _verbs = new();
    private ulong _nextCall;

    /// <summary>Answers a request of the admin API (admin.proto). May be called from any thread; posts to the loop
    /// once.</summary>
    /// <param name="request">The request. One that names itself is carried out once, however often and wherever it
    /// comes.</param>
    /// <param name="principal">On whose behalf it comes.</param>
    /// <param name="cancellation">Gives the wait up; a change that is under way may still take effect.</param>
    /// <returns>The encoded reply.</returns>
    /// <exception cref="RefusedException">The request failed, or there is no quorum.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> HandleAdminAsync(
        AdminRequest request,
        Principal principal,
        CancellationToken cancellation
    )
    {
        RequireKnown(request.Method, request.Body);

        // Continuations must not run inside the loop's callbacks: the caller may be a web server's thread.
        var completion = new TaskCompletionSource<ReadOnlyMemory<byte>>(
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        var call = new AdminCall(request, principal, (refusal, reply) =>
        {
            if (refusal.IsNone)
            {
                completion.TrySetResult(reply);
            }
            else
            {
                completion.TrySetException(new RefusedException(refusal));
            }
        });
        _loop.Post(static state => ((BeginState)state!).Run(), new BeginState(this, call));
        using CancellationTokenRegistration registration = cancellation.Register(
            static state => ((TaskCompletionSource<ReadOnlyMemory<byte>>)state!).TrySetCanceled(),
            completion
        );
        return await completion.Task;
    }

    /// <summary>Refuses a request that says more than this program understands.</summary>
    /// <exception cref="RefusedException">It does, or is malformed.</exception>
    internal static void RequireKnown(string method, ReadOnlyMemory<byte> body)
    {
        try
        {
            if (RequestCheck.FindUnknown(method, body) is { } unknown)
            {
                throw new RefusedException(
                    RefusalReason.InvalidRequest,
                    $"this monitor does not know {unknown}: the client is of a newer release, or wrong. Nothing "
                        + "was done"
                );
            }
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"the request for {method} is malformed: {e.Message}"
            );
        }
    }

    private void AddVerbs()
    {
        new AdminQueries(_state, _leader, Quorum, () => _loop.Now).AddTo(_verbs);
        new AdminChanges(_leader, () => _loop.Now, Quorum, _random).AddTo(_verbs);
        new IdentityVerbs(_leader).AddTo(_verbs);
        new JoinVerbs(_leader).AddTo(_verbs);
        new Gateways.GatewayAdminVerbs(_leader).AddTo(_verbs);
        new Disks.DiskVerbs(_leader).AddTo(_verbs);
        new Sites.StretchVerbs(_leader, _links).AddTo(_verbs);
        AddOrders(_verbs);
        _verbs.Order<LogNoteRequest>("LogNote", Note);
        _verbs.Query<SessionsRequest>("Sessions", _ => ListSessions());
        _verbs.Query<MonStatusRequest>("MonStatus", _ => MonStatus());
        _verbs.Query<PgQueryRequest>("PgQuery", QueryGroup);
        _verbs.Query<StatusRequest>(NewestEpochMethod, _ => new ChangeReply { Epoch = _state.Epoch.Value });
    }

    private void Begin(AdminCall call)
    {
        call.Deadline = _loop.Now + _options.AdminTimeout;
        if (_isStopped || _raft is null)
        {
            call.Complete(new Refusal(RefusalReason.Unavailable, $"mon.{Name} does not run"), default);
            return;
        }

        if (call.Method == "Ready")
        {
            call.Complete(
                IsInTouch
                    ? Refusal.None
                    : new Refusal(RefusalReason.Unavailable, $"mon.{Name} is not in touch with a leader"),
                default
            );
            return;
        }

        if (call.Method == "Sessions")
        {
            Execute(default, call.Principal, call.Method, call.Body, call.Complete);
            return;
        }

        call.Id = ++_nextCall;
        call.Request = call.Named ?? new RequestId(_origin, call.Id);
        _adminCalls[call.Id] = call;
        Route(call);
    }

    private void Route(AdminCall call)
    {
        call.SentTo = 0;
        call.IsAtLeader = false;
        if (_raft!.Role == Consensus.RaftRole.Leader)
        {
            call.IsAtLeader = true;
            ExecuteOnce(call.Request, call.Principal, call.Method, call.Body, (refusal, reply) =>
                Finish(call, refusal, reply)
            );
            SchedulePump();
            return;
        }

        if (_peers.TryGetValue(_raft.Leader.Value, out MonitorPeer? peer) && peer.IsOpen)
        {
            _writer.Clear();
            new AdminRequestMessage(call.Id, call.Request, call.Principal, call.Method, call.Body).Encode(_writer);
            if (peer.TrySend(MessageType.AdminRequest, _writer.WrittenSpan))
            {
                call.SentTo = peer.Info.Id;
                call.WasSent = true;
            }
        }
    }

    private void RetryAdminCalls()
    {
        if (_adminCalls.Count == 0)
        {
            return;
        }

        bool hopeless = _raft!.Leader.IsNone && _loop.Now - _leaderlessSince > _options.AdminTimeout / 3;
        foreach (AdminCall call in _adminCalls.Values.ToArray())
        {
            if (_loop.Now >= call.Deadline || (hopeless && !call.IsAtLeader && call.SentTo == 0))
            {
                GiveUp(call);
            }
            else if (!call.IsAtLeader && (call.SentTo == 0 || call.SentTo != _raft.Leader.Value))
            {
                Route(call);
            }
        }
    }

    private void GiveUp(AdminCall call)
    {
        _adminCalls.Remove(call.Id);
        if (call.Method == "MonStatus" && (Map is null || call.Principal.RightsIn(Map) is not null))
        {
            // Who is there is worth knowing above all without a quorum.
            call.Complete(Refusal.None, MonStatus().ToByteArray());
            return;
        }

        // Somebody may have been given it who carries it out however late; that a later one cannot overtake it is not
        // promised either.
        const string Unknown = "a change may or may not have been made, and may still be: 'storage log last' tells";
        string reachable =
            $"reachable monitors are {string.Join(", ", Quorum().InQuorum.Select(name => "mon." + name))} of "
            + $"{Monitors.Count}";
        call.Complete(
            !call.WasSent && (_raft!.Leader.IsNone || !call.IsAtLeader)
                ? new Refusal(RefusalReason.Unavailable, $"no quorum: {reachable}")
                : new Refusal(
                    RefusalReason.TimedOut,
                    _raft!.Leader.IsNone
                        ? $"no quorum: {reachable}; the last leader was given {call.Method} and did not answer; "
                            + $"{Unknown}"
                        : $"mon.{NameOf(_raft.Leader.Value)} did not answer {call.Method} in time; {Unknown}"
                ),
            default
        );
    }

    private void ResendAdminCalls(ulong peer)
    {
        foreach (AdminCall call in _adminCalls.Values)
        {
            if (call.SentTo == peer)
            {
                call.SentTo = 0;
            }
        }
    }

    private void Finish(AdminCall call, Refusal refusal, ReadOnlyMemory<byte> reply)
    {
        if (refusal.Reason == RefusalReason.Unavailable && _loop.Now < call.Deadline && !_isStopped)
        {
            call.IsAtLeader = false; // the next tick takes it to the next leader, who knows whether it took effect
            call.SentTo = 0;
            return;
        }

        if (_adminCalls.Remove(call.Id))
        {
            call.Complete(refusal, reply);
        }
    }

    private void OnAdminReply(AdminReplyMessage reply)
    {
        if (_adminCalls.TryGetValue(reply.Correlation, out AdminCall? call) && call.SentTo != 0)
        {
            Finish(call, reply.Refusal, reply.Reply);
        }
    }

    private void OnForwardedAdmin(NodeSession session, AdminRequestMessage request) =>
        ExecuteOnce(request.Id, request.Principal, request.Method, request.Body, (refusal, reply) =>
        {
            if (reply.Length > LongestPayload)
            {
                refusal = new Refusal(
                    RefusalReason.LimitReached,
                    $"the answer to {request.Method} has {reply.Length >> 20} MiB, more than monitors pass on to "
                        + $"each other: ask for less (as pg ls --pool), or ask mon.{Name}, which leads"
                );
                reply = default;
            }

            var writer = new WireWriter(64 + reply.Length);
            new AdminReplyMessage(request.Correlation, refusal, reply).Encode(writer);
            session.Connection?.Send(MessageType.AdminReply, writer.WrittenSpan);
        });

    /// <summary>Carries a request out on the leader, after it made sure that it leads. A change that comes again, as by
    /// another monitor or because a connection broke, while the first one is under way or after it: the first one
    /// counts, and answers both.</summary>
    private void ExecuteOnce(
        RequestId id,
        Principal principal,
        string method,
        ReadOnlyMemory<byte> request,
        Action<Refusal, ReadOnlyMemory<byte>> answer
    )
    {
        bool isQuery = _verbs.Find(method) is { Kind: AdminVerbKind.Query };
        if (!isQuery && _carried.TryGetValue(id, out CarriedRequest? known))
        {
            if (known.Answer is var (refusal, reply))
            {
                answer(refusal, reply);
            }
            else
            {
                known.Asked += answer;
            }

            return;
        }

        var carried = new CarriedRequest(answer);
        if (!isQuery)
        {
            _carried.Add(id, carried);
            _carriedOrder.Enqueue(id);
            if (_carriedOrder.Count > MostCarriedKept)
            {
                _carried.Remove(_carriedOrder.Dequeue());
            }
        }

        Read(confirmed =>
        {
            if (confirmed && _leader.IsLeading)
            {
                Execute(id, principal, method, request, Answer);
            }
            else
            {
                Answer(new Refusal(RefusalReason.Unavailable, $"mon.{Name} does not lead"), default);
            }
        });

        void Answer(Refusal refusal, ReadOnlyMemory<byte> reply)
        {
            if (refusal.Reason == RefusalReason.Unavailable)
            {
                _carried.Remove(id); // it took no effect; another time it may
            }
            else
            {
                carried.Answer = (refusal, reply);
            }

            carried.Asked(refusal, reply);
        }
    }

    private void FailAdminCalls(Refusal failure)
    {
        foreach (AdminCall call in _adminCalls.Values.ToArray())
        {
            call.Complete(failure, default);
        }

        _adminCalls.Clear();
    }

    /// <summary>Carries out a request on the leader, whose state is the newest there is.</summary>
    private void Execute(
        RequestId id,
        Principal principal,
        string method,
        ReadOnlyMemory<byte> request,
        Action<Refusal, ReadOnlyMemory<byte>> answer
    )
    {
        var origin = new RequestCapture(id);
        AdminReplyTo reply = (refusal, message) =>
        {
            byte[] bytes = refusal.IsNone && message is not null ? message.ToByteArray() : [];
            if (!origin.TryTake(bytes))
            {
                answer(refusal, bytes);
            }
        };
        try
        {
            RequireKnown(method, request); // it may come through a monitor of a newer release
            if (_state.Map is null)
            {
                reply(new Refusal(RefusalReason.Unavailable, "the cluster is being founded"), null);
            }
            else if (_verbs.Find(method) is not { } verb)
            {
                reply(new Refusal(RefusalReason.NotSupported, $"there is no method '{method}'"), null);
            }
            else if (AdminRights.Judge(principal, _state.Map, method, verb.Kind, request.Span) is { } forbidden)
            {
                reply(new Refusal(RefusalReason.NotPermitted, forbidden), null);
            }
            else if (verb.Kind != AdminVerbKind.Change)
            {
                verb.Run(request, reply);
            }
            else if (_state.FindAnswer(id) is { } known)
            {
                answer(Refusal.None, known); // carried out under an earlier leader
            }
            else
            {
                Change(origin, verb, request, reply);
                SchedulePump();
            }
        }
        catch (RefusedException e)
        {
            reply(e.Refusal, null);
        }
        catch (InvalidProtocolBufferException e)
        {
            reply(
                new Refusal(RefusalReason.InvalidRequest, $"the request for {method} is malformed: {e.Message}"),
                null
            );
        }
        catch (Exception e) when (e is not InvariantException && _verbs.Find(method)?.Kind == AdminVerbKind.Query)
        {
            // A query changes nothing, so the monitor is as sound as before. Its client would ask the next leader, and
            // end that one too.
            _log.LogError(e, "mon.{Name}: the query {Method} has failed", Name, method);
            reply(new Refusal(RefusalReason.NotAllowedNow, $"{method} has met a bug; see the log of mon.{Name}"), null);
        }
    }

    private void Change(RequestCapture origin, AdminVerb verb, ReadOnlyMemory<byte> request, AdminReplyTo reply)
    {
        _leader.Origin = origin;
        try
        {
            verb.Run(request, reply);
        }
        finally
        {
            _leader.Origin = null;
        }
    }

    private void Note(LogNoteRequest request, AdminReplyTo reply)
    {
        if (request.Text.Length is 0 or > 1000 || request.Text.Any(char.IsControl))
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "a note is one line of 1 to 1000 characters");
        }

        _leader.Log(EventLevel.Info, request.Text);
        SchedulePump();
        reply(Refusal.None, new ChangeReply { Epoch = _state.Epoch.Value });
    }

    private MonStatusReply MonStatus()
    {
        Status.QuorumView view = Quorum();
        bool leads = _raft!.Role == Consensus.RaftRole.Leader;
        var reply = new MonStatusReply
        {
            Fsid = _options.Fsid.ToString(),
            Name = Name,
            Leader = view.Leader,
            Term = view.Term,
            Epoch = _state.Epoch.Value,
            CommitIndex = _raft.CommitIndex,
            LastIndex = _raft.LastIndex,
        };
        if (view.Leader.Length > 0)
        {
            reply.Quorum.Add(view.InQuorum);
        }

        foreach (Cluster.MonitorInfo monitor in Monitors)
        {
            var node = new Consensus.NodeId(monitor.Id);
            ulong matched = monitor.Id == _options.Id ? _raft.LastIndex : _matched.GetValueOrDefault(monitor.Id);
            reply.Monitors.Add(
                new Rpc.Admin.MonitorInfo
                {
                    Name = monitor.Name,
                    Id = (uint)monitor.Id,
                    Address = monitor.Address.ToString(),
                    AdminAddress = monitor.AdminAddress.ToString(),
                    State =
                        !view.InQuorum.Contains(monitor.Name) ? MonitorState.Down
                        : node == _raft.Leader ? MonitorState.Leader
                        : _raft.Configuration.IsLearner(node) ? MonitorState.Learner
                        : monitor.Id == _options.Id && _raft.Role != Consensus.RaftRole.Follower
                            ? MonitorState.Candidate
                        : MonitorState.Follower,
                    LagEntries = leads && matched < _raft.LastIndex ? _raft.LastIndex - matched : 0,
                }
            );
        }

        return reply;
    }

    private void QueryGroup(PgQueryRequest request, AdminReplyTo reply)
    {
        PgId group = ParseGroup(request.Pgid);
        OsdId primary = PrimaryOf(group);
        if (_state.Map!.FindOsd(primary) is not { IsUp: true } osd)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"PG {group} has no primary that is up: none of its OSDs is"
            );
        }

        ulong id = ++_nextToken;
        _pgQueries[id] = reply;
        var writer = new WireWriter();
        writer.WriteByte(PgQueryVersion);
        writer.WriteUInt64(id);
        writer.WriteInt64(group.Pool);
        writer.WriteUInt32(group.Seed);
        if (
            _osdSessions.TryGetValue((ulong)primary.Value, out NodeSession? session)
            && session.Connection is { IsAlive: true } connection
        )
        {
            connection.Send(MessageType.PgQuery, writer.WrittenSpan);
        }
        else
        {
            // Its session is with another monitor: knock at its own door.
            _transport.Connect(osd.Address, new PgQuerySession(this)).Send(MessageType.PgQuery, writer.WrittenSpan);
        }

        _loop.Schedule(
            _options.AdminTimeout / 2,
            _ =>
                EndPgQuery(
                    id,
                    new Refusal(RefusalReason.Unavailable, $"{primary} did not answer about PG {group}"),
                    null
                ),
            null
        );
    }

    private void OnPgQueryReply(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(PgQueryVersion, "PG query reply");
        ulong id = reader.ReadUInt64();
        bool found = reader.ReadBoolean();
        string json = reader.ReadString();
        EndPgQuery(
            id,
            found ? Refusal.None : new Refusal(RefusalReason.NotFound, "the primary does not hold that PG (yet)"),
            new PgQueryReply { Json = json }
        );
    }

    private void EndPgQuery(ulong id, Refusal refusal, PgQueryReply? message)
    {
        if (_pgQueries.Remove(id, out AdminReplyTo? reply))
        {
            reply(refusal, message);
        }
    }

    private sealed class AdminCall(
        AdminRequest request,
        Principal principal,
        Action<Refusal, ReadOnlyMemory<byte>> complete
    )
    {
        public Principal Principal => principal;

        /// <summary>Its number at this monitor.</summary>
        public ulong Id { get; set; }

        /// <summary>The client's name for it.</summary>
        public RequestId? Named { get; } = RequestId.Of(request.Id);

        /// <summary>Its name to all monitors.</summary>
        public RequestId Request { get; set; }

        public string Method { get; } = request.Method;

        public ReadOnlyMemory<byte> Body { get; } = request.Body;

        public Action<Refusal, ReadOnlyMemory<byte>> Complete { get; } = complete;

        public TimeSpan Deadline { get; set; }

        /// <summary>The monitor that works on it; 0 while it waits for a leader.</summary>
        public ulong SentTo { get; set; }

        public bool IsAtLeader { get; set; }

        /// <summary>Some monitor was given it, and may carry it out however late that monitor hears of it.</summary>
        public bool WasSent { get; set; }
    }

    private sealed class CarriedRequest(Action<Refusal, ReadOnlyMemory<byte>> asked)
    {
        /// <summary>All who asked.</summary>
        public Action<Refusal, ReadOnlyMemory<byte>> Asked { get; set; } = asked;

        public (Refusal Refusal, ReadOnlyMemory<byte> Reply)? Answer { get; set; }
    }

    private sealed class BeginState(MonitorDaemon daemon, AdminCall call)
    {
        public void Run() => daemon.Begin(call);
    }

    private sealed class PgQuerySession(MonitorDaemon daemon) : IConnectionHandler
    {
        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message)
        {
            if (message.Type == MessageType.PgQueryReply)
            {
                daemon.OnPgQueryReply(message.Body);
                connection.Close();
            }
            else if (message.Type == MessageType.PgCommandReply)
            {
                daemon.OnPgCommandReply(message.Body);
                connection.Close();
            }
        }

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
