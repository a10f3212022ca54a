using System.Diagnostics;
using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;

namespace Storage.Nvme;

/// <summary>Carries out the commands that are one call of the session. It belongs to a pooled request and awaits by
/// hand, so a command allocates nothing.</summary>
internal sealed class IoOperation
{
    private readonly NvmeRequest _request;
    private readonly Action _onCompleted;
    private ValueTaskAwaiter<TargetOutcome> _awaiter;
    private NamespaceIo _io = null!;
    private Activity? _span;
    private TimeSpan _began;

    public IoOperation(NvmeRequest request)
    {
        _request = request;
        _onCompleted = OnCompleted;
    }

    private IoOpcode Opcode => (IoOpcode)_request.Command.Opcode;

    private long Offset => (long)_request.Command.FirstBlock * _io.BlockSize;

    private int Length => Opcode == IoOpcode.Flush ? 0 : _request.Command.BlockCount * _io.BlockSize;

    public void Start(NamespaceIo io)
    {
        (_io, _began) = (io, io.Now);
        if (Tracing.IsTurn())
        {
            _span = Tracing
                .Begin($"NVMe {Opcode}")
                ?.SetTag("storage.volume", io.Session.Target.Volume.ToString())
                .SetTag("storage.offset", Offset)
                .SetTag("storage.bytes", Length);
        }

#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = Issue(io.Session).GetAwaiter();
#pragma warning restore CA2012
        if (_span is not null)
        {
            Activity.Current = null; // the loop goes on with other commands
        }

        if (_awaiter.IsCompleted)
        {
            OnCompleted();
        }
        else
        {
            _awaiter.UnsafeOnCompleted(_onCompleted);
        }
    }

    private static bool AreEqual(VolumeRead read, ReadOnlySpan<byte> expected)
    {
        foreach (VolumePiece piece in read.Pieces)
        {
            if (
                !expected.StartsWith(piece.Data.Span)
                || expected[piece.Data.Length..piece.Length].ContainsAnyExcept((byte)0)
            )
            {
                return false;
            }

            expected = expected[piece.Length..];
        }

        return true;
    }

    // An exported volume has no write-back cache, so "force unit access" needs no flush.
    private ValueTask<TargetOutcome> Issue(TargetSession session) =>
        Opcode switch
        {
            IoOpcode.Write => session.WriteAsync(Offset, _request.Data),
            IoOpcode.Compare when _request.Second is { } write => session.CompareAndWriteAsync(
                Offset,
                _request.Data,
                write.Data
            ),
            IoOpcode.WriteZeroes => session.ZeroAsync(
                Offset,
                Length,
                keepAllocated: (_request.Command.Dword12 & NamespaceIo.Deallocate) == 0
            ),
            IoOpcode.Flush => session.FlushAsync(),
            _ => session.ReadAsync(Offset, Length, _request.Read),
        };

    private void OnCompleted()
    {
        try
        {
            TargetStatus outcome = _awaiter.GetResult().Status;
            _awaiter = default;
            Finish(outcome);
        }
#pragma warning disable CA1031 // logged, and the other volumes are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _request.Fail(failure);
        }
    }

    private void Finish(TargetStatus outcome)
    {
        bool isFused = _request.Second is not null;
        VolumeOperation operation = Opcode switch
        {
            _ when isFused || Opcode == IoOpcode.Write => VolumeOperation.Write,
            IoOpcode.WriteZeroes => VolumeOperation.Discard,
            IoOpcode.Flush => VolumeOperation.Other,
            _ => VolumeOperation.Read,
        };
        NvmeStatus status = NamespaceIo.StatusOf(outcome, isWrite: operation != VolumeOperation.Read);
        if (status == NvmeStatus.Success && Opcode == IoOpcode.Compare && !isFused)
        {
            status = AreEqual(_request.Read, _request.Data.Span) ? status : NvmeStatus.CompareFailure;
        }

        _span?.SetStatus(status == NvmeStatus.Success ? ActivityStatusCode.Unset : ActivityStatusCode.Error).Dispose();
        _span = null;
        _io.Count(operation, Length, outcome, _began, isTransfer: isFused || Opcode is IoOpcode.Read or IoOpcode.Write);
        _io.OnEnded();
        _request.Complete(status);
    }
}
