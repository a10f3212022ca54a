using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.MappedVolumes.Fuse;

/// <summary>A request of the kernel on which the volume works. The object is used again for a later request.</summary>
internal sealed class FuseRequest
{
    private const int NotSupported = 95; // EOPNOTSUPP
    private const int PunchHole = 0x02 | 0x01, // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
        ZeroRange = 0x10 | 0x01; // FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE
    private const long ZeroesAtOnce = 256 << 20;

    private readonly FuseQueue _queue;
    private readonly Action _onCompleted;
    private readonly VolumeRead _read = new();
    private FuseCall _call;
    private ValueTaskAwaiter<ResultCode> _awaiter;
    private TimeSpan _began;

    public FuseRequest(FuseQueue queue) => (_queue, _onCompleted) = (queue, OnCompleted);

    public void Start(in FuseCall call)
    {
        (_call, _began) = (call, _queue.Loop.Now);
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

    // The loop device punches a hole both for a discard and for a range that has to read as zeroes, so a hole must be
    // zeroes. An encrypted volume would have to write them all, and mkfs would fill it. When the hole is refused, the
    // kernel drops the discard, or writes the zeroes itself.
    private ValueTask<ResultCode> Issue(VolumeSession session) =>
        _call.Operation switch
        {
            FuseOperation.Read => session.ReadAsync(_call.Offset, (int)_call.Length, _read),
            FuseOperation.Write => session.WriteAsync(_call.Offset, _call.Payload!.Slice(0, (int)_call.Length)),
            FuseOperation.Sync => session.FlushAsync(),
            _ when _call.Mode == ZeroRange || (_call.Mode == PunchHole && session.ZeroesFast) => ZeroAsync(session),
            _ => new(ResultCode.NotSupported),
        };

    private async ValueTask<ResultCode> ZeroAsync(VolumeSession session)
    {
        ResultCode result = _call.Offset + _call.Length > session.Size ? ResultCode.Invalid : ResultCode.Ok;
        for (long done = 0; done < _call.Length && result == ResultCode.Ok; done += ZeroesAtOnce)
        {
            long length = Math.Min(ZeroesAtOnce, _call.Length - done);
            result = await session.ZeroAsync(_call.Offset + done, length, keepAllocated: _call.Mode == ZeroRange);
        }

        return result;
    }

    private void OnCompleted()
    {
        ResultCode result = TakeResult();
        VolumeOperation operation = _call.Operation switch
        {
            FuseOperation.Read => VolumeOperation.Read,
            FuseOperation.Write => VolumeOperation.Write,
            FuseOperation.Allocate => VolumeOperation.Discard,
            _ => VolumeOperation.Other,
        };
        _queue.Session.Count(operation, _call.Length, result, _queue.Loop.Now - _began);
        if (result == ResultCode.Ok)
        {
            Answer(_queue.Channel);
        }

        _read.Clear();
        _call.Payload?.Release();
        int error = result switch
        {
            ResultCode.Ok => 0,
            ResultCode.NoSpace => IoError.NoSpace,
            ResultCode.NotSupported => NotSupported,
            _ => IoError.InputOutput,
        };
        _queue.End(this, _call.Id, error);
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

    private void Answer(IFuseChannel channel)
    {
        if (_call.Operation == FuseOperation.Write)
        {
            FuseAnswers.Written(channel, _call.Id, _call.Length);
        }
        else if (_call.Operation != FuseOperation.Read)
        {
            channel.Send(_call.Id, 0, []);
        }
        else if (_read.Pieces is [var only] && only.Data.Length == _call.Length)
        {
            channel.Send(_call.Id, 0, only.Data.Span);
        }
        else
        {
            PageBuffer whole = BufferPool.Shared.Rent((int)_call.Length);
            _read.CopyTo(whole.Span);
            channel.Send(_call.Id, 0, whole.Span[..(int)_call.Length]);
            whole.Release();
        }
    }
}
