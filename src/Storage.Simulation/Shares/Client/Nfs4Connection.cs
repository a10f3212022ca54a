using System.Text;
using Storage.Nfs;
using Storage.Reactor;

namespace Storage.Simulation.Shares;

/// <summary>Sends a call until it has a reply, as a hard mount does. The caller releases the reply's buffer.</summary>
public delegate Task<BufferSegment> NfsTransport(Nfs4Request request);

/// <summary>A client's session with a share. When the server no longer knows the session, this makes a new one, lets
/// its user reclaim, and sends the request again. Used on one loop.</summary>
/// <param name="transport">Carries the calls.</param>
/// <param name="time">The loop's clock.</param>
/// <param name="name">The client's name.</param>
/// <param name="verifier">Differs for each start of the client.</param>
public sealed class Nfs4Connection(NfsTransport transport, TimeProvider time, string name, ulong verifier = 1)
{
    private const int Slots = 64;

    private uint _lastCall;
    private ulong _reclaimedAs;
    private Session? _session;
    private Task? _recovery;

    /// <summary>The id of the user and of its group in further calls.</summary>
    public uint User { get; set; }

    /// <summary>Waits for the replies of a lost session before it reclaims, as Linux does. Behind a front a request can
    /// succeed although another one has found its session gone, and the client has to know what it holds.</summary>
    public bool Drains { get; init; }

    /// <summary>Reclaims state in a new session, by <see cref="ReclaimAsync"/>.</summary>
    public Func<Task>? Reclaim { get; set; }

    /// <summary>Sends operations behind a SEQUENCE, and waits as long as the server asks for that.</summary>
    /// <param name="build">Adds the operations. It is called anew for each try.</param>
    /// <param name="isCached">The server is to keep the reply for a repetition.</param>
    public async Task<Nfs4Reply> RunAsync(Action<Nfs4Request> build, bool isCached = true)
    {
        for (bool isRepeated = false; ; )
        {
            Nfs4Reply reply = await TryAsync(build, isCached);
            if (
                reply.Status
                is not (NfsStatus.BadSession or NfsStatus.Grace or NfsStatus.Delay or NfsStatus.RetryUncached)
            )
            {
                reply.IsRepeated = isRepeated;
                return reply;
            }

            reply.Dispose();
            isRepeated |= reply.Status == NfsStatus.BadSession;
            await Task.Delay(TimeSpan.FromMilliseconds(reply.Status == NfsStatus.BadSession ? 0 : 100), time);
        }
    }

    /// <summary>Sends operations once, and leaves a refusal of any kind to the caller.</summary>
    public async Task<Nfs4Reply> TryAsync(Action<Nfs4Request> build, bool isCached = true)
    {
        while (_session is null or { IsLost: true } || _recovery is { IsCompleted: false })
        {
            await (_recovery = _recovery is { IsCompleted: false } ? _recovery : RecoverAsync());
        }

        return await SendAsync(_session, build, isCached);
    }

    /// <summary>Sends operations within <see cref="Reclaim"/>.</summary>
    public async Task<Nfs4Reply> ReclaimAsync(Action<Nfs4Request> build)
    {
        Nfs4Reply reply;
        while ((reply = await SendAsync(_session!, build, isCached: true)).Status == NfsStatus.Delay)
        {
            reply.Dispose();
            await Task.Delay(TimeSpan.FromMilliseconds(100), time);
        }

        return reply;
    }

    private async Task<Nfs4Reply> SendAsync(Session session, Action<Nfs4Request> build, bool isCached)
    {
        uint slot = session.Free.Pop();
        Nfs4Reply reply = await CallAsync(request =>
        {
            request
                .Add(Nfs4Operation.Sequence)
                .WriteFixed(session.Id)
                .Write(++session.Sequences[slot])
                .Write(slot)
                .Write(slot)
                .Write(isCached);
            build(request);
        });
        if (reply.Status == NfsStatus.Delay && (NfsStatus)(uint)reply.Results.Peek().ReadUInt64() != NfsStatus.Ok)
        {
            session.Sequences[slot]--; // the SEQUENCE itself was put off, so its number is not used up
        }

        session.IsLost |= reply.Status == NfsStatus.BadSession;
        reply.IsOfLostSession = session.IsLost;
        session.Free.Push(slot);
        return reply;
    }

    private async Task<Nfs4Reply> CallAsync(Action<Nfs4Request> build)
    {
        using var request = new Nfs4Request(++_lastCall, User);
        build(request);
        return new Nfs4Reply(await transport(request));
    }

    // A server may end at any step. Then the caller finds the session lost, and begins anew.
    private async Task RecoverAsync()
    {
        for (bool isBusy = Drains; isBusy; await Task.Delay(TimeSpan.FromMilliseconds(1), time))
        {
            isBusy = _session is { Free.Count: < Slots };
        }

        try
        {
            _session = await CreateSessionAsync();
            ulong client = BitConverter.ToUInt64(_session.Id);
            if (client == _reclaimedAs)
            {
                return; // the server has kept the client, and only the session was gone
            }

            await (Reclaim?.Invoke() ?? Task.CompletedTask);
            using Nfs4Reply completed = await ReclaimAsync(request =>
                request.Add(Nfs4Operation.ReclaimComplete).Write(false)
            );
            _reclaimedAs = completed.Status == NfsStatus.BadSession ? _reclaimedAs : client;
        }
        catch (Nfs4Exception e) when (e.Status is NfsStatus.StaleClientId or NfsStatus.BadSession)
        {
            _session?.IsLost = true;
        }
        catch (Nfs4Exception e) when (e.Status == NfsStatus.Delay && _session is null or { IsLost: true })
        {
            await Task.Delay(TimeSpan.FromMilliseconds(100), time);
        }
    }

    private async Task<Session> CreateSessionAsync()
    {
        using Nfs4Reply known = await CallAsync(request =>
            request
                .Add(Nfs4Operation.ExchangeId)
                .WriteHyper(verifier)
                .WriteOpaque(Encoding.UTF8.GetBytes(name))
                .Write(0)
                .Write(0)
                .Write(0)
        );
        (ulong client, uint sequence) = (known.Skip(Nfs4Operation.ExchangeId).ReadUInt64(), known.Results.ReadUInt32());
        using Nfs4Reply created = await CallAsync(request =>
        {
            XdrWriter to = request.Add(Nfs4Operation.CreateSession).WriteHyper(client).Write(sequence).Write(0);
            for (int channel = 0; channel < 2; channel++)
            {
                to.Write(0)
                    .Write(RpcLimits.LongestRecord)
                    .Write(RpcLimits.LongestRecord)
                    .Write(4096)
                    .Write(16)
                    .Write(Slots)
                    .Write(0);
            }

            to.Write(0).Write(0);
        });
        return new Session(created.Skip(Nfs4Operation.CreateSession).ReadFixed(16).Span.ToArray());
    }

    private sealed record Session(byte[] Id)
    {
        public uint[] Sequences { get; } = new uint[Slots];

        public Stack<uint> Free { get; } = new(Enumerable.Range(0, Slots).Reverse().Select(slot => (uint)slot));

        public bool IsLost { get; set; }
    }
}
