using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

// A direct read is first offered to a member that is not the primary: in an erasure-coded pool to the shard that holds
// the bytes, else to the copy on the client's own host, or at its site in a stretched cluster. Whatever goes wrong, it
// then goes to the primary. It keeps its place among the client's writes to the same object.
public sealed partial class ObjectClient
{
    private const int Slots = 1024;

    // By the end of the object's hash: writes under way, and reads that have not gone to their primary.
    private readonly (int Writes, int DirectReads)[] _underWay = new (int, int)[Slots];
    private readonly ShardHints _hints = new();
    private readonly NearOsds _near;
    private readonly DirectReadTimeout _directTimeout = new();

    // One timer serves all direct reads.
    private ILoopTimer? _directTimer;

    internal void OnShardHolders(OsdSession session, ShardHolders holders)
    {
        if (_operations.TryGetValue(holders.Sequence, out PendingOperation? read) && read.SentOn == session)
        {
            read.Lane!.Shards?.Learn(holders.Osds, Loop.Now);
        }
    }

    private OsdSession ChooseSession(PendingOperation operation, OsdSession primary)
    {
        ref (int Writes, int DirectReads) slot = ref _underWay[operation.Hash % Slots];
        if (operation.Operation!.IsWrite)
        {
            if (!operation.IsCounted)
            {
                slot.Writes++;
                (operation.FirstSentAt, operation.FirstSentBy, operation.IsCounted) = (Loop.Now, _map!.Epoch, true);
            }

            if (slot.DirectReads > 0)
            {
                RecallReadsBefore(operation, primary);
            }
        }
        else if (operation.Attempt > 0)
        {
            Uncount(operation);
        }
        else if (slot.Writes == 0 && FindMember(operation) is { CanSend: true } member && member != primary)
        {
            slot.DirectReads++;
            operation.IsCounted = true;
            operation.SentDirectlyAt = Loop.Now;
            if (_directTimer is null && HasTimeLimit(operation))
            {
                ArmDirectTimer(_directTimeout.Value);
            }

            return member;
        }

        return primary;
    }

    private OsdSession? FindMember(PendingOperation read)
    {
        if (
            read.Operation!.ReadLength == 0
            || !read.IsRouted
            || read.Context.Watch is not null
            || read.Context.ReadSnapshot is not (null or ObjectId.NoSnapshot)
        )
        {
            return null;
        }

        OsdId member =
            read.Lane!.Shards is not { } hint ? read.Lane.NearCopy(Loop.Now)
            : SingleShardReads.TryFindShard(hint.Layout, read.Operation.EncodedSteps, out int shard)
                ? hint.HolderOf(shard)
            : OsdId.None;
        return SessionFor(member) is { } session && session.Backoff.Allows(Loop.Now) ? session : null;
    }

    // The other site may be further away than any limit.
    private bool HasTimeLimit(PendingOperation read) => read.Lane!.Shards is not null || _map!.Stretch is null;

    private OperationFlags DirectFlagsOf(PendingOperation operation) =>
        (operation.IsDirect, operation.Lane!.Shards) switch
        {
            (true, null) when _map!.Level < FormatLevel.LocalReads => OperationFlags.Direct,
            (true, _) => OperationFlags.Direct | OperationFlags.Committed,
            (false, { IsWanted: true }) when operation.Operation!.ReadLength > 0 => OperationFlags.WantsShardHolders,
            _ => OperationFlags.None,
        };

    private void LearnFromAnswer(PendingOperation operation, in OperationReply reply)
    {
        if (operation.IsDirect)
        {
            _directTimeout.Add(Loop.Now - operation.SentDirectlyAt);
            operation.SentOn!.Backoff.OnAnsweredInTime();
        }
        else if (operation.Operation!.IsWrite && reply.Result == ResultCode.Ok && reply.MapEpoch <= _map!.Epoch)
        {
            // By a newer map the PG may have been split, and the version would then be one of another PG's log.
            operation.Lane!.OnAcknowledged(reply.Version);
        }
    }

    private void OnDirectReadRefused(PendingOperation read)
    {
        read.Lane!.OnRefused(Loop.Now, _map!.Stretch is not null);
        MarkUnsent(read);
        SendPlaced(read);
    }

    private void RecallReadsBefore(PendingOperation write, OsdSession primary)
    {
        for (PendingOperation read = _issued.First!; read != write; read = read.Next!)
        {
            if (read is { IsDirect: true, SentOn: not null } && read.Hash == write.Hash && read.Lane == write.Lane)
            {
                MarkUnsent(read);
                Uncount(read);
                Send(read, primary);
            }
        }
    }

    private void ArmDirectTimer(TimeSpan delay) =>
        _directTimer = Loop.Schedule(delay, static client => ((ObjectClient)client!).RecallLateReads(), this);

    // The primary has a copy, or can decode around a shard that is slow or silent.
    private void RecallLateReads()
    {
        _directTimer = null;
        (TimeSpan now, TimeSpan timeout) = (Loop.Now, _directTimeout.Value);
        TimeSpan? next = null;
        bool anyLate = false;
        for (PendingOperation? read = _issued.First; read is { Admitted: true }; read = read.Next)
        {
            if (read is not { IsDirect: true, SentOn: { } holder } || !HasTimeLimit(read))
            {
                continue;
            }

            TimeSpan left = read.SentDirectlyAt + timeout - now;
            if (left > TimeSpan.Zero)
            {
                next = next < left ? next : left;
                continue;
            }

            holder.Backoff.OnTimeout(now);
            MarkUnsent(read);
            anyLate = true;
        }

        if (next is { } delay)
        {
            ArmDirectTimer(delay);
        }

        if (anyLate)
        {
            _directTimeout.Add(timeout); // or it could never grow where all reads take longer
            ArmWatchdog();
            SendWaiting();
        }
    }

    private void Uncount(PendingOperation operation)
    {
        if (operation.IsCounted)
        {
            ref (int Writes, int DirectReads) slot = ref _underWay[operation.Hash % Slots];
            (operation.IsDirect ? ref slot.DirectReads : ref slot.Writes)--;
            operation.IsCounted = false;
        }
    }
}
