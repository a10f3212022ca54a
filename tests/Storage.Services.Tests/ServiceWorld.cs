using Storage.Block;
using Storage.Tests.Kit.Block;

namespace Storage.Services.Tests;

/// <summary>Services on the real OSDs of a <see cref="VolumeWorld"/>, in virtual time.</summary>
internal static class ServiceWorld
{
    /// <summary>The services of a process of its own, which is killed after some steps.</summary>
    public static ClusterServices NewServices(this VolumeWorld world, int steps = int.MaxValue)
    {
        VolumeStore store = world.NewStore(steps);
        return new ClusterServices(
            new ServiceContext
            {
                Store = store,
                SharedClient = store.Client,
                Cpu = Gateway.CpuWorker.Inline,
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = $"process {store.Client.ClientId}",
            }
        );
    }
}
