using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Ublk;

/// <summary>The request that one tag of a queue has. The object is used again for the tag's next request.</summary>
internal sealed class UblkRequest
{
    private const int NotSupported = 95; // EOPNOTSUPP

    private readonly UblkQueue _queue;
    private readonly int _tag;
    private readonly Action _onCompleted;
    private readonly VolumeRead _read = new();
    private UblkDescriptor _descriptor;
    private ValueTaskAwaiter<ResultCode> _awaiter;
    private PageBuffer? _payload; // of a write
    private PageBuffer? _answer; // of a read; the driver copies from it after the commit was queued
    private TimeSpan _began;
    private bool _isFlushing; // behind a write that has to be durable

    public UblkRequest(UblkQueue queue, int tag)
    {
        (_queue, _tag) = (queue, tag);
        _onCompleted = OnCompleted;
    }

    /// <summary>Gives a write its own buffer: the volume may keep that buffer after the write has ended.</summary>
    /// <returns>The buffer's address.</returns>
    public nint RentPayload(UblkDescriptor write)
    {
        ReleasePayload();
        _payload = BufferPool.Shared.Rent((int)write.Length);
        return _payload.Address;
    }

    public void ReleasePayload()
    {
        _payload?.Release();
        _payload = null;
    }

    public void ReleaseAnswer()
    {
        _answer?.Release();
        _answer = null;
    }

    public void Start(UblkDescriptor descriptor)
    {
        (_descriptor, _began, _isFlushing) = (descriptor, _queue.Loop.Now, false);
        Continue();
    }

    private void Continue()
    {
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = Issue(_queue.Session).GetAwaiter();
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

    private ValueTask<ResultCode> Issue(VolumeSession? session)
    {
        (long offset, long length) = (_descriptor.Offset, _descriptor.Length);
        return (_isFlushing ? UblkOperation.Flush : _descriptor.Operation) switch
        {
            _ when session is null => new(ResultCode.IoError),
            UblkOperation.Read => session.ReadAsync(offset, (int)length, _read),
            UblkOperation.Write => session.WriteAsync(offset, _payload!.Slice(0, (int)length)),
            UblkOperation.Flush => session.FlushAsync(),
            UblkOperation.Discard => session.DiscardAsync(offset, length),
            UblkOperation.WriteZeroes => session.ZeroAsync(offset, length, _descriptor.Has(UblkDescriptor.NoUnmap)),
            _ => new(ResultCode.NotSupported),
        };
    }

    private void OnCompleted()
    {
        ResultCode result = TakeResult();
        if (
            result == ResultCode.Ok
            && _descriptor.Has(UblkDescriptor.ForceUnitAccess)
            && !_isFlushing
            && _queue.Session!.HasUnflushedWrites
        )
        {
            _isFlushing = true;
            Continue();
            return;
        }

        VolumeOperation operation = _descriptor.Operation switch
        {
            UblkOperation.Read => VolumeOperation.Read,
            UblkOperation.Write => VolumeOperation.Write,
            UblkOperation.Discard or UblkOperation.WriteZeroes => VolumeOperation.Discard,
            _ => VolumeOperation.Other,
        };
        _queue.Session?.Count(operation, _descriptor.Length, result, _queue.Loop.Now - _began);
        nint data = operation == VolumeOperation.Read ? KeepAnswer(result) : 0;
        ReleasePayload();
        int answer = result switch
        {
            ResultCode.Ok => operation is VolumeOperation.Read or VolumeOperation.Write ? (int)_descriptor.Length : 0,
            ResultCode.NoSpace => -IoError.NoSpace,
            ResultCode.NotSupported => -NotSupported,
            _ => -IoError.InputOutput,
        };
        _queue.Commit(_tag, answer, data);
    }

    private ResultCode TakeResult()
    {
        try
        {
            return _awaiter.GetResult();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            return ResultCode.IoError; // the cluster has refused a step that a layer needed
        }
        finally
        {
            _awaiter = default;
        }
    }

    // The driver wants one range of memory, also for a read that has failed. Most reads arrive as one piece.
    private nint KeepAnswer(ResultCode result)
    {
        int offset = 0;
        if (result != ResultCode.Ok)
        {
            _answer = BufferPool.Shared.Rent(0);
        }
        else if (_read.Pieces is [var only] && only.Data.Length == _descriptor.Length && IsSmall(only.Data.Buffer!))
        {
            (_answer, offset) = (only.Data.Buffer!.Retain(), only.Data.Offset);
        }
        else
        {
            _answer = BufferPool.Shared.Rent((int)_descriptor.Length);
            _read.CopyTo(_answer.Span);
        }

        _read.Clear();
        return _answer.Address + offset;

        // An idle tag keeps its answer until its next request comes.
        static bool IsSmall(PageBuffer buffer) => buffer.Capacity <= UblkDisk.LongestTransfer;
    }
}
