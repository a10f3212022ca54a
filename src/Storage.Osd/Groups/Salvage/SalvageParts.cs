namespace Storage.Osd;

/// <summary>The duties that save what is left of unfound objects.</summary>
internal sealed class SalvageParts
{
    public SalvageParts(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        StoreReads diskReads,
        SnapshotClones snapshots,
        ScrubFindings findings,
        RecoveryOperations recoveries,
        WriteGate gate,
        IEntryWriter entries,
        IRecoveryEvents events
    )
    {
        Server = new SalvageServer(host, state, store, diskReads);
        Collector = new RowCollector(host, state, faults, Server);
        var writer = new SalvageWriter(host, state, store, faults, recoveries, gate, entries);
        Salvager = new Salvager(
            host,
            state,
            Collector,
            writer,
            recoveries.Mender.Copies,
            recoveries.Rules,
            snapshots,
            findings,
            events
        );
        Reads = new SalvageReads(host, state, Salvager, Collector, snapshots);
        Report = new LossReport(host, state, store.Losses, Salvager);
    }

    public SalvageServer Server { get; }

    public RowCollector Collector { get; }

    public Salvager Salvager { get; }

    public SalvageReads Reads { get; }

    public LossReport Report { get; }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        Salvager.ForgetAll();
        Collector.Abandon();
    }
}
