namespace Storage.Nvme;

/// <summary>
/// The controllers of this gateway, by subsystem. A host refuses a second path whose controller id it already has for
/// the subsystem, so each portal gives out ids from a range of its own.
/// </summary>
internal sealed class ControllerTable
{
    private const int HighestId = 0xFFEF;

    private readonly Dictionary<string, List<SubsystemController>> _subsystems = [];
    private int _nextIndex; // goes round, so that a late I/O queue does not find a newer controller under its id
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
            id = (ushort)(((portal - 1) * NvmeLimits.ControllersPerPortal) + _nextIndex + 1);
            _nextIndex = (_nextIndex + 1) % NvmeLimits.ControllersPerPortal;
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
    /// <returns>Why it may not open its volume; null if it may.</returns>
    public string? WhyTooMany(SubsystemController controller)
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
        return
            controller.Host.AddedBy is { } tenant
            && _subsystems.Values.Sum(all => all.Count(other => other.IsOpen && other.Host.AddedBy == tenant)) >= share
            ? $"the hosts that {tenant} has added have {share} controllers at this gateway"
            : null;
    }

    public void Remove(SubsystemController controller)
    {
        List<SubsystemController> controllers = _subsystems[controller.Target.Name];
        controllers.Remove(controller);
        if (controllers.Count == 0)
        {
            _subsystems.Remove(controller.Target.Name);
        }
    }
}
