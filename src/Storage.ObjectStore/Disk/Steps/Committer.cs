using Storage.Invariants;
using Storage.ObjectStore.Transactions;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>The way of a new transaction: checked, planned, handed to the journal, and applied to memory at once. Loop
/// only.</summary>
internal sealed class Committer(
    TransactionCheck check,
    SpaceLimit limit,
    WritePlanner planner,
    Journal journal,
    StepRunner steps,
    StoreHealth health
)
{
    /// <inheritdoc cref="IObjectStore.Submit"/>
    public void Submit(Transaction transaction, IStoreCompletion? completion, ulong token)
    {
        Invariant.Holds(!health.IsClosed);
        if (health.Failure is not null)
        {
            return; // fatal: nothing completes any more
        }

        check.Validate(transaction);
        if (transaction.DataLength > 0)
        {
            limit.Require(transaction);
        }

        int dataLength = planner.Prepare(transaction);
        JournalRecord record = journal.Add(planner.Steps, dataLength, completion, token);
        if (dataLength > 0)
        {
            planner.CopyInlineData(transaction, record.Batch.Span[record.DataAt..]);
        }

        var cursor = new ApplyCursor(record.Batch, record.DataAt, planner.Plan);
        try
        {
            steps.Run(transaction.Steps, ref cursor);
        }
        catch (Exception error) when (error is MalformedDataException or IOException)
        {
            // The transaction is half applied, and must neither be journaled nor reach a checkpoint.
            health.Fail(error);
            return;
        }

        if (dataLength < transaction.DataLength || planner.Plan.IsStaged)
        {
            planner.StartWrites(transaction, in record);
        }

        journal.SchedulePump();
        limit.Reclaim();
    }
}
