using System.Buffers.Binary;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Users;
using Storage.Wire;

namespace Storage.S3.Buckets;

/// <summary>
/// The counters of an index shard: how many objects, versions and delete markers it has, and their bytes (i64 each).
/// The operation that changes an entry also adds the difference to them. It expects each entry that it writes to be as
/// it was, so the difference is right whenever the operation is carried out, also for a second time.
/// <code>
/// t:          the counters; missing while they are zero
/// a:ID=       what has been added to them since the count ID began (BucketRecount)
/// a:ID:NAME   the part of that which belongs to the entry NAME
/// a:ID!       the correction that the count has added
/// </code>
/// </summary>
internal static class ShardCounters
{
    private const int Length = 2 * sizeof(long);

    /// <summary>The key of the counters, in a shard and in the object of a multipart upload.</summary>
    internal static ReadOnlySpan<byte> Total => "t:"u8;

    /// <summary>The kinds of entries that are counted.</summary>
    internal static string[] Kinds { get; } = [IndexNames.Objects, IndexNames.AllVersions];

    internal static byte[] AddedSince(string countId) => Encoding.UTF8.GetBytes($"{IndexNames.CountNotes}{countId}=");

    internal static byte[] NotesOf(string countId) => Encoding.UTF8.GetBytes($"{IndexNames.CountNotes}{countId}:");

    internal static byte[] CorrectionOf(string countId) => Encoding.UTF8.GetBytes($"{IndexNames.CountNotes}{countId}!");

    /// <summary>Makes a change expect each counted entry that it writes, if its bucket keeps counters.</summary>
    /// <returns>By how much it changes each of them.</returns>
    internal static List<(byte[] Name, QuotaAmount Amount)> Guard(KeyChange change)
    {
        var differences = new List<(byte[], QuotaAmount)>();
        foreach ((byte[] name, ReadOnlyMemory<byte>? value) in change.Writes)
        {
            if (!change.Settings.KeepsCounters || !IsCounted(name))
            {
                continue;
            }

            byte[]? before = change.Expected.Find(one => one.Name.AsSpan().SequenceEqual(name)).Value;
            if (before is null)
            {
                change.Expect(name, before = []);
            }

            differences.Add((name, AmountOf(name, value.GetValueOrDefault().Span) - AmountOf(name, before)));
        }

        return differences;
    }

    /// <summary>Adds the steps for what <see cref="Guard"/> has returned.</summary>
    internal static void AddSteps(
        ObjectOperation operation,
        List<(byte[] Name, QuotaAmount Amount)> differences,
        string? countId
    )
    {
        QuotaAmount sum = default;
        foreach ((byte[] name, QuotaAmount amount) in differences)
        {
            sum += amount;
            if (countId is not null)
            {
                Add(operation, [.. NotesOf(countId), .. name], amount);
            }
        }

        Add(operation, Total, sum);
        if (countId is not null)
        {
            Add(operation, AddedSince(countId), sum);
        }
    }

    /// <summary>Adds a step that adds to a counter, unless the amount is zero.</summary>
    internal static ObjectOperation Add(ObjectOperation operation, ReadOnlySpan<byte> key, QuotaAmount amount) =>
        amount == default ? operation : operation.Add(OperationCode.AddToOmap, key: key, value: Encode(amount));

    /// <summary>Adds a step that reads a counter, and does not end the operation if that is missing.</summary>
    internal static ObjectOperation AddRead(ObjectOperation operation, ReadOnlySpan<byte> key) =>
        operation.Add(OperationCode.ListOmap, length: 1, value: key);

    /// <summary>The answer of <see cref="AddRead"/>; null if the counter is missing.</summary>
    internal static QuotaAmount? Take(OperationResult result, int step) =>
        result.IsOk && result.OmapOf(step).Entries is [var (_, value), ..] ? Decode(value) : null;

    /// <summary>What an entry of a shard counts for; nothing if it is empty or of another kind.</summary>
    internal static QuotaAmount AmountOf(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        try
        {
            return value.IsEmpty || !IsCounted(name) ? default : new QuotaAmount(1, ObjectFacts.Read(value).Size);
        }
        catch (MalformedDataException)
        {
            // Requests for its key report the damage. It must not keep a whole bucket from being counted or resharded.
            return new QuotaAmount(1, 0);
        }
    }

    internal static byte[] Encode(QuotaAmount amount)
    {
        var bytes = new byte[Length];
        BinaryPrimitives.WriteInt64LittleEndian(bytes, amount.Objects);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(sizeof(long)), amount.Bytes);
        return bytes;
    }

    /// <exception cref="MalformedDataException">It has another length.</exception>
    internal static QuotaAmount Decode(ReadOnlySpan<byte> value) =>
        value.Length == Length
            ? new QuotaAmount(
                BinaryPrimitives.ReadInt64LittleEndian(value),
                BinaryPrimitives.ReadInt64LittleEndian(value[sizeof(long)..])
            )
            : throw new MalformedDataException($"the counters of an index have {value.Length} bytes, not {Length}");

    private static bool IsCounted(ReadOnlySpan<byte> name) => name is [(byte)'o' or (byte)'v', ..];
}
