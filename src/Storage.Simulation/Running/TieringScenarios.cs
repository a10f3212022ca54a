using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Faults;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Running;

/// <summary>The mix <c>tiering</c>, and the runs that its seeds draw.</summary>
internal static class TieringScenarios
{
    // A run costs about as much as it has OSDs, so narrow tiers are drawn more often.
    private static readonly TierShape[] s_shapes =
    [
        .. "3 3 3 3 3 3 2 2 2+1 2+1 2+1 2+2 2+2 2+2 4+2".Split(' ').Select(TierShape.Parse),
    ];

    // Their shares of all faults when another mix runs on tiers.
    private static readonly (FaultKind Kind, double Share)[] s_addedFaults =
    [
        (FaultKind.Ambush, 0.8),
        (FaultKind.TierAdd, 0.08),
        (FaultKind.TierDrain, 0.1),
        (FaultKind.TierPause, 0.02),
        (FaultKind.PoolConvert, 0.1),
    ];

    /// <summary>The steps of moves, and of settling them.</summary>
    public static IReadOnlyList<RarePath> Steps { get; } =
    [
        RarePath.MoveAnnounced,
        RarePath.MoveBegun,
        RarePath.MoveCopied,
        RarePath.MoveHeldWrites,
        RarePath.MoveCaughtUp,
        RarePath.MoveHandedOver,
        RarePath.MoveConfirmed,
        RarePath.MoveCalledOff,
        RarePath.StubPointed,
        RarePath.StubRemoved,
        RarePath.LeftoverRemoved,
        RarePath.RemovalForwarded,
        RarePath.PlacePrepared,
        RarePath.PlaceEntered,
    ];

    /// <summary>Short runs with many faults, most of which aim at the steps of a move.</summary>
    public static Scenario Mix =>
        new()
        {
            Name = "tiering",
            DrawsTiers = true,
            Monitors = 1,
            MaxOsds = 4,
            PgCount = 2,
            Objects = 4,
            Volumes = 1,
            Operators = 0,
            LogEntries = 16,
            LockShare = 0,
            UpgradeShare = 0,
            MonitorChangeShare = 0,
            ThinkTime = TimeSpan.FromMilliseconds(150),
            SnapshotShare = 0.7,
            SnapshotInterval = TimeSpan.FromSeconds(0.5),
            LeaseLength = TimeSpan.FromSeconds(1),
            Duration = TimeSpan.FromSeconds(3),
            HealedDuration = TimeSpan.FromSeconds(0.3),
            FaultInterval = TimeSpan.FromSeconds(0.35),
            FaultLength = 0.15,
            Faults = NamedScenarios.Mix(
                (FaultKind.Ambush, 30),
                (FaultKind.TierAdd, 3),
                (FaultKind.TierDrain, 4),
                (FaultKind.TierPause, 1),
                (FaultKind.PoolConvert, 4),
                (FaultKind.FullTier, 2),
                (FaultKind.PoolSplit, 3),
                (FaultKind.CrashOsd, 2),
                (FaultKind.LongCrash, 1),
                (FaultKind.CrashAtEffect, 3),
                (FaultKind.CrashClient, 1),
                (FaultKind.RestartOsd, 1),
                (FaultKind.PowerLoss, 1),
                (FaultKind.Partition, 1),
                (FaultKind.SlowLink, 3),
                (FaultKind.BreakConnections, 3),
                (FaultKind.Pause, 2),
                (FaultKind.MarkDown, 2),
                (FaultKind.OsdOut, 2),
                (FaultKind.ReplaceDisk, 1),
                (FaultKind.FlipBit, 1),
                (FaultKind.SlowDisk, 1.5),
                (FaultKind.FullDisk, 1)
            ),
        };

    /// <summary>Runs that are calm enough for a conversion to end while a client is cut off.</summary>
    public static Scenario Conversions =>
        Mix with
        {
            Name = "conversions",
            DrawsTiers = false,
            Tiers = [TierShape.Parse("2+1"), TierShape.Parse("2")],
            TiersAtStart = 1,
            ThinkTime = TimeSpan.FromMilliseconds(300),
            Duration = TimeSpan.FromSeconds(12),
            FaultInterval = TimeSpan.FromSeconds(2),
            Faults = NamedScenarios.Mix((FaultKind.PoolConvert, 12), (FaultKind.TierDrain, 2), (FaultKind.CrashOsd, 1)),
        };

    /// <summary>Draws one run: the redundancy of the directory, unless the scenario has a code, that of the other
    /// tiers, and in a third of the runs a short form of another mix.</summary>
    public static Scenario Draw(Scenario scenario, Random draws)
    {
        // Mixes that lose data on purpose leave nothing to check of where objects are.
        Scenario[] others = [.. Scenario.Named.Where(mix => ErasureScenarios.MayBeDrawn(mix) && !mix.BeyondRedundancy)];

        // Mixes with a workload of their own count three times.
        others = [.. others, .. others.Where(HasOwnWorkload), .. others.Where(HasOwnWorkload)];
        Scenario other = others[draws.Next(others.Length)];
        Scenario mix = draws.Next(3) > 0 ? scenario : WithTierFaults(ErasureScenarios.Shorten(other, scenario));
        TierShape[] shapes = draws.GetItems(s_shapes, 3);
        if (scenario.Layout is not null || shapes[0].Layout is not null)
        {
            mix = ErasureScenarios.WithCode(mix, scenario.Layout ?? shapes[0].Layout!);
        }

        mix = mix with { Tiers = shapes[1..], TiersAtStart = draws.GetItems<int>([0, 1, 1, 1, 1, 2], 1)[0] };
        int stretch = mix.Name == scenario.Name && draws.Next(12) == 0 ? 4 : 1;
        int classes = mix.WidestTier <= 3 && draws.Next(3) == 0 ? 2 : 1;
        return mix with
        {
            Name = scenario.Name,
            DrawnMix = mix.Name,
            DrawsTiers = false,
            OtherMixShare = 0,
            UpgradeShare = 0,
            MoveInterval = scenario.MoveInterval * draws.GetItems([0, 0.25, 0.5, 0.5, 1, 1, 1, 3], 1)[0],
            RivalMovers = draws.GetItems([0, 0, 1, 2], 1)[0],
            DeviceClasses = classes,

            // Some runs are long and calm enough for a drain to end while a client is cut off.
            Duration = mix.Duration * stretch,
            FaultInterval = mix.FaultInterval * stretch,
            MinOsds = classes * mix.WidestTier,
            MaxOsds = (classes * mix.WidestTier) + Math.Min(2, mix.MaxOsds - mix.Size),
        };
    }

    /// <summary>The name under which the coverage counts crashes of an OSD right after a step.</summary>
    public static string CrashAfter(RarePath step) => "crash_after." + Coverage.NameOf(step)["osd.".Length..];

    /// <summary>Checks that a scenario's tiers fit its other numbers.</summary>
    /// <exception cref="FormatException">They do not; the message says how.</exception>
    public static void Validate(Scenario scenario)
    {
        string? problem =
            scenario.Tiers.Count == 0 ? (scenario.DeviceClasses == 1 ? null : "device_classes needs a list of tiers")
            : scenario.DeviceClasses is not (1 or 2) ? "device_classes must be 1 or 2"
            : scenario.MinOsds < scenario.DeviceClasses * scenario.WidestTier
                ? $"min_osds must be at least {scenario.DeviceClasses * scenario.WidestTier}"
            : scenario.TiersAtStart >= PoolTiering.MostTiers ? $"tiers_at_start must be below {PoolTiering.MostTiers}"
            : scenario.Sites != 1 || scenario.BeyondRedundancy ? "sites must be 1, and beyond_redundancy false"
            : scenario.UpgradeShare > 0 ? "upgrade_share must be 0, since the older release has no tiers"
            : null;
        if (problem is not null)
        {
            throw new FormatException($"scenario {scenario.Name} cannot run on tiers: {problem}");
        }
    }

    private static bool HasOwnWorkload(Scenario mix) =>
        mix.Guests + mix.Cloners + mix.Groupers + mix.JobGateways + mix.Mirrors + mix.S3Gateways + mix.BlockGateways
        > 0;

    private static Scenario WithTierFaults(Scenario mix)
    {
        var faults = new SortedDictionary<FaultKind, double>(mix.Faults.ToDictionary());
        double total = faults.Values.Sum();
        foreach ((FaultKind kind, double share) in s_addedFaults)
        {
            faults[kind] = Math.Max(faults.GetValueOrDefault(kind), share * total);
        }

        return mix with
        {
            Faults = faults,
        };
    }
}
