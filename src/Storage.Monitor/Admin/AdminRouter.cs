using Google.Protobuf;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Wire;

namespace Storage.Monitor.Admin;

/// <summary>Takes requests of the admin API to the leader, which may be this monitor. It repeats them when the leader
/// changes, until they are answered or their time is up.</summary>
internal sealed class AdminRouter(
    MonitorContext context,
    MonitorRoster roster,
    PeerTable peers,
    RaftDriver driver,
    AdminExecutor executor,
    QuorumStatus status,
    Notifications.OsdRollCall osds,
    Random random
)
{
    private readonly WireWriter _writer = new(4096);
    private readonly Dictionary<ulong, AdminCall> _calls = [];
    private readonly ulong _origin = (ulong)random.NextInt64(); // names the requests that clients have not named
    private ulong _nextCall;

    /// <summary>Begins a call. <c>Ready</c> and <c>Sessions</c> ask about this monitor, and stay here.</summary>
    public void Begin(AdminCall call)
    {
        call.Deadline = context.Loop.Now + context.Options.AdminTimeout;
        if (context.IsStopped || !context.HasStarted)
        {
            call.Complete(new Refusal(RefusalReason.Unavailable, $"mon.{context.Name} does not run"), default);
            return;
        }

        if (call.Method == "Ready")
        {
            call.Complete(
                context.IsInTouch
                    ? Refusal.None
                    : new Refusal(RefusalReason.Unavailable, $"mon.{context.Name} is not in touch with a leader"),
                default
            );
            return;
        }

        if (call.Method == "Sessions")
        {
            executor.Execute(call.Origin, call.Method, call.Body, call.Complete);
            return;
        }

        call.Id = ++_nextCall;
        call.RequestId =
            call.ClientId is not { } name ? new RequestId(_origin, call.Id)
            : context.Map?.Level < Cluster.FormatLevel.LateRepetitions ? name
            : name.For(call.Principal.Name, call.Method, call.BodyAsSent.Span);
        _calls[call.Id] = call;
        Route(call);
    }

    /// <summary>Gives up calls whose time is over, and sends those again that no leader is working on.</summary>
    public void Tick()
    {
        if (_calls.Count == 0)
        {
            return;
        }

        bool hopeless =
            context.Raft.Leader.IsNone && context.Loop.Now - driver.LeaderlessSince > context.Options.AdminTimeout / 3;
        foreach (AdminCall call in _calls.Values.ToArray())
        {
            if (context.Loop.Now >= call.Deadline || (hopeless && !call.IsAtLeader && call.SentTo == 0))
            {
                GiveUp(call);
            }
            else if (!call.IsAtLeader && (call.SentTo == 0 || call.SentTo != context.Raft.Leader.Value))
            {
                Route(call);
            }
        }
    }

    /// <summary>The connection to a monitor broke: the next tick sends again what was sent over it.</summary>
    public void OnPeerClosed(ulong peer)
    {
        foreach (AdminCall call in _calls.Values)
        {
            if (call.SentTo == peer)
            {
                call.SentTo = 0;
            }
        }
    }

    /// <summary>Takes the leader's answer to a forwarded call.</summary>
    public void OnReply(AdminReplyMessage reply)
    {
        if (_calls.TryGetValue(reply.Correlation, out AdminCall? call) && call.SentTo != 0)
        {
            Finish(call, reply.Refusal, reply.Reply);
        }
    }

    /// <summary>Refuses all open calls.</summary>
    public void FailAll(Refusal failure)
    {
        foreach (AdminCall call in _calls.Values.ToArray())
        {
            call.Complete(failure, default);
        }

        _calls.Clear();
    }

    private void Route(AdminCall call)
    {
        call.SentTo = 0;
        call.IsAtLeader = false;
        if (context.Raft.Role == RaftRole.Leader)
        {
            call.IsAtLeader = true;
            executor.ExecuteOnce(call.Origin, call.Method, call.Body, (refusal, reply) => Finish(call, refusal, reply));
            call.FirstSentAfter ??= context.State.AnswerCount;
            driver.SchedulePump();
            return;
        }

        if (peers.Leader is { IsOpen: true } peer)
        {
            _writer.Clear();
            new AdminRequestMessage(call.Id, call.RequestId, call.Principal, call.Method, call.Body)
            {
                From = context.Map?.Level >= Cluster.FormatLevel.Audit ? call.Origin.From : null,
                FirstSentAfter = context.Map?.Level >= Cluster.FormatLevel.LateRepetitions ? call.FirstSentAfter : null,
                Command = context.Map?.Level >= Cluster.FormatLevel.TypedCommands ? call.Origin.Command : null,
            }.Encode(_writer);
            if (peer.TrySend(MessageType.AdminRequest, _writer.WrittenSpan))
            {
                call.SentTo = peer.Info.Id;
                call.WasSent = true;
                call.FirstSentAfter ??= context.State.AnswerCount;
            }
        }
    }

    private void GiveUp(AdminCall call)
    {
        _calls.Remove(call.Id);
        if (call.Method == "MonStatus" && (context.Map is null || call.Principal.RightsIn(context.Map) is not null))
        {
            // Without a quorum an operator needs this answer most, so this monitor gives its own view.
            MonStatusReply own = status.MonStatus();
            own.Effect = context.Raft.Leader.IsNone && MayKnowOfPools(call.Principal) ? osds.Outlook.Text : "";
            call.Complete(Refusal.None, own.ToByteArray());
            return;
        }

        // A monitor that was sent the request may still carry it out, even after a later request of the same client.
        const string Unknown = "a change may or may not have been made, and may still be: 'storage log last' tells";
        string reachable =
            $"reachable monitors are {string.Join(", ", status.View().InQuorum.Select(name => "mon." + name))} of "
            + $"{roster.Monitors.Count}{status.Ailments()}"
            + (MayKnowOfPools(call.Principal) ? $"; {osds.Outlook.Text}" : "");
        call.Complete(
            !call.WasSent && (context.Raft.Leader.IsNone || !call.IsAtLeader)
                ? new Refusal(RefusalReason.Unavailable, $"no quorum: {reachable}")
                : new Refusal(
                    RefusalReason.TimedOut,
                    context.Raft.Leader.IsNone
                        ? $"no quorum: {reachable}; the last leader was given {call.Method} and did not answer; "
                            + $"{Unknown}"
                        : $"mon.{roster.NameOf(context.Raft.Leader.Value)} did not answer {call.Method} in time; "
                            + Unknown
                            + status.Ailments()
                ),
            default
        );
    }

    private bool MayKnowOfPools(Cluster.Principal who) =>
        context.Map is { } map && who.RightsIn(map) is { Cluster: not Cluster.Access.None };

    private void Finish(AdminCall call, Refusal refusal, ReadOnlyMemory<byte> reply)
    {
        if (refusal.Reason == RefusalReason.Unavailable && context.Loop.Now < call.Deadline && !context.IsStopped)
        {
            call.IsAtLeader = false; // the next tick takes it to the next leader, who knows whether it took effect
            call.SentTo = 0;
            return;
        }

        if (_calls.Remove(call.Id))
        {
            call.Complete(refusal, reply);
        }
    }
}
