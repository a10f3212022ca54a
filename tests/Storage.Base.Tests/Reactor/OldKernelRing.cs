using System.Runtime.InteropServices;
using Storage.Reactor;
using Storage.Reactor.Native;

namespace Storage.Reactor.Tests;

/// <summary>io_uring that refuses, with EINVAL, what Linux 5.11 refused: every flag that came later.</summary>
/// <param name="entries">Submission entries, a power of two.</param>
/// <param name="supportsMany">It has come further, and refuses only to accept many connections with one entry.</param>
internal sealed unsafe class OldKernelRing(uint entries, bool supportsMany = false) : IoRing
{
    private readonly IoUring _kernel = new(entries);
    private readonly Sqe* _written = (Sqe*)NativeMemory.AllocZeroed(entries, (nuint)sizeof(Sqe));
    private readonly Queue<Cqe> _refused = new();
    private uint _count;

    public override bool SupportsMany => supportsMany;

    public override bool SupportsPollFirst => false;

    public override bool CanSpin => true;

    public override uint Unsubmitted => _count + _kernel.Unsubmitted;

    public override bool NeedsEnter => _kernel.NeedsEnter;

    public override bool HasCompletions => _refused.Count > 0 || _kernel.HasCompletions;

    public override uint Ready => (uint)_refused.Count + _kernel.Ready;

    public override void Enable() => _kernel.Enable();

    public override Sqe* TryNext()
    {
        if (_count == entries)
        {
            return null;
        }

        Sqe* sqe = _written + _count++;
        *sqe = default;
        return sqe;
    }

    public override int Enter(bool wait, TimeSpan? timeout)
    {
        for (int i = 0; i < _count; i++)
        {
            if (IsKnown(_written[i]))
            {
                *_kernel.TryNext() = _written[i];
            }
            else
            {
                _refused.Enqueue(new Cqe { UserData = _written[i].UserData, Result = -IoError.InvalidArgument });
            }
        }

        _count = 0;
        return _kernel.Enter(wait && _refused.Count == 0, timeout);
    }

    public override bool TryTake(out Cqe cqe) => _refused.TryDequeue(out cqe) || _kernel.TryTake(out cqe);

    public override void Dispose()
    {
        _kernel.Dispose();
        NativeMemory.Free(_written);
    }

    // Accept, send, receive and cancel had no flags of their own, a poll told once, and no success could be kept quiet.
    private bool IsKnown(in Sqe sqe) =>
        (sqe.Flags & SkipSuccess) == 0
        && sqe.Opcode switch
        {
            OpAccept or OpSendMsg or OpRecvMsg => sqe.Priority == 0,
            OpPollAdd => sqe.Length == 0,
            OpAsyncCancel => supportsMany
                || (sqe.Priority == 0 && sqe.Offset == 0 && sqe.Length == 0 && sqe.OperationFlags == 0),
            _ => true,
        };
}
