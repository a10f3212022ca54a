using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>How hosts keep out of each other's way.</summary>
internal enum SharingMode
{
    /// <summary>Compare-and-write, and persistent reservations for which each path registers.</summary>
    ScsiPaths,

    /// <summary>The same, with one registration for all portals.</summary>
    ScsiAllPorts,

    /// <summary>Compare-and-write, and NVMe's reservations.</summary>
    Nvme,

    /// <summary>Plain writes under RESERVE(6), as ESXi makes them without compare-and-write.</summary>
    Reserve6,
}

/// <summary>What the hosts and the operator of one target know together. It outlives the gateways.</summary>
internal sealed class TargetModel(SharingMode mode, ReservationType type, int hosts)
{
    /// <summary>The key that holds the reservation at first. It belongs to no running host.</summary>
    public const ulong FirstHolderKey = 0x99;

    /// <summary>Bytes of a block.</summary>
    public const int BlockBytes = 512;

    /// <summary>Where the hosts' own blocks begin. The counter is at 0, in another object.</summary>
    public const long HostBlocksAt = 1 << 19;

    private ushort _lastPortal;

    public SharingMode Mode => mode;

    /// <summary>The type of the persistent reservation, which passes from host to host and is never released.</summary>
    public ReservationType Type => type;

    public TargetProtocol Protocol => mode == SharingMode.Nvme ? TargetProtocol.Nvme : TargetProtocol.Iscsi;

    public CounterModel Counter { get; } = new();

    public HostModel[] Hosts { get; } = [.. Enumerable.Range(0, hosts).Select(number => new HostModel(number))];

    /// <summary>The target's <see cref="Target.Name"/>.</summary>
    public string TargetName { get; set; } = "";

    /// <summary>The size that the last resize has set.</summary>
    public long Size { get; set; }

    /// <summary>The faults have ended. Hosts now only follow what gateways say of the paths.</summary>
    public bool IsCalm { get; set; }

    /// <summary>Requests in a row that went through the same portal.</summary>
    public int Streak { get; private set; }

    /// <summary>A host's iSCSI name or NQN.</summary>
    public string NameOf(HostModel host) => $"{(mode == SharingMode.Nvme ? "nqn" : "iqn")}.2026-01.test:{host.Name}";

    /// <summary>Who a host is at a portal.</summary>
    public Nexus NexusOf(HostModel host, ushort portal) =>
        mode == SharingMode.Nvme
            ? Nexus.OfNvme(NameOf(host), [.. Enumerable.Repeat((byte)host.Key, 16)])
            : Nexus.OfIscsi(NameOf(host), 1, portal);

    /// <summary>A host sends a request that needs the lock.</summary>
    public void NoteUse(ushort portal) => (Streak, _lastPortal) = (portal == _lastPortal ? Streak + 1 : 1, portal);
}
