using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>Carries out transactions in memory, new ones and replayed ones alike, and charges each step for the space
/// it takes. Loop only.</summary>
internal sealed class StepRunner(
    OnodeCache objects,
    ObjectSteps whole,
    DataSteps data,
    CloneSteps clones,
    OmapWriter omaps,
    CollectionSteps collections,
    CollectionLogs logs,
    BlockMaps maps,
    CompressedBlocks compressed,
    SpaceLedger ledger
)
{
    /// <summary>Carries out the steps of one transaction.</summary>
    public void Run(ReadOnlySpan<TransactionStep> steps, ref ApplyCursor cursor)
    {
        foreach (ref readonly TransactionStep step in steps)
        {
            if (step.Object is null)
            {
                RunOnCollection(in step); // charges each object itself
                continue;
            }

            DiskCollection collection = objects.FindCollection(step.Collection)!;
            Onode onode = whole.Load(collection, step.Object);
            if (step.Code == TransactionCode.SetAttribute)
            {
                whole.Create(onode);
                whole.SetAttribute(onode, step.Name!, step.Value.Span); // takes no space
                continue;
            }

            (long Units, long Saved) before = ledger.Measure();
            RunOnObject(collection, onode, in step, ref cursor);
            Charge(collection, in step, before);
        }

        compressed.DissolveThinned();
    }

    private void Charge(DiskCollection collection, in TransactionStep step, (long Units, long Saved) before)
    {
        if (step.Code != TransactionCode.Move)
        {
            ledger.Charge(collection, (step.Destination ?? step.Object!).Hash, before);
            return;
        }

        DiskCollection destination = objects.FindCollection(step.DestinationCollection)!;
        ledger.Charge(destination, step.Destination!.Hash, before); // what was there is gone
        if (collection != destination || step.Object!.Hash != step.Destination.Hash)
        {
            whole.MoveSpace(collection, step.Object!.Hash, objects.Load(destination, step.Destination));
        }
    }

    private void RunOnCollection(in TransactionStep step)
    {
        switch (step.Code)
        {
            case TransactionCode.CreateCollection:
                collections.Create(step.Collection);
                break;
            case TransactionCode.RemoveCollection:
                collections.Remove(step.Collection);
                break;
            case TransactionCode.SplitCollection:
                collections.Split(in step);
                break;
            case TransactionCode.AppendLog:
                logs.Append(objects.FindCollection(step.Collection)!, step.Value.Span);
                break;
            case TransactionCode.TrimLog:
                logs.Trim(objects.FindCollection(step.Collection)!, step.Offset);
                break;
            default:
                Invariant.Fail($"transaction step {step.Code} names no object");
                break;
        }
    }

    private void RunOnObject(DiskCollection collection, Onode onode, in TransactionStep step, ref ApplyCursor cursor)
    {
        switch (step.Code)
        {
            case TransactionCode.Touch:
                whole.Create(onode);
                break;
            case TransactionCode.Write:
                whole.Create(onode);
                data.Write(onode, in step, ref cursor);
                break;
            case TransactionCode.Zero:
                whole.Create(onode);
                data.Zero(onode, step.Offset, StoreLimits.LengthToZero(step.Offset, step.Length, onode.Size));
                data.Lengthen(onode, step.Offset, step.Length);
                break;
            case TransactionCode.Truncate:
                whole.Create(onode);
                data.Truncate(onode, step.Offset);
                break;
            case TransactionCode.Remove:
                if (onode.Exists)
                {
                    maps.Bury(onode);
                }

                break;
            case TransactionCode.Clone:
                if (step.Object != step.Destination)
                {
                    Onode clone = whole.Load(collection, step.Destination!);
                    clones.Clone(onode, clone);
                    collection.HasUnsharedClones |= clone.OverlayBlocks > 0;
                }

                break;
            case TransactionCode.CloneRange:
                Onode target = whole.Load(collection, step.Destination!);
                clones.CloneRange(onode, target, step.Offset, step.Length, step.DestinationOffset);
                collection.HasUnsharedClones |= onode.OverlayBlocks > 0;
                break;
            case TransactionCode.Move:
                if (step.Collection != step.DestinationCollection || step.Object != step.Destination)
                {
                    DiskCollection destination = objects.FindCollection(step.DestinationCollection)!;
                    whole.Move(onode, whole.Load(destination, step.Destination!));
                }

                break;
            case TransactionCode.RemoveAttribute:
                whole.RemoveAttribute(onode, step.Name!);
                break;
            case TransactionCode.SetOmap:
                whole.Create(onode);
                omaps.Set(onode, step.Key, step.Value);
                break;
            case TransactionCode.RemoveOmap:
                if (onode.Exists)
                {
                    omaps.Remove(onode, step.Key);
                }

                break;
            case TransactionCode.RemoveOmapRange:
                if (onode.Exists)
                {
                    omaps.RemoveRange(onode, step.Key, step.Value);
                }

                break;
            case TransactionCode.ClearOmap:
                if (onode.Exists)
                {
                    omaps.Clear(onode);
                }

                break;
            default:
                Invariant.Fail($"transaction step {step.Code} has no meaning");
                break;
        }
    }
}
