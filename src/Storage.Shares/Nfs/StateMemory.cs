namespace Storage.Nfs;

/// <summary>Limits the memory that the clients of all a gateway's shares occupy: their opens and locks, the replies
/// that are kept for them, and the snapshots that they have entered. For any of its loops.</summary>
/// <param name="mostBytes">Beyond this a share gets only <paramref name="assuredBytes"/>. One share gets half.</param>
/// <param name="assuredBytes">What each share may take, whatever the others have.</param>
public sealed class StateMemory(long mostBytes = 512 << 20, long assuredBytes = 1 << 20)
{
    private long _bytes;

    /// <summary>What all shares were last seen to occupy.</summary>
    public long Bytes => Interlocked.Read(ref _bytes);

    internal void Add(long bytes) => Interlocked.Add(ref _bytes, bytes);

    // A share may grow while it has less than is free, so that a greedy one leaves room for those that come later.
    internal bool HasRoom(long ownBytes, StateNeed need) =>
        ownBytes < assuredBytes * (int)need / 2 || ownBytes + Bytes < mostBytes * (int)need / 2;
}

/// <summary>What memory is wanted for. The number is the halves of the limits that this may use.</summary>
internal enum StateNeed
{
    /// <summary>Clients are only slower without it.</summary>
    Speed = 1,

    /// <summary>A request is refused without it.</summary>
    Request = 2,

    /// <summary>A client would lose what it had at the last server.</summary>
    Reclaim = 4,
}

/// <summary>One server's part of a <see cref="StateMemory"/>. Used on the share's loop.</summary>
internal sealed class StateAccount(StateMemory memory) : IDisposable
{
    private long _bytes;

    /// <summary>Estimates the bytes that the server occupies now.</summary>
    public Func<long> Measure { get; set; } = () => 0;

    /// <summary>Answers by the last <see cref="Update"/>.</summary>
    public bool HasRoomFor(StateNeed need) => memory.HasRoom(_bytes, need);

    public void Update()
    {
        long now = Measure();
        memory.Add(now - _bytes);
        _bytes = now;
    }

    public void Dispose()
    {
        Measure = () => 0;
        Update();
    }
}
