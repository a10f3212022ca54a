using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>What one place of a record held when it was read.</summary>
/// <param name="Version">The object's version number before anything else was read; 0 if it is missing.</param>
internal sealed record RecordContent(ulong Version)
{
    private const int PageSize = 1000;

    /// <summary>All its attributes.</summary>
    public Dictionary<string, byte[]> Attributes { get; private init; } = [];

    /// <summary>The kept entries that were asked for. A key has one character for each of its bytes.</summary>
    public SortedDictionary<string, byte[]> Entries { get; } = new(StringComparer.Ordinal);

    /// <summary>Its <see cref="SecondPlace.VouchedAttribute"/>; null if it has none.</summary>
    public byte[]? Voucher => Attributes.GetValueOrDefault(SecondPlace.VouchedAttribute);

    /// <summary>Reads the attributes, and the whole omap if that is wanted.</summary>
    /// <exception cref="ObjectOperationException">The cluster refuses.</exception>
    public static async ValueTask<RecordContent> ReadAsync(
        IObjectClient client,
        long pool,
        string name,
        bool withEntries,
        CancellationToken cancellation
    )
    {
        RecordContent? content = null;
        for (byte[]? from = []; from is not null; )
        {
            ObjectOperation read = new ObjectOperation().Add(OperationCode.Stat).Add(OperationCode.GetAttributes);
            if (withEntries)
            {
                read.Add(OperationCode.ListOmap, length: PageSize, key: from);
            }

            using OperationResult result = await client.ExecuteAsync(pool, name, read, cancellation);
            if (result.Result == ResultCode.NotFound)
            {
                return new RecordContent(0);
            }

            result.ThrowIfFailed($"read {name}");
            var page = new RecordContent(result.StatOf(0).Version.Number) { Attributes = result.AttributesOf(1) };
            if (content is not null && !page.Voucher.AsSpan().SequenceEqual(content.Voucher))
            {
                (content, from) = (null, []); // it was lost or restored between two pages
                continue;
            }

            content ??= page;
            OmapPage entries = withEntries ? result.OmapOf(2) : new OmapPage([], More: false);
            content.Add(entries.Entries);
            from = entries is { More: true, Entries.Count: > 0 } ? entries.NextKey() : null;
        }

        return content!;
    }

    /// <summary>Reads some entries and the voucher in one operation, and nothing that a tenant may not read.</summary>
    /// <returns>No entries if the place is not vouched for.</returns>
    /// <exception cref="ObjectOperationException">The cluster refuses.</exception>
    public static async ValueTask<RecordContent> ReadAsync(
        IObjectClient client,
        long pool,
        string name,
        IReadOnlyList<string> keys,
        CancellationToken cancellation
    )
    {
        var read = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, SecondPlace.VouchedAttribute);
        foreach (byte[] key in keys.Select(Encoding.Latin1.GetBytes))
        {
            read.Add(OperationCode.ListOmap, length: 1, key: key, value: key);
        }

        using OperationResult result = await client.ExecuteAsync(pool, name, read, cancellation);
        var content = new RecordContent(0);
        if (result.Result != ResultCode.NotFound)
        {
            result.ThrowIfFailed($"read {name}");
            content.Attributes[SecondPlace.VouchedAttribute] = result.InlineOf(0).ToArray();
            for (int i = 0; i < keys.Count; i++)
            {
                // A key that is missing leads to a longer one.
                content.Add(result.OmapOf(i + 1).Entries.Where(entry => entry.Key.Length == keys[i].Length));
            }
        }

        return content;
    }

    /// <summary>The keys whose values are not the same in another content, in order.</summary>
    public List<string> KeysThatDifferFrom(RecordContent other) => Differences(Entries, other.Entries);

    /// <summary>The kept attributes that are not the same in another content, in order.</summary>
    public List<string> AttributesThatDifferFrom(RecordContent other) =>
        Differences(Attributes, other.Attributes).FindAll(RecordChange.KeepsAttribute);

    private static List<string> Differences(IDictionary<string, byte[]> one, IDictionary<string, byte[]> other) =>
        [
            .. one
                .Keys.Union(other.Keys)
                .Where(key =>
                    !one.TryGetValue(key, out byte[]? value)
                    || !other.TryGetValue(key, out byte[]? second)
                    || !value.AsSpan().SequenceEqual(second)
                )
                .Order(StringComparer.Ordinal),
        ];

    private void Add(IEnumerable<KeyValuePair<byte[], byte[]>> entries)
    {
        foreach ((byte[] bytes, byte[] value) in entries)
        {
            if (Encoding.Latin1.GetString(bytes) is var key && RecordChange.KeepsKey(key))
            {
                Entries[key] = value;
            }
        }
    }
}
