namespace Storage.Osd;

/// <summary>The duties that only a copy of an erasure-coded PG has.</summary>
internal sealed class ErasureParts
{
    public ErasureParts(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        StoreReads reads,
        IShardEvents events
    )
    {
        Server = new ShardServer(host, state, store, reads);
        Reader = new ShardReader(host, state, store, faults, reads, Server, events);
        Cache = new StripeCache(host, store, Reader);
        Writes = new ShardWrites(host, state, Reader, Cache);
        Undo = new UndoLog(host, state, store);
    }

    public ShardServer Server { get; }

    public ShardReader Reader { get; }

    public StripeCache Cache { get; }

    public ShardWrites Writes { get; }

    public UndoLog Undo { get; }

    public void Tick()
    {
        Reader.Tick();
        Cache.Tick();
        Undo.Tick();
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        Reader.Abandon();
        Cache.Abandon();
        Undo.NoteCommitted(); // the next primary must not go back behind it
    }
}
