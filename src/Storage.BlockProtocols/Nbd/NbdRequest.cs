using System.Diagnostics;
using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nbd;

/// <summary>A request under way; pooled by its connection.</summary>
internal sealed class NbdRequest
{
    private const int KeptExtents = 64; // of the thousands that an answer may have

    private readonly NbdConnection _connection;
    private readonly Action _onCompleted;
    private ValueTaskAwaiter<ResultCode> _awaiter;
    private VolumeSession? _session;
    private Activity? _span;
    private bool _writingRest;
    private bool _flushing; // behind a write that has to be durable

    public NbdRequest(NbdConnection connection)
    {
        _connection = connection;
        _onCompleted = OnCompletedLater;
    }

    public NbdCommand Command { get; set; }

    public NbdCommandFlags Flags { get; set; }

    public ulong Cookie { get; set; }

    public long Offset { get; set; }

    /// <summary>Bytes that it is about; for what carries or brings data, at most
    /// <see cref="NbdProtocol.LongestPayload"/>.</summary>
    public long Length { get; set; }

    /// <summary>Why it is refused, known before its payload has come.</summary>
    public NbdError Refusal { get; set; }

    /// <summary>A write's payload; one reference is held.</summary>
    public PageBuffer? Payload { get; set; }

    /// <summary>The rest of a payload that one buffer does not hold.</summary>
    public PageBuffer? Rest { get; set; }

    /// <summary>Bytes of the payload in the first buffer.</summary>
    public int FirstLength => (int)Math.Min(Length, BufferPool.LargestBuffer);

    /// <summary>Bytes it counts for in the connection's budget.</summary>
    public long Cost { get; set; }

    /// <summary>For block status: which of the agreed contexts is being answered.</summary>
    public int Context { get; set; }

    /// <summary>When the volume was first asked, by the loop's clock.</summary>
    public TimeSpan Began { get; set; }

    public VolumeRead Read { get; } = new();

    public List<VolumeExtent> Extents { get; } = [];

    public void Start(VolumeSession session)
    {
        _session = session;
        _writingRest = false;
        _flushing = false;
        if (Tracing.IsTurn())
        {
            ContinueTraced();
        }
        else
        {
            Continue();
        }
    }

    private void ContinueTraced()
    {
        _span = Tracing
            .Begin($"NBD {Command}")
            ?.SetTag("storage.volume", _session!.Info.Name.ToString())
            .SetTag("storage.offset", Offset)
            .SetTag("storage.bytes", Length);
        Continue();
        Activity.Current = null; // the loop goes on with other requests
    }

    private void Continue()
    {
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = Issue(_session!).GetAwaiter();
#pragma warning restore CA2012
        if (_awaiter.IsCompleted)
        {
            OnCompleted();
        }
        else
        {
            _awaiter.UnsafeOnCompleted(_onCompleted);
        }
    }

    public void Clear()
    {
        Payload?.Release();
        Payload = null;
        Rest?.Release();
        Rest = null;
        _session = null;
        Read.Clear();
        Extents.Clear();
        Extents.Capacity = Math.Min(Extents.Capacity, KeptExtents);
        Refusal = NbdError.None;
        Context = 0;
    }

    private ValueTask<ResultCode> Issue(VolumeSession session) =>
        Command switch
        {
            NbdCommand.Read => session.ReadAsync(Offset, (int)Length, Read),
            NbdCommand.Write when !_flushing => _writingRest
                ? session.WriteAsync(Offset + FirstLength, Rest!.Slice(0, (int)Length - FirstLength))
                : session.WriteAsync(Offset, Payload!.Slice(0, FirstLength)),
            NbdCommand.Trim => session.DiscardAsync(Offset, Length),
            NbdCommand.WriteZeroes => session.ZeroAsync(Offset, Length, (Flags & NbdCommandFlags.NoHole) != 0),
            NbdCommand.BlockStatus => ListStatus(session, _connection.ContextOf(this)),
            _ => session.FlushAsync(),
        };

    private ValueTask<ResultCode> ListStatus(VolumeSession session, MetaContext context) =>
        context.IsAllocation ? session.ListExtentsAsync(Offset, Length, Extents, MostExtents)
        : context.Since is { } snapshot ? session.ListChangesAsync(Offset, Length, snapshot, Extents)
        : new ValueTask<ResultCode>(ResultCode.Invalid);

    private int MostExtents => (Flags & NbdCommandFlags.RequestOne) != 0 ? 1 : NbdProtocol.MostExtents;

    private void OnCompletedLater()
    {
        try
        {
            OnCompleted();
        }
#pragma warning disable CA1031 // logged, and the other volumes are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _connection.OnFailure(failure);
        }
    }

    private ResultCode TakeResult()
    {
        try
        {
            return _awaiter.GetResult();
        }
        catch (Exception exception) when (exception is VolumeException or ObjectOperationException)
        {
            return ResultCode.IoError; // the cluster has refused a step that a layer needed
        }
    }

    private void OnCompleted()
    {
        NbdError error;
        try
        {
            error = ErrorOf(TakeResult());
            if (error == NbdError.NotSupported && (Flags & NbdCommandFlags.FastZero) == 0)
            {
                error = NbdError.Io; // clients expect it of fast zeroes only
            }
        }
        catch (ObjectDisposedException)
        {
            error = NbdError.Shutdown; // the client library is closing
        }
        catch (MalformedDataException)
        {
            error = NbdError.Io;
        }

        _awaiter = default;
        if (_connection.HasAbandonedRequests)
        {
            Clear();
            return;
        }

        if (error == NbdError.None && Rest is not null && !_writingRest)
        {
            _writingRest = true;
            Continue();
            return;
        }

        bool wantsDurable = Command == NbdCommand.Write && (Flags & NbdCommandFlags.Fua) != 0;
        if (error == NbdError.None && wantsDurable && !_flushing && _session!.HasUnflushedWrites)
        {
            _flushing = true;
            Continue();
            return;
        }

        if (error == NbdError.None && Command == NbdCommand.BlockStatus)
        {
            if (Extents.Count > MostExtents)
            {
                Extents.RemoveRange(MostExtents, Extents.Count - MostExtents);
            }

            if (_connection.TryNextContext(this))
            {
                Continue();
                return;
            }
        }

        _span?.SetStatus(error == NbdError.None ? ActivityStatusCode.Unset : ActivityStatusCode.Error).Dispose();
        _span = null;
        _connection.Count(this, error);
        _connection.Complete(this, error);
    }

    private static NbdError ErrorOf(ResultCode result) =>
        result switch
        {
            ResultCode.Ok => NbdError.None,
            ResultCode.Invalid => NbdError.Invalid,
            ResultCode.NoSpace => NbdError.NoSpace,
            ResultCode.NotPermitted => NbdError.NotPermitted,
            ResultCode.Blocklisted => NbdError.Shutdown,
            ResultCode.NotSupported => NbdError.NotSupported,
            _ => NbdError.Io,
        };
}
