using System.Net;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Targets.Tests;

/// <summary>The portals of a test's gateways, the same for both protocols. Used on their loop.</summary>
public sealed class MemoryPortals
{
    private readonly List<TargetPortal> _all = [];

    private event Action? Changed;

    /// <summary>Adds a portal on loopback, with the next id and the port 3260.</summary>
    /// <returns>The portals as that gateway sees them.</returns>
    public IPortals Add(string gateway)
    {
        _all.Add(new TargetPortal((ushort)(_all.Count + 1), gateway, IPAddress.Loopback, 3260, IsUp: true));
        Changed?.Invoke();
        return new View(this, _all.Count - 1);
    }

    /// <summary>Changes a portal, for example to the port that its server has got, and tells all gateways.</summary>
    public void Edit(ushort id, Func<TargetPortal, TargetPortal> edit)
    {
        _all[id - 1] = edit(_all[id - 1]);
        Changed?.Invoke();
    }

    private sealed class View(MemoryPortals portals, int own) : IPortals
    {
        public event Action? Changed
        {
            add => portals.Changed += value;
            remove => portals.Changed -= value;
        }

        public TargetPortal Own(TargetProtocol protocol) => portals._all[own];

        public IReadOnlyList<TargetPortal> All(TargetProtocol protocol) => [.. portals._all];
    }
}
