using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;

namespace Storage.Simulation.Checking;

/// <summary>What one disk is known to have made durable of each PG's log, through all lives of its OSD.</summary>
internal sealed class DurableGroups
{
    private readonly Dictionary<CollectionId, DurableGroup> _groups = [];

    /// <summary>The newest log entry and the newest started interval that were ever durable here.</summary>
    public DurableGroup Of(PgId group) => _groups.GetValueOrDefault(new CollectionId(group));

    /// <summary>Reads what a disk holds; nothing may be under way.</summary>
    public void Load(IObjectStore store)
    {
        foreach (CollectionId collection in store.ListCollections())
        {
            if (StoredGroups.ReadInfo(store, collection) is { } info)
            {
                Add(collection, OfInfo(info));
                var records = new List<ReadOnlyMemory<byte>>();
                store.ReadLog(collection, records);
                foreach (ReadOnlyMemory<byte> record in records)
                {
                    Add(collection, OfRecord(record));
                }
            }
        }
    }

    /// <summary>What a transaction will make durable, or null.</summary>
    public static List<(CollectionId Collection, DurableGroup Group)>? Find(Transaction transaction)
    {
        List<(CollectionId, DurableGroup)>? found = null;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (StoredGroups.InfoSetBy(step) is { } info)
            {
                (found ??= []).Add((step.Collection, OfInfo(info)));
            }
            else if (step.Code == TransactionCode.AppendLog)
            {
                (found ??= []).Add((step.Collection, OfRecord(step.Value)));
            }
        }

        return found;
    }

    /// <summary>It is durable.</summary>
    public void Add(CollectionId collection, DurableGroup group)
    {
        DurableGroup known = _groups.GetValueOrDefault(collection);
        _groups[collection] = new DurableGroup(
            group.LastUpdate > known.LastUpdate ? group.LastUpdate : known.LastUpdate,
            group.LastEpochStarted > known.LastEpochStarted ? group.LastEpochStarted : known.LastEpochStarted,
            group.IsInfo ? group.IsComplete : known.IsComplete,
            group.IsInfo ? group.Cursor : known.Cursor
        );
    }

    private static DurableGroup OfRecord(ReadOnlyMemory<byte> record) =>
        new(StoredGroups.NewestIn(record.Span), Epoch.None, false, null);

    private static DurableGroup OfInfo(CopyInfo info) =>
        new(info.LastUpdate, info.LastEpochStarted, info.IsComplete, info.BackfillCursor) { IsInfo = true };
}

/// <summary>What is durable of one PG on one disk.</summary>
/// <param name="LastUpdate">The newest log entry that ever was.</param>
/// <param name="LastEpochStarted">The newest interval that ever was started.</param>
/// <param name="IsComplete">The copy is not being filled, as it stands now.</param>
/// <param name="Cursor">How far it is filled, as it stands now.</param>
internal readonly record struct DurableGroup(
    PgVersion LastUpdate,
    Epoch LastEpochStarted,
    bool IsComplete,
    ObjectId? Cursor
)
{
    /// <summary>It says how far the copy is filled; log records do not.</summary>
    public bool IsInfo { get; init; }
}
