using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The caches that volumes have in their gateways.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class CacheService(ServiceContext context)
{
    /// <summary>Describes a volume's cache.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<VolumeCache> GetAsync(
        GetVolumeCacheRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        return await DescribeAsync(name, caller, cancellation);
    }

    /// <summary>Changes a volume's cache. All caches of a gateway share its memory, so a larger one needs the right to
    /// write the whole pool.</summary>
    /// <exception cref="VolumeException">There is no such volume, or the size is out of range, or the gateway that has
    /// writes in its cache is alive.</exception>
    public async Task<VolumeCache> SetAsync(
        SetVolumeCacheRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        if (request.HasSize)
        {
            if (request.Size > (await context.Store.GetAsync(name, cancellation)).CacheBytes)
            {
                await context.Rights.RequireAsync(caller, name.Pool, null, Access.All, cancellation);
            }

            await context.Store.Settings.SetCacheAsync(name, request.Size, cancellation);
        }

        if (request.GuestStopped)
        {
            await context.Store.Settings.ForgetUnflushedAsync(name, cancellation);
        }

        return await DescribeAsync(name, caller, cancellation);
    }

    private async Task<VolumeCache> DescribeAsync(VolumeName name, Caller caller, CancellationToken cancellation)
    {
        VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
        ClientKinds evenIfIdle =
            volume.IsShare ? ClientKinds.Share
            : volume.Targets.Contains(0) ? ClientKinds.Iscsi | ClientKinds.Nvme
            : ClientKinds.Unknown;
        IEnumerable<VolumeUse> uses = VolumeUse.Of(volume).Concat(VolumeUse.Of(evenIfIdle));
        if (volume.CacheBytes > 0 && VolumeUse.Join(uses, use => use.WhyUncached) is { } reason)
        {
            caller.Warn($"the cache of volume {volume.Name} is not used while {reason}");
        }

        return new VolumeCache
        {
            Volume = volume.Name.ToString(),
            CacheBytes = volume.CacheBytes,
            Unflushed = volume.UnflushedBy != 0,
        };
    }
}
