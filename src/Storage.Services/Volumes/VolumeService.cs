using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Creates, finds, resizes, renames and removes volumes.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class VolumeService(ServiceContext context)
{
    /// <summary>Describes a volume or a snapshot. The caller needs to read its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<Contracts.Volume> GetAsync(
        GetVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        return VolumeMessages.Describe(await context.Store.GetAsync(name, cancellation));
    }
}
