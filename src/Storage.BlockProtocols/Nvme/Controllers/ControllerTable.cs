using System.Runtime.CompilerServices;
using Storage.Gateway;

namespace Storage.Nvme;

/// <summary>
/// The controllers of this gateway, by subsystem. A host refuses a second path whose controller id it already has for
/// the subsystem, so each portal gives out ids from a range of its own.
/// </summary>
/// <param name="first">The table of the first loop; null on that loop. All controllers of a subsystem are on one loop.
/// </param>
internal sealed class ControllerTable(ControllerTable? first)
{
    private const int HighestId = 0xFFEF;

    private readonly Dictionary<string, List<SubsystemController>> _subsystems = [];
    private readonly TenantCounts _tenants = first?._tenants ?? new();

    // Ids go round on all loops together, so that a late I/O queue does not find a newer controller under its id.
    private readonly StrongBox<uint> _drawn = first?._drawn ?? new();
    private int _discoveryId;

    public int Count => _subsystems.Values.Sum(controllers => controllers.Count);

    /// <summary>An id for a discovery controller. No queue joins one of those, so it need not be unique.</summary>
    public ushort NextDiscoveryId() => (ushort)(_discoveryId = (_discoveryId % HighestId) + 1);

    /// <summary>Adds a controller. If all ids are taken, the oldest controller whose host has not authenticated makes
    /// room.</summary>
    /// <returns>Null if there is no room.</returns>
    public SubsystemController? TryAdd(string subsystem, ushort portal, Func<ushort, SubsystemController> create)
    {
        if (_subsystems.GetValueOrDefault(subsystem) is { Count: NvmeLimits.ControllersPerPortal } full)
        {
            if (full.Find(controller => !controller.IsOpen) is not { } oldest)
            {
                return null;
            }

            oldest.End("another controller took its place before it had authenticated");
        }

        ushort id;
        do
        {
            uint index = (Interlocked.Increment(ref _drawn.Value) - 1) % NvmeLimits.ControllersPerPortal;
            id = (ushort)(((portal - 1) * NvmeLimits.ControllersPerPortal) + index + 1);
        } while (Find(subsystem, id) is not null);

        SubsystemController added = create(id);
        _subsystems.TryAdd(subsystem, []);
        _subsystems[subsystem].Add(added);
        return added;
    }

    public SubsystemController? Find(string subsystem, ushort id) =>
        _subsystems.GetValueOrDefault(subsystem)?.Find(controller => controller.Id == id);

    /// <summary>Judges a controller whose host has authenticated. An open controller is never displaced, so the limits
    /// leave room for others.</summary>
    /// <returns>Why it may not open its volume; null if it may, and then it is counted and has to open it.
    /// </returns>
    public string? CountOrRefuse(SubsystemController controller)
    {
        (string subsystem, string host) = (controller.Target.Name, controller.Host.Name);
        if (
            _subsystems[subsystem].Count(other => other.IsOpen && other.Host.Name == host)
            >= NvmeLimits.ControllersPerHost
        )
        {
            return $"{host} has {NvmeLimits.ControllersPerHost} controllers of {subsystem}";
        }

        // A tenant can add any number of targets and hosts. Their queues get half of the connections.
        int share = Math.Max(1, controller.Server.Options.MaxConnections / 2 / (1 + NvmeLimits.IoQueues));
        return controller.Host.AddedBy is { } tenant && !_tenants.TryAdd(tenant, share)
            ? $"the hosts that {tenant} has added have {share} controllers at this gateway"
            : null;
    }

    public void Remove(SubsystemController controller)
    {
        List<SubsystemController> controllers = _subsystems[controller.Target.Name];
        controllers.Remove(controller);
        if (controller is { IsOpen: true, Host.AddedBy: { } tenant })
        {
            _tenants.Remove(tenant);
        }

        if (controllers.Count == 0)
        {
            _subsystems.Remove(controller.Target.Name);
        }
    }
}
