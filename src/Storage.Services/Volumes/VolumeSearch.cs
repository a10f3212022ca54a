using Storage.Block;
using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The result of a search for volumes.</summary>
/// <param name="Count">How many volumes match.</param>
/// <param name="Volumes">The part of them that was asked for.</param>
/// <param name="UnreadPools">The pools that do not answer, and whose volumes are missing.</param>
public sealed record VolumeMatches(
    int Count,
    IReadOnlyList<Contracts.Volume> Volumes,
    IReadOnlyList<string> UnreadPools
);

/// <summary>Searches all pools for volumes by a part of their names. It reads all names, and only the headers of the
/// volumes that it returns.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class VolumeSearch(ServiceContext context)
{
    /// <summary>Finds volumes. Only operators may call it.</summary>
    /// <param name="text">A part of the whole name, in any case; empty for all volumes.</param>
    /// <param name="first">How many matches to leave out at the beginning.</param>
    /// <param name="most">The most volumes to describe: 1 to 1000; 0 means 100.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="order">Sorts the matches before any is left out; by default they go by pool and name.</param>
    public async Task<VolumeMatches> FindAsync(
        string text,
        int first,
        int most,
        Caller caller,
        CancellationToken cancellation,
        Func<IEnumerable<VolumeName>, IEnumerable<VolumeName>>? order = null
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        int size = Pages.SizeOf(most);
        ClusterMap map = context.Client.Map!;
        using var round = new PoolRound(context.Store);
        List<IReadOnlyList<VolumeName>> listed = await round.EachAsync<IReadOnlyList<VolumeName>>(
            map.Pools.Where(VolumeName.IsListed),
            async pool => await round.Store.ListAsync(pool.Name, cancellation)
        );
        List<VolumeName> names = [.. listed.SelectMany(some => some)];
        names.RemoveAll(name => !name.ToString().Contains(text, StringComparison.OrdinalIgnoreCase));
        IEnumerable<VolumeName> shown = (order?.Invoke(names) ?? names).Skip(first).Take(size);
        DataHealth? health = await context.ReadHealthAsync();
        List<Contracts.Volume?> volumes = await VolumeListing.EachAsync(shown, name =>
            round.TryAsync(map.FindPool(name.Pool)!, () => DescribeAsync(round.Store, name, health, cancellation))
        );
        return new VolumeMatches(names.Count, [.. volumes.OfType<Contracts.Volume>()], round.Unread);
    }

    private static async Task<Contracts.Volume?> DescribeAsync(
        VolumeStore store,
        VolumeName name,
        DataHealth? health,
        CancellationToken cancellation
    )
    {
        try
        {
            VolumeInfo info = await store.GetAsync(name, cancellation);
            Contracts.Volume volume = VolumeMessages.Describe(info);
            DataHealthReader.Describe(health, volume, info);
            return volume;
        }
        catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Removing)
        {
            return null; // removed since it was listed
        }
    }
}
