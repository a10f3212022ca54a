using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Security.Tls;

/// <summary>The stream below a protected one, and what has come from it just now: records are read where they
/// lie.</summary>
internal sealed class RecordCarrier
{
    private BufferSegment _shown;

    public IByteStream Stream { get; set; } = null!;

    /// <summary>Bytes of what is shown that are done with.</summary>
    public int Consumed { get; set; }

    /// <summary>The others.</summary>
    public ReadOnlySpan<byte> Rest => _shown.IsEmpty ? default : _shown.Span[Consumed..];

    /// <summary>Why the connection has to end; null while it goes on, empty if the peer has ended it in
    /// order.</summary>
    public string? Failure { get; set; }

    public void Show(BufferSegment bytes) => (_shown, Consumed) = (bytes, 0);

    /// <summary>Copies and consumes as much as there is room for.</summary>
    public int Take(Span<byte> room)
    {
        ReadOnlySpan<byte> rest = Rest;
        int count = Math.Min(rest.Length, room.Length);
        rest[..count].CopyTo(room);
        Consumed += count;
        return count;
    }
}

/// <summary>Turns bytes into records on a <see cref="RecordCarrier"/>, and back.</summary>
internal interface IRecords : IDisposable
{
    /// <summary>Bytes of data in a full record.</summary>
    const int Longest = 16 << 10;

    /// <summary>Sends a copy.</summary>
    void Write(ReadOnlySpan<byte> bytes);

    /// <summary>Sends bytes that do not change, without a copy if that can be.</summary>
    void Write(BufferSegment bytes);

    /// <summary>False if <see cref="Read"/> has nothing to give before more has come.</summary>
    bool MayHaveMore { get; }

    /// <summary>Takes bytes that are proved to be the peer's.</summary>
    /// <returns>How many; 0 if more has to come, or with <see cref="RecordCarrier.Failure"/>.</returns>
    int Read(Span<byte> room);
}
