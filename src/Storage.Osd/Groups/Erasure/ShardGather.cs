using System.Numerics;
using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Coding;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Whoever has rows of shards gathered.</summary>
internal interface IGatherOwner
{
    /// <summary>A gather has ended, perhaps within the call that started it. It is not to be kept.</summary>
    /// <param name="gather">Has the rows, if the status is Ok.</param>
    /// <param name="status">NotFound if too few shards are at hand or the interval is over; ChecksumMismatch if
    /// damage is among the reasons.</param>
    void OnGathered(ShardGather gather, ReadStatus status);
}

/// <summary>An OSD that may have a shard of an object.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Shard">The shard, as far as is known; its answer tells.</param>
/// <param name="IsDoubtful">It may well lack the version that is wanted, and is asked only if nothing else is
/// left.</param>
internal record struct ShardSource(OsdId Osd, int Shard, bool IsDoubtful)
{
    public bool HasFailed { get; set; }
}

/// <summary>Rows that one source was asked for.</summary>
internal sealed class ShardPiece
{
    public ShardGather Gather { get; set; } = null!;

    /// <summary>Its place in <see cref="ShardGather.Sources"/>.</summary>
    public int Source { get; set; }

    public RowRange Rows { get; set; }

    /// <summary>Names the request while it is not answered; 0 before and afterwards.</summary>
    public int Request { get; set; }

    public TimeSpan AskedAt { get; set; }

    /// <summary>When to ask again.</summary>
    public TimeSpan DueAt { get; set; }

    /// <summary>Nobody counts on it any more, but its answer is still taken.</summary>
    public bool IsLate { get; set; }

    /// <summary>The rows, with a reference, once they are here.</summary>
    public BufferSegment Data { get; set; }
}

/// <summary>
/// Rows that are wanted of some shards of one version of an object, and how to get them: each from a source that has
/// that shard, or decoded from k other shards. Shards that have only holes there need no source. It decides and
/// decodes; <see cref="ShardReader"/> does the asking.
/// </summary>
internal sealed class ShardGather : ILinked<ShardGather>
{
    private readonly List<ShardPiece> _pieces = [];
    private byte[] _map = [];
    private int _mapLength;

    /// <summary>What <see cref="Plan"/> has come to.</summary>
    public enum Progress
    {
        Done,
        Waiting,
        Stuck,
    }

    public StripeLayout Layout { get; private set; } = null!;

    public IGatherOwner Owner { get; private set; } = null!;

    public ObjectId Object { get; private set; } = null!;

    public PgVersion Version { get; private set; }

    /// <summary>A client waits, so slow sources are not waited for.</summary>
    public bool IsUrgent { get; set; }

    /// <inheritdoc cref="IReadOwner.LeavesHeat"/>
    public bool LeavesHeat { get; set; }

    /// <summary>By shard.</summary>
    public RowRange[] Wanted { get; } = new RowRange[StripeLayout.MostShards];

    /// <summary>By shard: the wanted rows, each with a reference that ends with the gather.</summary>
    public BufferSegment[] Rows { get; } = new BufferSegment[StripeLayout.MostShards];

    public List<ShardSource> Sources { get; } = [];

    /// <summary>How many pieces there are; those from <see cref="Asked"/> on have yet to be asked for.</summary>
    public int PieceCount { get; private set; }

    public int Asked { get; set; }

    /// <summary>A source could not read the rows that it was asked for.</summary>
    public bool MetDamage { get; set; }

    /// <summary>The shortest range that has the wanted rows of all shards.</summary>
    public RowRange AllWanted => Wanted.Aggregate(default(RowRange), static (all, rows) => all.Hull(rows));

    public long DecodedBytes { get; private set; }

    /// <summary>It is being advanced further up the stack, or has handed its work to others.</summary>
    public bool IsBusy { get; set; }

    public ShardGather? Previous { get; set; }

    public ShardGather? Next { get; set; }

    private BlockMap Map => new(_map.AsSpan(0, _mapLength));

    public ShardPiece PieceAt(int index) => _pieces[index];

    public void Begin(StripeLayout layout, IGatherOwner owner, ObjectId id, PgVersion version, in BlockMap map)
    {
        Invariant.Holds(PieceCount == 0, "a gather begins with pieces of another object or version");
        (Layout, Owner, Object, Version, _mapLength) = (layout, owner, id, version, map.Packed.Length);
        _map = _map.Length < _mapLength ? new byte[_mapLength] : _map;
        map.Packed.CopyTo(_map);
        LeavesHeat = false;
    }

    /// <summary>Begins to gather the same version from the same sources as another gather.</summary>
    public void BeginLike(ShardGather other, IGatherOwner owner)
    {
        Begin(other.Layout, owner, other.Object, other.Version, other.Map);
        IsUrgent = other.IsUrgent;
        Sources.AddRange(other.Sources.Select(source => source with { HasFailed = false }));
    }

    public void End()
    {
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            Rows[shard].Buffer?.Release();
            (Rows[shard], Wanted[shard]) = (default, default);
        }

        for (int i = 0; i < PieceCount; i++)
        {
            _pieces[i].Data.Buffer?.Release();
            (_pieces[i].Data, _pieces[i].Request, _pieces[i].IsLate) = (default, 0, false);
        }

        Sources.Clear();
        (PieceCount, Asked, MetDamage, DecodedBytes, IsBusy, Owner) = (0, 0, false, 0, false, null!);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool Lacks(int shard) => !Wanted[shard].IsEmpty && Rows[shard].IsEmpty;

    /// <summary>Takes in what has come, decodes if that is needed and possible, and adds the pieces to ask
    /// for.</summary>
    public Progress Plan()
    {
        TakeWhatIsHere();
        bool isPlanned = TryPlan(takesDoubtful: false) || TryPlan(takesDoubtful: true);
        bool lacks = false,
            waits = Asked < PieceCount;
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            lacks |= Lacks(shard);
        }

        for (int i = 0; i < PieceCount; i++)
        {
            waits |= _pieces[i].Request != 0;
        }

        return !lacks ? Progress.Done
            : isPlanned || waits ? Progress.Waiting
            : Progress.Stuck;
    }

    /// <summary>
    /// For a gather that is stuck: adds a piece of one row for each doubtful source that has not been asked. An OSD
    /// that is being filled with a new shard still has its former shard of the objects that were not copied yet. No
    /// plan asks it while another OSD has the new shard, and only its answer tells which shard it has.
    /// </summary>
    /// <returns>Whether there was such a source.</returns>
    public bool TryProbeDoubtfulSources()
    {
        int known = PieceCount,
            row = AllWanted.First;
        for (int source = 0; source < Sources.Count; source++)
        {
            if (Sources[source] is { IsDoubtful: true, HasFailed: false } && !IsAsked(source))
            {
                AddPiece(source, new RowRange(row, row + 1));
            }
        }

        return PieceCount > known;
    }

    private bool IsAsked(int source) => _pieces.Take(PieceCount).Any(piece => piece.Source == source);

    private void TakeWhatIsHere()
    {
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            if (!Lacks(shard))
            {
                continue;
            }

            if (Find(shard, Wanted[shard]) is { Data.IsEmpty: false } piece)
            {
                Rows[shard] = ShardBlocks.Slice(piece.Data, piece.Rows, Wanted[shard]);
                piece.Data.Buffer!.Retain();
            }
            else if (!Map.HasData(Layout, shard, Wanted[shard]))
            {
                Rows[shard] = ShardBlocks.Pad(default, Wanted[shard].Bytes);
            }
        }
    }

    // Changes nothing if the sources do not suffice.
    private bool TryPlan(bool takesDoubtful)
    {
        uint direct = 0,
            decoded = 0,
            helpers = 0;
        RowRange rows = default;
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            if (Lacks(shard) && Find(shard, Wanted[shard]) is null)
            {
                bool hasSource = FindSource(shard, takesDoubtful) >= 0;
                (hasSource ? ref direct : ref decoded) |= 1u << shard;
                rows = hasSource ? rows : rows.Hull(Wanted[shard]);
            }
        }

        if (decoded != 0 && !TryDecode(decoded, rows, direct, takesDoubtful, out helpers))
        {
            return false;
        }

        for (uint left = direct | helpers; left != 0; left &= left - 1)
        {
            int shard = BitOperations.TrailingZeroCount(left);
            RowRange own = (direct >> shard & 1) != 0 ? Wanted[shard] : default;
            AddPiece(FindSource(shard, takesDoubtful), (helpers >> shard & 1) != 0 ? own.Hull(rows) : own);
        }

        return true;
    }

    // Decodes if k shards are here; else finds those that have to be asked for, first among those that are anyway.
    private bool TryDecode(uint wanted, RowRange rows, uint asked, bool takesDoubtful, out uint helpers)
    {
        uint here = 0,
            coming = 0;
        for (int shard = 0; shard < Layout.Shards; shard++)
        {
            ShardPiece? piece = Find(shard, rows);
            bool isHere = piece is { Data.IsEmpty: false } || !Map.HasData(Layout, shard, rows);
            here |= isHere ? 1u << shard : 0;
            coming |= piece is not null ? 1u << shard : 0;
        }

        helpers = 0;
        if (BitOperations.PopCount(here) >= Layout.DataShards)
        {
            Decode(here, wanted, rows);
            return true;
        }

        // This OSD is the first source, and costs no message.
        for (int i = 0; i < Sources.Count * 2; i++)
        {
            int shard = Sources[i % Sources.Count].Shard;
            if (
                BitOperations.PopCount(here | coming | helpers) < Layout.DataShards
                && (i >= Sources.Count || (asked >> shard & 1) != 0)
                && ((here | coming) >> shard & 1) == 0
                && FindSource(shard, takesDoubtful) >= 0
            )
            {
                helpers |= 1u << shard;
            }
        }

        return BitOperations.PopCount(here | coming | helpers) >= Layout.DataShards;
    }

    private void Decode(uint here, uint wanted, RowRange rows)
    {
        int k = Layout.DataShards;
        Invariant.Holds(BitOperations.PopCount(here) >= k, "rows are decoded from fewer than k shards");
        Invariant.Holds((here & wanted) == 0, "a shard is decoded from itself");
        Span<int> sources = stackalloc int[k];
        for (int i = 0; i < k; i++, here &= here - 1)
        {
            sources[i] = BitOperations.TrailingZeroCount(here);
        }

        Span<byte> factors = stackalloc byte[k];
        Span<nint> inputs = stackalloc nint[k];
        for (; wanted != 0; wanted &= wanted - 1)
        {
            int shard = BitOperations.TrailingZeroCount(wanted),
                count = 0;
            Invariant.Holds(rows.Covers(Wanted[shard]), "rows are decoded that were not gathered");
            new ReedSolomon(k).Solve(sources, [shard], factors);
            for (int i = 0; i < k; i++)
            {
                if (Find(sources[i], rows) is { Data.IsEmpty: false } piece) // the others are holes
                {
                    factors[count] = factors[i];
                    inputs[count++] = ShardBlocks.AddressOf(ShardBlocks.Slice(piece.Data, piece.Rows, Wanted[shard]));
                }
            }

            BufferSegment result = Rows[shard] = ShardBlocks.Rent(Wanted[shard].Bytes);
            GaloisField.Combine(factors[..count], inputs[..count], [ShardBlocks.AddressOf(result)], result.Length);
            result.ComputeChecksum();
            DecodedBytes += result.Length;
        }

        foreach (int source in sources)
        {
            if (Find(source, rows) is { Data.IsEmpty: false } piece)
            {
                ShardBlocks.Verify(ShardBlocks.Slice(piece.Data, piece.Rows, rows));
            }
            else
            {
                Invariant.Holds(!Map.HasData(Layout, source, rows), "rows with data are decoded as holes");
            }
        }
    }

    // A piece with these rows that is here, else one that is counted on.
    private ShardPiece? Find(int shard, RowRange rows)
    {
        ShardPiece? coming = null;
        for (int i = 0; i < PieceCount; i++)
        {
            ShardPiece piece = _pieces[i];
            if (Sources[piece.Source].Shard == shard && piece.Rows.Covers(rows))
            {
                if (!piece.Data.IsEmpty)
                {
                    return piece;
                }

                coming = piece.Request != 0 && !piece.IsLate ? piece : coming;
            }
        }

        return coming;
    }

    private int FindSource(int shard, bool takesDoubtful)
    {
        int found = -1;
        for (int index = Sources.Count - 1; index >= 0; index--)
        {
            ShardSource source = Sources[index];
            bool isUsable = source.Shard == shard && !source.HasFailed && !IsLate(index);
            found = isUsable && (!source.IsDoubtful || (takesDoubtful && found < 0)) ? index : found;
        }

        return found;
    }

    private bool IsLate(int source)
    {
        for (int i = 0; i < PieceCount; i++)
        {
            if (_pieces[i] is { IsLate: true, Request: not 0 } && _pieces[i].Source == source)
            {
                return true;
            }
        }

        return false;
    }

    private void AddPiece(int source, RowRange rows)
    {
        Invariant.Holds(!Sources[source].HasFailed, "a gather counts on a source that has failed");
        if (PieceCount == _pieces.Count)
        {
            _pieces.Add(new ShardPiece { Gather = this });
        }

        (_pieces[PieceCount].Source, _pieces[PieceCount].Rows) = (source, rows);
        PieceCount++;
    }
}
