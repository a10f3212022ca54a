using Storage.Block;
using Storage.Cluster;

namespace Storage.Cost.Bench;

/// <summary>The requests of one row.</summary>
/// <param name="Writes">They change data.</param>
/// <param name="Depth">How many are under way at once.</param>
/// <param name="Requests">How many are counted.</param>
/// <param name="Bytes">Of each.</param>
internal sealed record Load(bool Writes, int Depth, int Requests = 1000, int Bytes = 4096)
{
    /// <summary>For so long the load has run when the count begins. A store treats a lasting load of small writes
    /// differently from a burst, and needs a quarter of a second to tell them apart.</summary>
    public TimeSpan LeadIn { get; init; } = TimeSpan.FromMilliseconds(Writes && Bytes == 4096 ? 260 : 0);

    /// <summary>Nine of ten go to the last tenth of the volume.</summary>
    public bool IsSkewed { get; init; }

    /// <summary>Before that, the load runs for about so long at a low rate, and tiers follow it.</summary>
    public int SettlingSeconds { get; init; }

    public override string ToString() =>
        $"{(IsSkewed ? "hot " : "")}{(Bytes == 4096 ? "" : $"{Bytes >> 20}M ")}{(Writes ? "write" : "read")} {Depth}";
}

/// <summary>A cluster, and the rows that are counted on it. bench/cost describes each.</summary>
/// <param name="Name">What its rows begin with.</param>
/// <param name="Loads">Those on its volume; none if a bucket is measured.</param>
internal sealed record Layout(string Name, Load[] Loads)
{
    private static readonly Load s_read = new(false, 32);
    private static readonly Load s_write = new(true, 32);

    private static readonly Load[] s_everyKind =
    [
        s_read,
        new(false, 1),
        s_write,
        new(true, 1),
        new(false, 4, Requests: 32, Bytes: 1 << 20),
        new(true, 4, Requests: 32, Bytes: 1 << 20),
    ];

    // Small objects spread a small volume over all OSDs.
    private static readonly Layout s_wide = new("24", [s_read, s_write with { Requests = 3000 }])
    {
        Osds = 24,
        Groups = 256,
        ObjectOrder = 18,
        JournalBytes = 8 << 20,
    };

    private static readonly Load s_hot = s_write with { IsSkewed = true, Requests = 3000 };
    private static readonly Layout s_six = new("6", [s_hot])
    {
        Osds = 6,
        VolumeBytes = 512 << 20,
        ObjectOrder = 20,
    };

    public static Layout[] All { get; } =
    [
        new("copies", s_everyKind),
        new("4+2", [s_read, s_write]) { Osds = 6, Code = StripeLayout.Parse("4+2") },
        new("tiers", [s_read, s_write]) { SlowTier = StripeLayout.Parse("2+1") },
        new("s3", []),
        new("once", [s_write]) { WriteMicroseconds = 120 },
        new("tls", s_everyKind) { HasTls = true },
        s_wide,
        s_wide with
        {
            Name = "24-tls",
            HasTls = true,
        },
        s_six,
        s_six with
        {
            Name = "6-tiers",
            Loads = [s_hot with { SettlingSeconds = 30 }, s_write],
            SlowTier = StripeLayout.Parse("4+2"),
            TierTimeScale = 0.001,
            FillsBackwards = true,
        },
        // The lead-in fills the upper levels of the database with scattered changes, and the count spans several
        // compactions of level 0. Reads come last, so that they find those levels too.
        new(
            "large",
            [s_write with { Requests = 6000, LeadIn = TimeSpan.FromSeconds(1) }, s_read with { Requests = 6000 }]
        )
        {
            IsLarge = true,
            Groups = 128 / LargeStore.Divisor,
            VolumeBytes = (1L << 40) / LargeStore.Divisor,
        },
    ];

    public int Osds { get; init; } = 3;

    /// <summary>PGs of the pool, and of each tier.</summary>
    public int Groups { get; init; } = 32;

    /// <summary>Null for three copies.</summary>
    public StripeLayout? Code { get; init; }

    /// <summary>The code of a second tier; null for none.</summary>
    public StripeLayout? SlowTier { get; init; }

    /// <summary>The setting <c>tier_time_scale</c>.</summary>
    public double TierTimeScale { get; init; } = 1;

    /// <summary>The fill is no stream, so all data starts in the fast tier, which ends up as full as it may be. The
    /// hot data leaves it first, and has to displace other data to come back.</summary>
    public bool FillsBackwards { get; init; }

    public bool HasTls { get; init; }

    /// <summary>Its stores are models of large ones: see <see cref="LargeStore"/>.</summary>
    public bool IsLarge { get; init; }

    /// <summary>What a disk's write takes. The default is that of an NVMe with power-loss protection, on which a
    /// store measures about 200 000 a second. Up to an eighth of that, it writes small blocks twice.</summary>
    public int WriteMicroseconds { get; init; } = 12;

    public long JournalBytes { get; init; } = 64 << 20;

    public long VolumeBytes { get; init; } = 64 << 20;

    public int ObjectOrder { get; init; } = VolumeInfo.DefaultObjectOrder;
}
