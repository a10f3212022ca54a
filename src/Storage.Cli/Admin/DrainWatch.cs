using Storage.Cli.Commands;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary>Follows the drain of a tier, or a conversion, to its end. The cluster does the work, so it goes on without
/// the command.</summary>
internal static class DrainWatch
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    /// <summary>Shows progress until a tier that drains is gone; returns at once if none drains.</summary>
    /// <param name="run">The command.</param>
    /// <param name="name">The pool.</param>
    /// <param name="tierName">The tier; null for the one that a conversion drains.</param>
    /// <param name="cancellation">Ends the waiting.</param>
    /// <exception cref="OperatorException">Somebody has cancelled the drain, or removed the pool.</exception>
    public static async Task AwaitAsync(Invocation run, string name, string? tierName, CancellationToken cancellation)
    {
        PoolInfo pool = await FindAsync(run, one => one.Name == name, cancellation);
        long id = pool.Id;
        PoolTierInfo? first = pool.Tiers.FirstOrDefault(tier =>
            tierName is null ? tier.Draining : tier.Name == tierName
        );
        using (var progress = new Progress($"moving the objects of pool {name}"))
        {
            ulong most = 1;
            while (pool.Tiers.FirstOrDefault(tier => tier.PoolId == first?.PoolId) is { } tier)
            {
                if (!tier.Draining)
                {
                    throw new OperatorException($"the drain was cancelled: see 'storage pool tier ls {pool.Name}'.");
                }

                most = Math.Max(most, tier.Objects);
                if (pool.UnreportedPgs == 0)
                {
                    progress.Report(1 - ((double)tier.Objects / most));
                }

                await Task.Delay(s_interval, cancellation);
                pool = await FindAsync(run, one => one.Id == id, cancellation);
            }
        }

        if (!run.Json)
        {
            Console.Out.WriteLine(
                tierName is null
                    ? $"pool {pool.Name} has the redundancy {pool.Redundancy}"
                    : $"tier {tierName} of pool {pool.Name} is removed"
            );
        }
    }

    private static async Task<PoolInfo> FindAsync(
        Invocation run,
        Func<PoolInfo, bool> isIt,
        CancellationToken cancellation
    )
    {
        PoolListReply reply = await run.Admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation);
        return reply.Pools.FirstOrDefault(isIt) ?? throw new OperatorException("the pool was removed meanwhile.");
    }
}
