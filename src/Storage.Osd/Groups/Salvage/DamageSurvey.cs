using System.Numerics;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What is left of the version of an object that is unfound, block by block. It takes the OSDs' answers and
/// draws the conclusions; <see cref="Salvager"/> does the asking.</summary>
internal sealed class DamageSurvey
{
    private readonly Dictionary<PgVersion, List<TouchedRange>?> _writtenSince = [];
    private readonly HashSet<PgVersion> _alike = [];
    private readonly HashSet<OsdId> _failing = [];
    private readonly HashSet<OsdId> _working = [];

    /// <param name="state">The group's.</param>
    /// <param name="changes">Tells what was written since the older versions that OSDs have.</param>
    /// <param name="id">The object, which is missing here.</param>
    /// <param name="sources">What each OSD has of it.</param>
    public DamageSurvey(GroupState state, ObjectChanges changes, ObjectId id, List<HeldRows> sources)
    {
        (Object, Version) = (id, state.Missing[id]);
        Sources = sources.ConvertAll(held => held with { Description = null });
        Origin = SalvageOrigin.Find(state.Log, id, Version, sources);
        List<HeldRows> holders = sources.FindAll(held =>
            held.Description is not null && SalvageOrigin.Of(held) == Origin
        );
        Description = holders.MaxBy(held => (held.Version == Version, held.Version))?.Description;
        Geometry = Description is null ? null : new RowGeometry(state.Layout, Description);
        foreach (HeldRows held in sources)
        {
            List<TouchedRange>? written = _writtenSince[held.Version] = changes.List(id, held.Version, Origin);
            written?.AddRange(Description is null || (Origin == Version && !IsCutOff) ? [] : Description.Lost.Ranges);
        }

        foreach (HeldRows held in holders)
        {
            (LostRanges own, LostRanges wanted) = (held.Description!.Lost, Description!.Lost);
            _writtenSince[held.Version] = [.. own.Without(wanted).Ranges, .. wanted.Without(own).Ranges];
            _alike.Add(held.Version);
        }
    }

    public ObjectId Object { get; }

    public PgVersion Version { get; }

    /// <summary>See <see cref="SalvageOrigin"/>.</summary>
    public PgVersion Origin { get; }

    /// <summary>Whether too few OSDs have the very version, so that only another salvage can bring it back.</summary>
    public bool IsCutOff => !AreEnough(held => held.Version == Version);

    /// <summary>Who has answered, with which version and shard.</summary>
    public List<HeldRows> Sources { get; }

    /// <summary>Null if nobody has anything of the version.</summary>
    public ObjectDescription? Description { get; }

    /// <summary>Null if nobody has anything of the version.</summary>
    public RowGeometry? Geometry { get; }

    /// <summary>The bytes that can be neither read nor decoded.</summary>
    public LostRanges Unreadable { get; private set; } = LostRanges.None;

    public bool HasSoundData { get; private set; }

    /// <summary>Whether a holder was offered a <see cref="Guess"/>. Only another survey shows if it fitted.</summary>
    public bool HasGuessed { get; set; }

    /// <summary>Whether the members can take what is left in one write.</summary>
    public bool CanBeWritten { get; set; }

    /// <summary>Whether an OSD that has the version could not read some block.</summary>
    public bool MetDamage => _failing.Count > 0;

    /// <summary>Whether a disk could read no block at all. That may be its cable, and may pass.</summary>
    public bool MetFailingDisk => !_failing.IsSubsetOf(_working);

    /// <summary>Whether the version would be readable but for damaged blocks. If not, it may never have been
    /// acknowledged, and an operator may prefer an older one.</summary>
    public bool HasEnoughHolders => AreEnough(IsHolder);

    /// <summary>Whether an OSD has the version, or another one of the same origin.</summary>
    public bool IsHolder(HeldRows held) => _alike.Contains(held.Version);

    /// <summary>The next rows in which any holder has data, from one on; empty if there are none.</summary>
    public RowRange RowsFrom(int row)
    {
        int end = Geometry?.RowsOf(0, Geometry.Size).End ?? 0;
        while (row < end && Geometry!.DataIn(row) == 0 && Sources.Where(IsHolder).All(held => IsCurrent(held, row)))
        {
            row++;
        }

        return new RowRange(row, Math.Min(end, row + HeldRows.MostRows));
    }

    /// <summary>Whether the same OSDs have answered as at first, and each still has the same.</summary>
    public bool Matches(List<HeldRows> answers) =>
        answers
            .Select(held => (held.Osd, held.Version, held.Shard))
            .SequenceEqual(Sources.Select(held => (held.Osd, held.Version, held.Shard)));

    /// <summary>Computes rows from the blocks that certainly belong to the version.</summary>
    public SolvedRows Solve(RowRange rows, List<HeldRows> answers) =>
        new(Geometry!, rows, WithProvenGuesses(rows, answers), IsCurrent);

    /// <summary>Computes rows with the blocks of any other version where those do not suffice. Only the checksum of a
    /// damaged block can tell whether the result is right.</summary>
    public SolvedRows Guess(RowRange rows, List<HeldRows> answers) =>
        new(
            Geometry!,
            rows,
            [.. answers.OrderBy(held => held.Version != Version).ThenByDescending(held => held.Version)],
            static (_, _) => true
        );

    /// <summary>Takes the result for some rows.</summary>
    public void Add(SolvedRows solved, List<HeldRows> answers)
    {
        var lost = new List<TouchedRange>();
        for (int row = solved.Rows.First; row < solved.Rows.End; row++)
        {
            uint data = Geometry!.DataIn(row);
            HasSoundData |= data != solved.LostIn(row);
            for (uint shards = solved.LostIn(row); shards != 0; shards &= shards - 1)
            {
                lost.Add(Geometry.BytesAt(BitOperations.TrailingZeroCount(shards), row));
            }

            foreach (HeldRows held in answers.Where(held => IsHolder(held) && Geometry.Stores(held.Shard, data)))
            {
                (held.IsSound(row - solved.Rows.First) ? _working : _failing).Add(held.Osd);
            }
        }

        Unreadable = Unreadable.With(lost);
    }

    /// <summary>Whether an OSD's block belongs to the version, because nothing has changed it in between.</summary>
    public bool IsCurrent(HeldRows held, int row) =>
        _writtenSince.GetValueOrDefault(held.Version) is { } writes
        && !writes.Exists(write =>
            Geometry!.InShard(write, held.Shard) is { IsEmpty: false } bytes
            && bytes.From < (row + 1L) * StripeLayout.BlockBytes
            && bytes.To > (long)row * StripeLayout.BlockBytes
        );

    // An OSD's guess at its own block counts if the row has a block more than it needs, and all fit the parity.
    private List<HeldRows> WithProvenGuesses(RowRange rows, List<HeldRows> answers)
    {
        if (!answers.Exists(held => held.Guessed != 0))
        {
            return answers;
        }

        List<HeldRows> hopeful = answers.ConvertAll(held => held with { Sound = held.Sound | held.Guessed });
        using var trial = new SolvedRows(Geometry!, rows, hopeful, IsCurrent);
        ulong proven = 0;
        for (int index = 0; index < rows.Count; index++)
        {
            int row = rows.First + index;
            uint known = ((1u << Geometry!.DataShards) - 1) & ~Geometry.DataIn(row);
            bool fits = true;
            foreach (HeldRows held in hopeful.Where(held => held.IsSound(index) && IsCurrent(held, row)))
            {
                known |= 1u << held.Shard;
                fits &= held.BlockAt(index).Span.SequenceEqual(trial.BlockOf(held.Shard, row).Span);
            }

            proven |= fits && BitOperations.PopCount(known) > Geometry.DataShards ? 1UL << index : 0;
        }

        return answers.ConvertAll(held => held with { Sound = held.Sound | (held.Guessed & proven) });
    }

    private bool AreEnough(Func<HeldRows, bool> counts) =>
        Geometry is not null && Sources.Where(counts).DistinctBy(held => held.Shard).Count() >= Geometry.DataShards;
}
