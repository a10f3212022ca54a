using Storage.Cluster;
using Storage.Coding;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Finds blocks that several versions of one object store at the same offset with the same bytes, but in different
/// places. It takes one MiB of all versions at a time, oldest first. Stored checksums name the candidates, so plain
/// data without duplicates is not read. Only blocks whose bytes were compared count as equal.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which versions can be trusted.</param>
/// <param name="versions">The object's, oldest first.</param>
internal sealed class DuplicateSearch(
    IGroupEnvironment host,
    GroupState state,
    ObjectFaults faults,
    List<ObjectId> versions
)
{
    private const int Block = StoreLimits.BlockSize;
    private const int WindowBlocks = 256;
    private const int VersionsPerStep = 32;

    private readonly BlockPlace[] _places = new BlockPlace[WindowBlocks];

    // For each content of a block of the window: the oldest version that has it, and where.
    private readonly Dictionary<Content, (ObjectId Id, long Address)> _originals = [];

    // By address, of the window's compressed blocks.
    private readonly Dictionary<long, uint> _checksums = [];
    private readonly List<Content> _candidates = [];
    private long _firstBlock;
    private long _longest;
    private int _index;
    private bool _hasReadCompressed;

    private readonly record struct Content(long Block, long Length, uint Checksum);

    public bool IsOver { get; private set; } = versions.Count < 2;

    /// <summary>False if a block was left out, because it was in the journal, unreadable or being changed.</summary>
    public bool IsComplete { get; private set; } = true;

    /// <summary>The blocks to be read for <see cref="Compare"/>; if none, <see cref="Advance"/> is next.</summary>
    public List<(ObjectId Id, long Block)> Wanted { get; } = [];

    private ObjectId Current => versions[_index];

    /// <summary>Fetches the metadata for the next step.</summary>
    public void Fetch(FetchWait wait)
    {
        IEnumerable<ObjectId> used =
            Wanted.Count > 0
                ? Wanted.Select(block => block.Id).Distinct()
                : versions.Skip(_index).Take(VersionsPerStep);
        foreach (ObjectId id in used)
        {
            DataUse use =
                Wanted.Count == 0 ? DataUse.Read
                : id == Current ? DataUse.Change
                : DataUse.Share;
            host.Store.Fetcher.FetchObject(state.Collection, id, _firstBlock * Block, WindowBlocks * Block, use, wait);
        }
    }

    /// <summary>Goes through the window of some versions, until blocks have to be read.</summary>
    public void Advance()
    {
        for (int left = Math.Min(VersionsPerStep, versions.Count - _index); left > 0; left--)
        {
            if (faults.BaseVersionOf(Current) != PgVersion.Zero)
            {
                FindCandidates();
            }

            if (Wanted.Count > 0)
            {
                return;
            }

            MoveNext();
        }
    }

    /// <summary>Takes the wanted blocks.</summary>
    /// <returns>The ranges that a version can take from an older one. They hold only until the store changes.</returns>
    public List<(ObjectId Original, ObjectId Duplicate, DataExtent Extent)> Compare(BlockReads read)
    {
        var equal = new List<(ObjectId Original, ObjectId Duplicate, DataExtent Extent)>();
        if (_candidates.Count == 0)
        {
            NoteChecksums(read);
            return equal;
        }

        foreach (Content content in _candidates)
        {
            ObjectId original = _originals[content].Id;
            if (!read.TryGet(Current, content.Block, out BufferSegment own))
            {
                IsComplete = false;
            }
            else if (!read.TryGet(original, content.Block, out BufferSegment older))
            {
                IsComplete = false;
                _originals[content] = (Current, _places[content.Block - _firstBlock].Address);
            }
            else if (own.Span.SequenceEqual(older.Span))
            {
                var extent = new DataExtent(content.Block * Block, own.Length);
                if (
                    equal is [.., var (from, _, last)]
                    && from == original
                    && last.Offset + last.Length == extent.Offset
                )
                {
                    equal[^1] = (from, Current, last with { Length = last.Length + extent.Length });
                }
                else
                {
                    equal.Add((original, Current, extent));
                }
            }
        }

        // The store unpacks what is left of a compressed run, and those blocks pass through its journal.
        IsComplete &= equal.Count == 0 || _checksums.Count == 0;
        MoveNext();
        return equal;
    }

    private void FindCandidates()
    {
        host.Store.TryStat(state.Collection, Current, out long size);
        host.Store.LocateBlocks(state.Collection, Current, _firstBlock, _places);
        _longest = Math.Max(_longest, size);
        for (int i = 0; i < WindowBlocks && !_hasReadCompressed; i++)
        {
            if (_places[i].IsPlaced && ChecksumOf(_places[i]) is null)
            {
                Wanted.Add((Current, _firstBlock + i));
            }
        }

        for (int i = 0; i < WindowBlocks && Wanted.Count == 0; i++)
        {
            (BlockPlace place, long block) = (_places[i], _firstBlock + i);
            if (ChecksumOf(place) is not { } checksum)
            {
                IsComplete &= place == default;
                continue;
            }

            var content = new Content(block, Math.Min(Block, size - (block * Block)), checksum);
            if (!_originals.TryAdd(content, (Current, place.Address)) && _originals[content].Address != place.Address)
            {
                _candidates.Add(content);
            }
        }

        Wanted.AddRange(_candidates.Select(content => (Current, content.Block)));
        Wanted.AddRange(_candidates.Select(content => (_originals[content].Id, content.Block)));
    }

    private uint? ChecksumOf(BlockPlace place) =>
        place.Checksum ?? (_checksums.TryGetValue(place.Address, out uint computed) ? computed : null);

    private void NoteChecksums(BlockReads read)
    {
        Span<byte> whole = stackalloc byte[Block];
        foreach ((ObjectId id, long block) in Wanted)
        {
            if (read.TryGet(id, block, out BufferSegment bytes))
            {
                bytes.Span.CopyTo(whole);
                whole[bytes.Length..].Clear();
                _checksums[_places[block - _firstBlock].Address] = Crc32C.Compute(whole);
            }
        }

        Wanted.Clear();
        _hasReadCompressed = true;
    }

    private void MoveNext()
    {
        Wanted.Clear();
        _candidates.Clear();
        _hasReadCompressed = false;
        if (++_index == versions.Count)
        {
            _originals.Clear();
            _checksums.Clear();
            (_index, _firstBlock) = (0, _firstBlock + WindowBlocks);
            IsOver = _firstBlock * Block >= _longest;
        }
    }
}
