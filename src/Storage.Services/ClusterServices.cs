namespace Storage.Services;

/// <summary>All services of one process. Their methods are called on the event loop of the context's client.</summary>
/// <param name="context">What they take from the process.</param>
public sealed class ClusterServices(ServiceContext context)
{
    /// <summary>What the services take from the process.</summary>
    public ServiceContext Context => context;

    /// <summary>Creates, finds, resizes, renames and removes volumes.</summary>
    public VolumeService Volumes => field ??= new(context);
}
