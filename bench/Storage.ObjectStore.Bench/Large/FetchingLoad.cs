using Storage.Cluster;
using Storage.ObjectStore.Disk;

namespace Storage.ObjectStore.Bench;

/// <summary>A load whose operations first wait for their metadata, each on its own, as those of an OSD do.</summary>
internal abstract class FetchingLoad : Load
{
    private readonly Operation[] _operations;

    protected FetchingLoad(DiskObjectStore store, int depth)
        : base(store, depth) => _operations = [.. Enumerable.Range(0, depth).Select(slot => new Operation(this, slot))];

    /// <summary>The transaction of a slot, empty.</summary>
    protected Transaction TransactionOf(int slot) => _operations[slot].Transaction;

    /// <summary>Submits the slot's transaction once its metadata is in memory.</summary>
    protected void Submit(int slot) => _operations[slot].Try();

    /// <summary>Reads a block once its metadata is in memory.</summary>
    protected void Read(int slot, CollectionId collection, ObjectId id, long offset)
    {
        _operations[slot].Block = (collection, id, offset);
        _operations[slot].Try();
    }

    private sealed class Operation
    {
        private readonly FetchingLoad _load;
        private readonly int _slot;
        private readonly FetchRounds _fetches;

        public Operation(FetchingLoad load, int slot) => (_load, _slot, _fetches) = (load, slot, new FetchRounds(Try));

        public Transaction Transaction { get; } = new();

        /// <summary>What is read if the transaction is empty.</summary>
        public (CollectionId Collection, ObjectId Id, long Offset) Block { get; set; }

        public void Try()
        {
            if (!_fetches.TryPass(this, static (operation, wait) => operation.Fetch(wait)))
            {
                return;
            }

            if (Transaction.Count == 0)
            {
                _load.Store.Read(Block.Collection, Block.Id, Block.Offset, 4096, _load, (ulong)_slot);
                return;
            }

            _load.Store.Submit(Transaction, _load, (ulong)_slot);
            Transaction.Clear();
        }

        private void Fetch(FetchWait wait)
        {
            IMetadataFetcher fetcher = _load.Store.Fetcher;
            if (Transaction.Count == 0)
            {
                fetcher.FetchObject(Block.Collection, Block.Id, Block.Offset, 4096, DataUse.Read, wait);
            }

            fetcher.FetchSteps(Transaction.Steps, wait);
        }
    }
}
