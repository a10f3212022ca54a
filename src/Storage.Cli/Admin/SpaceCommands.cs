using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>df</c>: the space of the cluster and of its pools.</summary>
internal static class SpaceCommands
{
    public static Verb Build() =>
        new Verb("df", "Space of the cluster and of each pool.", "storage df", "storage df --json").Does(
            async (run, cancellation) =>
            {
                StatusReply status = await run.Admin.StatusAsync(new StatusRequest(), cancellationToken: cancellation);
                PoolListReply pools = await run.Admin.PoolListAsync(
                    new PoolListRequest(),
                    cancellationToken: cancellation
                );
                SpaceReport report = ReportOf(status.Usage ?? new UsageSummary(), pools);
                run.Print(report, console => Show(console, report));
            }
        );

    private static void Show(IAnsiConsole console, SpaceReport report)
    {
        SpaceReport.Types.Cluster usage = report.Usage;
        Table cluster = Terminal.Table("CLUSTER", ">SIZE", ">AVAIL", ">USED", ">%USED", ">STORED");
        cluster.Row(
            "all OSDs",
            Amount.Bytes(usage.TotalBytes),
            Amount.Bytes(usage.AvailableBytes),
            Amount.Bytes(usage.UsedBytes),
            Amount.Percent(usage.UsedBytes, usage.TotalBytes),
            Amount.Bytes(usage.StoredBytes)
        );
        console.Write(cluster);
        console.WriteLine();
        Table table = Terminal.Table(
            "POOL",
            ">ID",
            ">SIZE",
            ">PGS",
            ">OBJECTS",
            ">STORED",
            ">USED",
            ">%USED",
            ">AVAIL",
            ">QUOTA"
        );
        foreach (SpaceReport.Types.Pool pool in report.Pools)
        {
            table.Row(
                pool.Name,
                pool.Id,
                pool.Tiers.Count > 0 ? string.Join(',', pool.Tiers.Select(tier => tier.Redundancy)) : pool.Redundancy,
                pool.PgNum,
                Amount.Count(pool.Objects),
                Amount.Bytes(pool.StoredBytes),
                Amount.Bytes(pool.UsedBytes),
                Amount.Percent(pool.StoredBytes, pool.StoredBytes + pool.AvailableBytes),
                Amount.Bytes(pool.AvailableBytes),
                pool.QuotaBytes == 0 ? "-" : Amount.Bytes(pool.QuotaBytes)
            );
            foreach (SpaceReport.Types.Tier tier in pool.Tiers)
            {
                table.Row(
                    $"  {pool.Name}:{tier.Name}",
                    tier.PoolId,
                    tier.Redundancy,
                    tier.PgNum,
                    Amount.Count(tier.Objects),
                    Amount.Bytes(tier.StoredBytes),
                    Amount.Bytes(tier.UsedBytes),
                    tier.Draining ? "drains" : Amount.Percent(tier.StoredBytes, tier.StoredBytes + tier.AvailableBytes),
                    Amount.Bytes(tier.AvailableBytes),
                    ""
                );
            }
        }

        console.Write(table);
        console.WriteLine(
            "STORED is what clients wrote, one copy; USED counts all copies or shards; AVAIL is what clients can "
                + "still write."
        );
        if (usage.TrashPools > 0)
        {
            console.WriteLine(
                $"Removed pools use {Amount.Bytes(usage.TrashBytes)}, which are freed when OSDs need the room: see "
                    + "'storage pool trash ls'."
            );
        }
    }

    private static SpaceReport ReportOf(UsageSummary usage, PoolListReply pools) =>
        new()
        {
            Epoch = pools.Epoch,
            Usage = new SpaceReport.Types.Cluster
            {
                Objects = usage.Objects,
                StoredBytes = usage.StoredBytes,
                UsedBytes = usage.UsedBytes,
                TotalBytes = usage.TotalBytes,
                AvailableBytes = usage.AvailableBytes,
                TrashPools = usage.TrashPools,
                TrashBytes = usage.TrashBytes,
            },
            Pools =
            {
                pools.Pools.Select(pool => new SpaceReport.Types.Pool
                {
                    Id = pool.Id,
                    Name = pool.Name,
                    Objects = pool.Objects,
                    StoredBytes = pool.StoredBytes,
                    UsedBytes = pool.UsedBytes,
                    AvailableBytes = pool.AvailableBytes,
                    QuotaBytes = pool.QuotaBytes,
                    QuotaObjects = pool.QuotaObjects,
                    Size = pool.Size,
                    Redundancy = PoolCommands.SizeOf(pool.Redundancy, pool.Size),
                    PgNum = pool.PgNum,
                    Tiers = { pool.Tiers.Select(ReportOf) },
                }),
            },
        };

    private static SpaceReport.Types.Tier ReportOf(PoolTierInfo tier) =>
        new()
        {
            Name = tier.Name,
            PoolId = tier.PoolId,
            Redundancy = tier.Redundancy,
            PgNum = tier.PgNum,
            Objects = tier.Objects,
            StoredBytes = tier.StoredBytes,
            UsedBytes = tier.UsedBytes,
            AvailableBytes = tier.AvailableBytes,
            Draining = tier.Draining,
        };
}
