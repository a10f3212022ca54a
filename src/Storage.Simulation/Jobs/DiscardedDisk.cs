using Storage.Block;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Volumes;

namespace Storage.Simulation.Jobs;

/// <summary>A volume that is to stay in the trash for an hour, which is longer than any run. Gateways keep purging what
/// has expired, and whatever their clocks show, the volume must come back with its data.</summary>
internal sealed class DiscardedDisk(JobProcesses processes, ModelDisk disk)
{
    public VolumeName Name => disk.Name;

    public static async Task<DiscardedDisk> CreateAsync(JobProcesses processes, Random draws)
    {
        ModelDisk disk = await ModelDisk.CreateAsync(processes, new VolumeName(SimulatedCluster.PoolName, "discarded"));
        await disk.WriteAsync(draws);
        await processes.InsistAsync(store =>
            store.Trash.TrashOrRemoveAsync(disk.Name, null, TimeSpan.FromHours(1), false, null, default)
        );
        return new DiscardedDisk(processes, disk);
    }

    /// <summary>Lets a gateway do its hourly purge.</summary>
    public async Task PurgeAsync(Coverage coverage)
    {
        try
        {
            await processes.AnyGateway().Context.Store.Trash.PurgeExpiredAsync(pool: Name.Pool);
        }
        catch (Exception e) when (JobProcesses.IsExpected(e))
        {
            coverage.Count(e is ObjectDisposedException ? "volume.command_died" : "volume.step_refused");
        }
    }

    /// <summary>Restores the volume, and compares it.</summary>
    public async Task CheckAsync()
    {
        if (await processes.InsistAsync(store => store.Trash.FindAsync(Name, default)) is not [TrashedVolume trashed])
        {
            throw new SimulationFailedException($"{Name} has left the trash before its time");
        }

        await processes.InsistAsync(store => store.Trash.RestoreAsync(trashed));
        await disk.ExpectAsync("after its time in the trash");
    }
}
