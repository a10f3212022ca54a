using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>A client's operation from its arrival to its answer. Pooled by the daemon; holds one reference on its
/// data.</summary>
internal sealed class ClientOperation : ILinked<ClientOperation>
{
    private const int MostKept = 16 << 10; // bytes that an idle one holds on to: there are many

    private byte[] _steps = new byte[256];
    private int _stepsLength;
    private byte[] _snapshots = [];
    private int _snapshotsLength;
    private int _answerLength;

    public IConnection Connection { get; private set; } = null!;

    /// <summary>Of the client that sent it.</summary>
    public ClientSession Session { get; private set; } = null!;

    /// <summary>The client's rights, if they reach only namespaces of the pool; else null.</summary>
    public TenantRights? Tenant { get; set; }

    public OperationId Id { get; private set; }

    public ushort Attempt { get; private set; }

    /// <summary>Whether it was sent before, or was under way here when an interval ended.</summary>
    public bool MayRepeat { get; set; }

    public Epoch MapEpoch { get; private set; }

    /// <summary>The pool; the PG follows from the map and <see cref="Object"/>'s hash.</summary>
    public long Pool { get; private set; }

    public ObjectId Object { get; private set; } = null!;

    public OperationFlags Flags { get; private set; }

    public ulong ReadSnapshot { get; private set; }

    public ulong SnapshotBarrier { get; private set; }

    /// <summary>Snapshots of what is written to, newest first, packed.</summary>
    public ReadOnlySpan<byte> Snapshots => _snapshots.AsSpan(0, _snapshotsLength);

    /// <summary>In whose name it is done, beside the client's; 0 for nobody's.</summary>
    public ulong LockOwner { get; private set; }

    /// <summary>See <see cref="OperationRequest.Committed"/>.</summary>
    public PgVersion Committed { get; private set; }

    /// <summary>See <see cref="OperationRequest.FirstSentBy"/>.</summary>
    public Epoch FirstSentBy { get; private set; }

    /// <summary>See <see cref="OperationRequest.Generation"/>.</summary>
    public ulong Generation { get; private set; }

    /// <summary>See <see cref="OperationReply.Place"/>.</summary>
    public ObjectPlace Place { get; set; }

    /// <summary>See <see cref="OperationFlags.Mover"/>.</summary>
    public bool IsMover => (Flags & OperationFlags.Mover) != 0;

    /// <summary>Whether it is a step of a move for which no client waits.</summary>
    public bool IsBackgroundMove => IsMover && (Flags & OperationFlags.Background) != 0;

    /// <summary>Whether its sender learns of tiers from the map; those of release 1.3 and older do not.</summary>
    public bool KnowsTiers => Connection.Peer.Level >= FormatLevel.Tiers;

    /// <summary>A mover has worked on its object for it once.</summary>
    public bool HasWaitedForMover { get; set; }

    /// <summary>Whether it is worth moving its object for it: its sender would follow, and that was not tried
    /// yet.</summary>
    public bool MayWaitForMover => (Flags & OperationFlags.Tiered) != 0 && !IsMover && !HasWaitedForMover;

    public OperationCode FirstCode => (OperationCode)_steps[0];

    /// <summary>False if it certainly leaves a missing object missing: a read, or a mere removal.</summary>
    public bool MayCreate => IsWrite && !IsRemoval;

    /// <summary>Whether it removes its object and does nothing else.</summary>
    public bool IsRemoval => IsWrite && StepCount == 1 && FirstCode == OperationCode.Remove;

    /// <summary>For reads: the object that shows what is asked for. Set when the read begins to run.</summary>
    public ObjectId Target { get; set; } = null!;

    public int StepCount { get; private set; }

    public BufferSegment Data { get; private set; }

    public ReadOnlySpan<byte> Steps => _steps.AsSpan(0, _stepsLength);

    /// <summary>Memory that it holds while it is under way.</summary>
    public int HeldBytes => Data.Length + _stepsLength + _snapshotsLength + _answerLength;

    public bool IsWrite => (Flags & OperationFlags.Write) != 0;

    public TimeSpan Arrived { get; private set; }

    /// <summary>How long it has waited until it was carried out.</summary>
    public TimeSpan Queued { get; set; }

    /// <summary>It is in the <see cref="LargeWriteQueue"/>, and its PG does not know it yet.</summary>
    public bool WaitsForWindow { get; set; }

    /// <summary>How often it has waited for what it needs to be fetched.</summary>
    public int FetchRounds { get; set; }

    /// <summary>The primary could not read its own copy for it, and does not repair that now.</summary>
    public bool ReadsOnPeers { get; set; }

    /// <summary>See <see cref="OperationTrace.Durable"/>; null unless it is traced.</summary>
    public List<(OsdId Osd, TimeSpan At)>? Durable { get; private set; }

    // The daemon's list of operations under way, by arrival.
    public ClientOperation? Previous { get; set; }

    public ClientOperation? Next { get; set; }

    public void Begin(
        ClientSession session,
        IConnection connection,
        in OperationRequest request,
        ObjectId id,
        BufferSegment data,
        TimeSpan now
    )
    {
        Session = session;
        _answerLength = 0;
        Connection = connection;
        Id = request.Id;
        Attempt = request.Attempt;
        MayRepeat = request.Attempt != 1;
        MapEpoch = request.MapEpoch;
        Pool = request.Pool;
        Object = id;
        Flags = request.Flags;
        ReadSnapshot = request.ReadSnapshot;
        SnapshotBarrier = request.SnapshotBarrier;
        LockOwner = request.LockOwner;
        Committed = request.Committed;
        FirstSentBy = request.FirstSentBy;
        (Generation, Place, HasWaitedForMover) = (request.Generation, default, false);
        Target = id;
        if (_snapshots.Length < request.Snapshots.Length)
        {
            _snapshots = new byte[request.Snapshots.Length];
        }

        request.Snapshots.CopyTo(_snapshots);
        _snapshotsLength = request.Snapshots.Length;
        StepCount = request.StepCount;
        Arrived = now;
        Queued = TimeSpan.Zero;
        FetchRounds = 0;
        ReadsOnPeers = false;
        Durable = (Flags & OperationFlags.Trace) == 0 ? null : [];
        if (_steps.Length < request.Steps.Length)
        {
            _steps = new byte[Math.Max(request.Steps.Length, _steps.Length * 2)];
        }

        request.Steps.CopyTo(_steps);
        _stepsLength = request.Steps.Length;
        data.Buffer?.Retain();
        Data = data;
    }

    /// <summary>A read has asked the store for so many bytes: they count against its client's share.</summary>
    public void HoldForAnswer(int bytes)
    {
        if (bytes > _answerLength)
        {
            Session.OnGrowth(bytes - _answerLength);
            _answerLength = bytes;
        }
    }

    public void End()
    {
        Data.Buffer?.Release();
        Data = default;
        Session = null!;
        Tenant = null;
        Connection = null!;
        Object = null!;
        Target = null!;
        _steps = _steps.Length <= MostKept ? _steps : new byte[256];
        _snapshots = _snapshots.Length <= MostKept ? _snapshots : [];
    }
}
