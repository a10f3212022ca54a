using System.Numerics;
using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>The part of a check that counts all references again, and compares the stored space map with that.
/// Blocking.</summary>
/// <param name="at">A view of the database; is moved.</param>
/// <param name="objects">Whose the block maps are.</param>
/// <param name="options">Memory, and whom to tell the progress.</param>
/// <param name="error">Told of each difference.</param>
internal sealed class SpaceCheck(
    MetadataIterator at,
    ObjectTable objects,
    DiskStoreOptions options,
    Action<string> error
)
{
    private const int PagesNamed = 20;
    private readonly SpacePage _stored = new();
    private readonly SpacePage _empty = new();
    private List<UnitRun> _unreferenced = [];
    private int _nextRun;
    private int _wrongPages;

    /// <summary>Counts and compares.</summary>
    public void Run()
    {
        try
        {
            // None after a repair in this very mount: the next mount counts.
            if (SpaceState.Find(at) is { } state)
            {
                Compare(state);
            }
        }
        catch (MalformedDataException damage)
        {
            error(damage.Message);
        }
    }

    private void Compare(SpaceState state)
    {
        var records = new SpaceRecordReader(at, state);
        byte[] summary = records.ReadSummary();
        _unreferenced = records.ReadUnreferenced();
        var count = new SpaceRecount(at, objects, state.Units, options.RecountBytes, options.RecountProgress);
        count.Run(
            (index, counted) =>
            {
                if (counted is not null || summary[index] != SpaceSummary.Empty)
                {
                    records.ReadPage(_stored, index, summary[index]);
                    ComparePage(counted ?? _empty);
                }
            }
        );
        Expect(_wrongPages <= PagesNamed, $"{_wrongPages} pages are wrong in all");
        long referenced = state.Allocated - _unreferenced.Sum(static run => run.Count);
        Expect(referenced == count.Allocated, $"{count.Allocated} units are referred to, {referenced} are in use");
        Expect(
            state.Compressed.Count == count.Compressed.Count && !state.Compressed.Except(count.Compressed).Any(),
            "the sums of compressed data are not those of the block maps"
        );
        Expect(
            records.ReadOverlaid().ToHashSet().SetEquals(count.Overlaid.Select(NameOf)),
            "the list of block maps with blocks in the journal is wrong"
        );
        CompareBooks(records, count);
    }

    private (CollectionId, ObjectId, int) NameOf((StoredObject Owner, int Chunk) map) =>
        (map.Owner.Collection.Id, objects.IdOf(map.Owner), map.Chunk);

    // By their sums: a unit that objects of two collections share may be in either one's book.
    private void CompareBooks(SpaceRecordReader records, SpaceRecount count)
    {
        var all = new SpaceBook();
        records.ReadBooks(_ => all);
        long counted = count.Books.Values.Sum(static book => book.Units);
        Expect(all.Units == counted, $"objects take {counted} units, their collections are charged with {all.Units}");
    }

    private void ComparePage(SpacePage counted)
    {
        long first = (long)_stored.Index * SpacePage.Units;
        FreeUnreferenced(first, first + SpacePage.Units);
        if (_stored.Planes.SequenceEqual(counted.Planes) || ++_wrongPages > PagesNamed)
        {
            return;
        }

        long unit = first;
        while (_stored.CountOf(unit) == counted.CountOf(unit))
        {
            unit++;
        }

        Fail($"unit {unit} has {counted.CountOf(unit)} references, {_stored.CountOf(unit)} are counted");
    }

    // As a mount would.
    private void FreeUnreferenced(long from, long to)
    {
        for (; _nextRun < _unreferenced.Count && _unreferenced[_nextRun].Start < to; _nextRun++)
        {
            UnitRun run = _unreferenced[_nextRun];
            long start = Math.Max(run.Start, from);
            for (var walk = new StretchWalk(start, Math.Min(run.End, to) - start); walk.MoveNext(); )
            {
                ulong single = walk.Mask & _stored.Used(walk.Stretch) & ~_stored.Shared(walk.Stretch);
                Expect(
                    single == walk.Mask,
                    $"{BitOperations.PopCount(walk.Mask & ~single)} units from {start} on are to be freed, but are "
                        + "free or shared"
                );
                _stored.Free(walk.Stretch, single);
            }

            if (run.End > to)
            {
                return;
            }
        }
    }

    private void Expect(bool holds, string otherwise)
    {
        if (!holds)
        {
            Fail(otherwise);
        }
    }

    private void Fail(string what) => error($"space map: {what}; {SpaceState.Remedy}");
}
