using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.Wire;

namespace Storage.S3.Buckets;

/// <summary>An entry of an index shard. Its bytes are the cursor's that it comes from.</summary>
/// <param name="Kind">What its key begins with: <c>o</c>, <c>v</c> or <c>u</c>.</param>
/// <param name="Name">The key without the kind.</param>
/// <param name="Value">Its value.</param>
internal readonly record struct IndexEntry(char Kind, ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value);

/// <summary>Goes through a shard's entries of some kinds, in the order of their names.</summary>
/// <param name="shards">Reads it.</param>
/// <param name="bucket">The bucket.</param>
/// <param name="generation">Which of its ranges.</param>
/// <param name="shard">Which shard of that range.</param>
/// <param name="kinds">The kinds wanted, with their colon. Those of one page are from the same moment.</param>
/// <param name="prefix">What names begin with.</param>
/// <param name="pageSize">The most entries of a kind to read at once.</param>
internal sealed class ShardCursor(
    BucketShards shards,
    BucketRecord bucket,
    int generation,
    int shard,
    string[] kinds,
    byte[] prefix,
    int pageSize
)
{
    // Who passes over much may do so again: what comes behind is read in growing pages.
    private const int ShareAfterSkip = 64;
    private readonly List<IndexEntry> _entries = [];
    private int _index;
    private int _share = 1; // of the page size
    private bool _hasMore = true;

    /// <summary>Whether there is an entry. If not, the shard has no more.</summary>
    internal bool HasEntry => _index < _entries.Count;

    internal IndexEntry Entry => _entries[_index];

    /// <summary>Goes on to the next entry.</summary>
    /// <returns>False if that takes reading: <see cref="ReadOnAsync"/>.</returns>
    internal bool TryAdvance()
    {
        _index++;
        return HasEntry || !_hasMore;
    }

    /// <summary>Goes on to the first entry that does not come before a name.</summary>
    /// <returns>False if that takes reading: <see cref="SkipAsync"/>.</returns>
    internal bool TrySeek(ReadOnlySpan<byte> from)
    {
        while (HasEntry && Entry.Name.Span.SequenceCompareTo(from) < 0)
        {
            _index++;
        }

        return HasEntry || !_hasMore;
    }

    /// <summary>Reads what follows the last entry.</summary>
    internal Task ReadOnAsync(CancellationToken cancellation)
    {
        _share = Math.Max(1, _share / 4);
        return ReadAsync([.. PositionOf(_entries[^1]), 0], cancellation);
    }

    /// <summary>Reads what does not come before a name, behind entries that were not wanted.</summary>
    internal Task SkipAsync(byte[] from, CancellationToken cancellation)
    {
        _share = ShareAfterSkip;
        return ReadAsync(from, cancellation);
    }

    /// <summary>Reads the first entries that do not come before a name.</summary>
    internal async Task ReadAsync(byte[] from, CancellationToken cancellation)
    {
        _entries.Clear();
        _index = 0;

        // Removing the newest version of a key makes the next one the object, whose name comes before those of all
        // versions. So a list that goes on within a key looks at that key's object again.
        int end = kinds.Length > 1 ? Array.IndexOf(from, (byte)0) : -1;
        byte[] key = end < 0 ? from : from[..end];
        _hasMore = await shards.ReadAsync(
            bucket,
            ShardOf,
            (operation, _) =>
            {
                foreach (string kind in kinds)
                {
                    operation.Add(
                        OperationCode.ListOmap,
                        length: Math.Max(2, pageSize / _share),
                        key: KeyOf(kind, kind == IndexNames.Objects ? key : from),
                        value: KeyOf(kind, prefix)
                    );
                }
            },
            (result, _) => result.IsOk && Take(result),
            cancellation
        );
        if (kinds.Length > 1)
        {
            _entries.Sort((one, other) => one.Name.Span.SequenceCompareTo(other.Name.Span));
        }

        if (end >= 0 && HasEntry && PositionOf(Entry).SequenceCompareTo(from) < 0)
        {
            _index++;
        }
    }

    // In a list of versions an object counts as the version that it is.
    private ReadOnlySpan<byte> PositionOf(IndexEntry entry)
    {
        if (kinds.Length == 1 || entry.Kind != 'o')
        {
            return entry.Name.Span;
        }

        string place = VersionId.PlaceOf(Json.Read(entry.Value.Span, RecordContext.Default.ObjectEntry));
        return (byte[])[.. entry.Name.Span, 0, .. Encoding.UTF8.GetBytes(place)];
    }

    // A list cannot go on in another index.
    private string ShardOf() =>
        bucket.Layout.Has(generation)
            ? IndexLayout.ShardName(bucket.Id, generation, shard)
            : throw new StaleBucketException(bucket);

    // True if there are more. Where a page of one kind ends, entries of the others must wait for its next one.
    private bool Take(in OperationResult result)
    {
        bool hasMore = false;
        ReadOnlyMemory<byte> end = default;
        for (int i = 0; i < kinds.Length; i++)
        {
            if (TakeKind(kinds[i][0], result.InlineOf(i + 1).ToArray()))
            {
                ReadOnlyMemory<byte> last = _entries[^1].Name;
                end = !hasMore || last.Span.SequenceCompareTo(end.Span) < 0 ? last : end;
                hasMore = true;
            }
        }

        if (hasMore && kinds.Length > 1)
        {
            _entries.RemoveAll(entry => entry.Name.Span.SequenceCompareTo(end.Span) > 0);
        }

        return hasMore;
    }

    // The answer of a ListOmap step, as it came.
    private bool TakeKind(char kind, byte[] page)
    {
        var reader = new WireReader(page);
        bool hasMore = reader.ReadBoolean();
        for (int count = reader.ReadCount(8); count > 0; count--)
        {
            int length = reader.ReadBytes().Length;
            ReadOnlyMemory<byte> name = page.AsMemory(reader.Position - length, length)[2..];
            length = reader.ReadBytes().Length;
            _entries.Add(new IndexEntry(kind, name, page.AsMemory(reader.Position - length, length)));
        }

        return hasMore;
    }

    private static byte[] KeyOf(string kind, byte[] name) => [(byte)kind[0], (byte)kind[1], .. name];
}
