using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Core;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>How fast clients of volumes may be, and what they are guaranteed. Every change needs the right to write the
/// whole pool, because it affects the pool's other tenants.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class QosService(ServiceContext context)
{
    private static readonly TimeSpan s_measurement = TimeSpan.FromSeconds(5);

    private readonly Dictionary<long, SemaphoreSlim> _measuring = [];

    /// <summary>Tells a volume's limits and guarantee.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<VolumeQos> GetAsync(GetVolumeQosRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
        VolumeQos qos = Describe(volume);
        if (request.Activity && volume.Openers.All.Count > 0)
        {
            qos.Activity.Add(
                await VolumeTrafficReader.ReadAsync(
                    context.Store,
                    name.Pool,
                    activity => volume.Openers.Contains(activity.Session),
                    cancellation
                )
            );
        }

        return qos;
    }

    /// <summary>Changes a volume's limits or guarantee, and waits until the gateways that have it open know. A
    /// measurement of the pool is reported through <see cref="Caller.Warn"/>.</summary>
    /// <exception cref="VolumeException">There is no such volume, or the pool cannot promise so much.</exception>
    /// <exception cref="ServiceException">The limit of operations would be below the guarantee.</exception>
    public async Task<VolumeQos> SetAsync(SetVolumeQosRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = CallerRights.IsIdentifier(request.Volume)
            ? await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation)
            : VolumeName.Parse(request.Volume);
        await context.Rights.RequireAsync(caller, name.Pool, null, Access.All, cancellation);
        if (request.MinIops is < 0 or > RateLimit.Highest)
        {
            throw new ServiceException(ErrorCode.Invalid, $"a guarantee is 0 to {RateLimit.Highest} operations");
        }

        VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
        VolumeGuards.RefuseMoved(volume);
        await context.Store.Settings.ExpectSettingsAsync(name, cancellation);
        long least = request.HasMinIops ? request.MinIops : volume.GuaranteedOperations;
        if (Change(volume.Limits)[LimitKind.Operations] is { IsSet: true } most && most.PerSecond < least)
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"a limit of {most.PerSecond} is below the guarantee of {least}."
            );
        }

        var guarantees = new Guarantees(context.Store, volume.PoolId);
        if (request.Measure || (request.MinIops > 0 && await guarantees.GetCapacityAsync(cancellation) == 0))
        {
            await MeasureInTurnAsync(volume, request.Measure, caller, cancellation);
        }

        if (request.HasMinIops)
        {
            await guarantees.PromiseAsync(name, request.MinIops, cancellation);
        }

        if (request.Limits is not null || request.HasIopsSize || request.Unlimited)
        {
            await context.Store.Settings.ChangeLimitsAsync(name, Change, cancellation);
        }

        volume = await context.Store.GetAsync(name, cancellation);
        new TierWishService(context).WarnOfGuarantee(volume, caller);
        return Describe(volume);

        VolumeLimits Change(VolumeLimits before) =>
            RateMessages.Change(
                request.Unlimited ? VolumeLimits.None : before,
                request.Limits,
                request.HasIopsSize ? request.IopsSize : null
            );
    }

    /// <summary>Tells the limits that a namespace's volumes share.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async Task<NamespaceQos> GetOfNamespaceAsync(
        GetNamespaceQosRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = NamespaceNames.Parse(request.Namespace);
        await context.Rights.RequireAsync(caller, pool, name, Access.Read, cancellation);
        return Describe(
            pool,
            name,
            (await context.Store.Namespaces.GetNamespaceAsync(pool, name, cancellation)).Limits
        );
    }

    /// <summary>Changes the limits that a namespace's volumes share, and waits until their gateways know.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async Task<NamespaceQos> SetOfNamespaceAsync(
        SetNamespaceQosRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = NamespaceNames.Parse(request.Namespace);
        await context.Rights.RequireAsync(caller, pool, null, Access.All, cancellation);
        VolumeLimits after = await context.Store.Namespaces.ChangeGroupLimitsAsync(
            pool,
            name,
            before =>
                RateMessages.Change(
                    request.Unlimited ? VolumeLimits.None : before,
                    request.Limits,
                    request.HasIopsSize ? request.IopsSize : null
                ),
            cancellation
        );
        return Describe(pool, name, after);
    }

    private static VolumeQos Describe(VolumeInfo volume) =>
        new()
        {
            Volume = volume.Name.ToString(),
            Limits = RateMessages.Describe(volume.Limits),
            IopsSize = volume.Limits.OperationBytes,
            MinIops = volume.GuaranteedOperations,
        };

    private static NamespaceQos Describe(string pool, string name, VolumeLimits limits) =>
        new()
        {
            Namespace = $"{pool}/{name}",
            Limits = RateMessages.Describe(limits),
            IopsSize = limits.OperationBytes,
        };

    // Measurements at the same time would share the pool, and each would note its share as all that the pool can do.
    private async Task MeasureInTurnAsync(VolumeInfo volume, bool anew, Caller caller, CancellationToken cancellation)
    {
        if (!_measuring.TryGetValue(volume.PoolId, out SemaphoreSlim? turn))
        {
            _measuring[volume.PoolId] = turn = new SemaphoreSlim(1);
        }

        await turn.WaitAsync(cancellation);
        try
        {
            var guarantees = new Guarantees(context.Store, volume.PoolId);
            if (anew || await guarantees.GetCapacityAsync(cancellation) == 0)
            {
                await guarantees.SetCapacityAsync(await MeasureAsync(volume, caller, cancellation), cancellation);
            }
        }
        finally
        {
            turn.Release();
        }
    }

    // A promise has to hold when the pool has lost its largest failure domain.
    private async Task<long> MeasureAsync(VolumeInfo volume, Caller caller, CancellationToken cancellation)
    {
        caller.Warn($"measuring pool {volume.Name.Pool} …");
        VolumeStore store = context.Store;
        double whole = await PoolProbe.MeasureAsync(store, volume.PoolId, s_measurement, store.Random, cancellation);
        ClusterMap map = context.Client.Map!;
        PoolInfo pool = map.FindPool(volume.PoolId)
            ?? throw new ServiceException(ErrorCode.NotFound, $"pool {volume.Name.Pool} was removed meanwhile");

        // The probe's objects are new, so they lie in the fastest tier that takes any.
        PoolInfo measured = map.TiersOf(pool).First(tier => pool.Tiering?.IsOpen(tier.Id) != false);
        long capacity = (long)(whole * UpmapBalancer.ShareWithoutLargestDomain(map, measured));
        caller.Warn($"{whole:0} writes a second; {capacity} without its largest failure domain");
        return capacity;
    }
}
