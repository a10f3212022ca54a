using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Mirror;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Mirrors;

/// <summary>Two paired sites, and operators who repeat a command until it works.</summary>
internal abstract class TwoSiteWorkload(ClientNode node, SiteDates dates, Action<Exception> failed)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    protected const string Group = SimulatedCluster.PoolName + "/guest";

    protected SimulatedSite[] Sites { get; } = [new(node, 0, dates, failed), new(node, 1, dates, failed)];

    protected SimulatedCluster Cluster => node.Cluster;

    protected SiteDates Dates => dates;

    protected Action<Exception> Failed => failed;

    /// <summary>How often an operator tries or looks, about five times a second, before the run fails.</summary>
    protected virtual int MostTries => 150;

    protected static void Expect(bool holds, string otherwise)
    {
        if (!holds)
        {
            throw new SimulationFailedException(otherwise);
        }
    }

    protected async Task PairAsync()
    {
        (Sites[0].Other, Sites[1].Other) = (Sites[1], Sites[0]);
        await Task.WhenAll(
            Sites.Select(site => site.Steady.Peers.PutAsync(site.Other.Fsid.ToString(), site.Other.AsPeer, default))
        );
        dates.Begin();
    }

    protected async Task ExpectSameIdentifiersAsync(IEnumerable<VolumeName> volumes)
    {
        foreach (VolumeName name in volumes)
        {
            string[] known = await Task.WhenAll(Sites.Select(site => IdentifiersAsync(site, name)));
            Expect(known[0] == known[1], $"{name} is {known[0]} at one site, and {known[1]} at the other");
        }

        static async Task<string> IdentifiersAsync(SimulatedSite site, VolumeName name)
        {
            VolumeInfo info = await site.Steady.Volumes.GetAsync(name);
            return $"id:{info.Uuid} with serial {VolumeSerials.Of(info)} (chosen: {VolumeSerials.ChosenFor(info)})";
        }
    }

    protected async Task RemoveAsync(SimulatedSite site)
    {
        await UntilAsync("mirroring ends", async () =>
            await site.Steady.Mirrors.FindAsync(Group, default) is null
            || await site.TryAsync("disable", admin => admin.DisableAsync(Group, force: true))
        );
        VolumeStore store = site.Steady.Volumes;
        foreach (VolumeName name in (await store.ListAsync(SimulatedCluster.PoolName)).Reverse())
        {
            await (
                await store.GetAsync(name).OrNullAsync() is { } volume
                    ? store.Mirrors.PurgeCopyAsync(volume, default)
                    : store.RemoveAsync(name)
            );
        }

        foreach (string name in SiteClient.OwnObjects)
        {
            (
                await site.Steady.Client.ExecuteAsync(
                    node.Cluster.Pool,
                    name,
                    new ObjectOperation().Add(OperationCode.Remove)
                )
            ).Dispose();
        }
    }

    protected Task InsistAsync(SimulatedSite site, string what, Func<MirrorAdmin, Task> command) =>
        UntilAsync($"{what} works at {site.Name}", () => site.TryAsync(what, command));

    protected async Task UntilAsync(string what, Func<Task<bool>> holds)
    {
        for (int tries = 0; !await holds(); tries++)
        {
            if (tries >= MostTries)
            {
                string[] states = await Task.WhenAll(Sites.Select(DescribeAsync));
                throw new SimulationFailedException($"waited in vain until {what}: {string.Concat(states)}");
            }

            await PauseAsync(TimeSpan.FromSeconds(0.2));
        }
    }

    private static async Task<string> DescribeAsync(SimulatedSite site) =>
        $"\n{site.Name}: {site.Problem}"
        + string.Concat(
            (await site.Steady.Mirrors.ListAsync(default)).Values.Select(one =>
                $"\n  {one.Name} {one.Id:x8} is {one.Role} with {string.Join(' ', one.Members)} at "
                + string.Join(' ', one.Moments.Select(moment => moment.Name))
            )
        )
        + string.Concat((await site.Steady.Problems.ListAsync(default)).Select(one => $"\n  {one.Key}: {one.Value}"));
}
