using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What one client operation may ask. Whatever a primary accepts it must be able to journal, to send to the replicas,
/// to answer, and later to copy to another OSD, and each of these is one message or record of bounded size. An
/// operation beyond a limit is answered with <see cref="ResultCode.TooLarge"/> and changes nothing.
/// </summary>
internal static class OperationLimits
{
    /// <summary>Bytes of a write's keys, values and steps. The rest of the replicas' message is for the log entry and
    /// the object's snapshots.</summary>
    public const int MostChanged = FrameHeader.LongestBody - (512 << 10);

    /// <summary>Bytes of the steps that one shard of an erasure-coded write adds to that message.</summary>
    public const int MostShardStepBytes = 256 << 10;

    /// <summary>Bytes of all of an object's attributes, which recovery sends in one message.</summary>
    public const int MostAttributeBytes = 3 << 20;

    /// <summary>Attributes of one object; a store searches them one by one.</summary>
    public const int MostAttributes = 8192;

    /// <summary>Bytes of an answer, beside its data.</summary>
    public const int LongestAnswer = FrameHeader.LongestBody - 1024;

    /// <summary>Bytes of the answer of a write that also reads, up to which the log keeps it for retries. A gateway's
    /// sign of life reads up to 21 KiB.</summary>
    public const int LongestKeptAnswer = 32 << 10;

    /// <summary>Steps of a write that also reads: the log keeps 12 bytes for each, even without the values.</summary>
    public const int MostStepsWithValues = 8192;

    /// <summary>What the steps of one read may cost, by <see cref="ListingCostOf"/>.</summary>
    public const int MostListingCost = 1024;

    /// <summary>Earlier steps and bits of maps that a write's steps may look at in all: some tenths of a second, in
    /// which the OSD serves nobody else.</summary>
    public const long MostLookedAt = 16 << 20;

    // Beside its keys and values a step is encoded with its code, PG, object and range.
    private const int StepOverhead = 56;

    // A store journals a shorter write whole, and of a longer one the two ends.
    private const int LongestJournaledWrite = (64 << 10) + (2 * StoreLimits.BlockSize);

    /// <summary>Objects that one page of a listing looks at: about a millisecond of the loop.</summary>
    /// <param name="readsAttributes">The listing reads more of each object than its name.</param>
    public static int MostListedObjects(bool readsAttributes) => readsAttributes ? 256 : 1024;

    /// <summary>A listing of keys looks at little more than it returns. The other listings may look at thousands of
    /// entries and return none.</summary>
    public static int ListingCostOf(OperationCode code) =>
        code switch
        {
            OperationCode.ListOmap or OperationCode.ListExtents => 1,
            OperationCode.ListObjects or OperationCode.ListStored or OperationCode.ListChanges => 16,
            _ => 0,
        };

    /// <summary>What the log keeps in place of an answer beyond <see cref="LongestKeptAnswer"/>. A late retry learns
    /// that the write was done, and from each step's result that its values are no longer known.</summary>
    public static byte[] AnswerNotKept(int steps)
    {
        var answer = new WireWriter();
        for (int i = 0; i < steps; i++)
        {
            OperationReply.EncodeStep(answer, ResultCode.TooLarge, 0, default);
        }

        return answer.ToArray();
    }

    /// <summary>The most that a step takes in a message, without its data.</summary>
    public static int SizeOf(in TransactionStep step) =>
        StepOverhead
        + (step.Object is { } id ? Encoding.UTF8.GetByteCount(id.Name) : 0)
        + (step.Name is { } name ? Encoding.UTF8.GetByteCount(name) : 0)
        + step.Key.Length
        + step.Value.Length;

    /// <summary>The most of a step's data that goes through a store's journal.</summary>
    public static long JournaledBytesOf(in TransactionStep step) =>
        step.Code != TransactionCode.Write ? 0
        : step.Length < LongestJournaledWrite ? step.Length
        : 2 * StoreLimits.BlockSize;

    /// <summary>Whether an object's attributes are within the limits after a transaction, or it does not add to
    /// them.</summary>
    /// <param name="store">The primary's.</param>
    /// <param name="collection">The PG's.</param>
    /// <param name="id">The object, or the clone that the transaction rolls it back to.</param>
    /// <param name="transaction">A client's changes.</param>
    public static bool AttributesFit(IObjectStore store, CollectionId collection, ObjectId id, Transaction transaction)
    {
        long added = 0;
        int count = 0;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code == TransactionCode.SetAttribute)
            {
                bool isKnown = store.TryGetAttribute(collection, id, step.Name!, out ReadOnlyMemory<byte> known);
                added += isKnown ? Math.Max(0, step.Value.Length - known.Length) : SizeOf(step.Name!, step.Value);
                count += isKnown ? 0 : 1;
            }
        }

        if (added == 0)
        {
            return true;
        }

        foreach ((string name, ReadOnlyMemory<byte> value) in store.GetAttributes(collection, id))
        {
            added += SizeOf(name, value);
            count++;
        }

        // These sums count an attribute once for each step that sets it, and leave removals out.
        return (added <= MostAttributeBytes && count <= MostAttributes)
            || FitExactly(store, collection, id, transaction);
    }

    private static int SizeOf(string name, ReadOnlyMemory<byte> value) =>
        (2 * sizeof(int)) + Encoding.UTF8.GetByteCount(name) + value.Length;

    private static bool FitExactly(IObjectStore store, CollectionId collection, ObjectId id, Transaction transaction)
    {
        var sizes = store.GetAttributes(collection, id).ToDictionary(one => one.Key, one => SizeOf(one.Key, one.Value));
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            switch (step.Code)
            {
                case TransactionCode.SetAttribute:
                    sizes[step.Name!] = SizeOf(step.Name!, step.Value);
                    break;
                case TransactionCode.RemoveAttribute:
                    sizes.Remove(step.Name!);
                    break;
                case TransactionCode.Remove:
                    sizes = [];
                    break;
                default:
                    break;
            }
        }

        return sizes.Count <= MostAttributes && sizes.Values.Sum(size => (long)size) <= MostAttributeBytes;
    }
}
