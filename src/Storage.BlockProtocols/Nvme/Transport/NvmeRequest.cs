using Storage.Block;
using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>How far a command has come.</summary>
internal enum RequestStage
{
    /// <summary>The object is in its queue's pool.</summary>
    Free,

    /// <summary>The command waits for the rest of its capsule, for its fused partner, or for memory.</summary>
    Waiting,

    /// <summary>The host has been asked for the command's data.</summary>
    AwaitingData,

    /// <summary>The command is being carried out.</summary>
    Running,
}

/// <summary>A command under way. Its queue pools these objects.</summary>
internal sealed class NvmeRequest(NvmeConnection connection, ushort tag)
{
    private NvmeCommand _command;
    private IoOperation? _operation;

    public NvmeConnection Connection => connection;

    /// <summary>The object's index in its queue, which is the transfer tag of its data.</summary>
    public ushort Tag => tag;

    public ref NvmeCommand Command => ref _command;

    public RequestStage Stage { get; set; }

    /// <summary>Why it will not be carried out, if that is known before it runs.</summary>
    public NvmeStatus Refusal { get; set; }

    /// <summary>The data from the host, or for the host unless it is in <see cref="Read"/>.</summary>
    public PageBuffer? Buffer { get; set; }

    /// <summary>Bytes of data that the host has sent.</summary>
    public int Received { get; set; }

    public bool IsInCapsule { get; set; }

    /// <summary>Bytes that it holds of its connection's memory for transfers.</summary>
    public long Cost { get; set; }

    /// <summary>For a fused Compare, the Write. The Compare stands for both from then on.</summary>
    public NvmeRequest? Second { get; set; }

    /// <summary>For a fused Write, the Compare.</summary>
    public NvmeRequest? First { get; set; }

    public VolumeRead Read { get; } = new();

    /// <summary>The command's data in <see cref="Buffer"/>.</summary>
    public BufferSegment Data => new(Buffer, 0, Buffer is null ? 0 : (int)Command.DataLength);

    /// <summary>What carries out an I/O command; it is pooled with this object.</summary>
    public IoOperation Operation => _operation ??= new IoOperation(this);

    /// <summary>Gives the zeroed room for the data that the command returns.</summary>
    public Span<byte> BeginAnswer()
    {
        Buffer = BufferPool.Shared.Rent((int)Command.DataLength);
        Data.Span.Clear();
        return Data.Span;
    }

    /// <summary>Returns a structure as the command's data, cut or filled with zeroes to the length asked for.</summary>
    public void Answer(ReadOnlySpan<byte> content) =>
        content[..Math.Min(content.Length, (int)Command.DataLength)].CopyTo(BeginAnswer());

    /// <summary>Answers the host. The object goes back to the pool, and must not be used any more.</summary>
    public void Complete(NvmeStatus status, ulong result = 0) => connection.Queue.Complete(this, status, result);

    /// <summary>Completes the command when some work ends, and contains an exception of that work.</summary>
    public async Task CompleteAfter(Task<NvmeStatus> work)
    {
        try
        {
            Complete(await work);
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            Fail(failure);
        }
    }

    /// <summary>Carrying the command out has thrown an unexpected exception.</summary>
    public void Fail(Exception failure)
    {
        connection.OnFailure(failure);
        if (Stage == RequestStage.Running)
        {
            Complete(NvmeStatus.InternalPathError); // only releases its buffers
        }
    }

    public void Clear()
    {
        Buffer?.Release();
        Read.Clear();
        (Buffer, First, Second) = (null, null, null);
        (Stage, Refusal, Received, Cost, IsInCapsule) = (RequestStage.Free, NvmeStatus.Success, 0, 0, false);
    }
}
