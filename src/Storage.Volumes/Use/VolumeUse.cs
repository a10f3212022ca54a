using Storage.Block;
using static System.FormattableString;

namespace Storage.Volumes;

/// <summary>
/// What is true for one kind of client. Every refusal, warning and advice about a volume in use takes its words from
/// here, so a new kind of client has to answer each question.
/// </summary>
public sealed record VolumeUse
{
    /// <summary>The kind that it describes: one bit, or none.</summary>
    public required ClientKinds Kind { get; init; }

    /// <summary>The kind's name in JSON, such as <c>vhost</c>.</summary>
    public required string Name { get; init; }

    /// <summary>How an operator ends this use of a volume or snapshot, as an order.</summary>
    public required Func<VolumeName, string> Ending { get; init; }

    /// <summary>What is left to do after a volume has grown to so many bytes, in whole sentences.</summary>
    public required Func<VolumeName, long, string> AfterGrowth { get; init; }

    /// <summary>Whether a gateway ends its connection when it is asked to have clients reconnect.</summary>
    public required bool Reconnects { get; init; }

    /// <summary>The harm if its connection is ended in good order, as by a move; null if its requests only wait.
    /// </summary>
    public required string? WhenCut { get; init; }

    /// <summary>The harm if the name by which it has opened the volume goes; null if it follows the volume.</summary>
    public required string? WhenNameGoes { get; init; }

    /// <summary>The harm if it is detached by force, or its lock is broken.</summary>
    public required string WhenFenced { get; init; }

    /// <summary>What becomes of it while its only gateway is stopped.</summary>
    public required string WithoutGateway { get; init; }

    /// <summary>Why it does without the volume's cache, as in <c>it is mapped</c>; null if it uses it.</summary>
    public required string? WhyUncached { get; init; }

    /// <summary>All kinds.</summary>
    public static IReadOnlyList<VolumeUse> All { get; } =
    [
        new()
        {
            Kind = ClientKinds.Nbd,
            Name = "nbd",
            Ending = _ => "stop that guest or unplug its disk, or end that NBD client",
            AfterGrowth = (volume, size) =>
                Invariant(
                    $"""
                    An NBD guest sees the new size after these steps, if its disk has a reconnect delay:
                      storage volume reconnect {volume}
                      then, once the guest has used the disk again: block_resize in QEMU's monitor, or
                      virsh blockresize GUEST DISK {size}B
                    """
                ),
            Reconnects = true,
            WhenCut = "connections would be cut, so NBD guests without a reconnect delay would pause or lose the disk",
            WhenNameGoes = "NBD clients that ask for the old name would lose the disk at their next reconnect",
            WhenFenced = "NBD guests would get errors or pause",
            WithoutGateway = "an NBD guest waits for its reconnect delay and then pauses, unless its address moves",
            WhyUncached = null,
        },
        new()
        {
            Kind = ClientKinds.Vhost,
            Name = "vhost",
            Ending = _ => "stop that guest or unplug its disk",
            AfterGrowth = (_, _) => "Its vhost guest sees the new size by itself.",
            Reconnects = false,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "vhost guests would get errors until they are started again",
            WithoutGateway = "a vhost guest waits until this very gateway is back, so migrate it first",
            WhyUncached = null,
        },
        new()
        {
            Kind = ClientKinds.Iscsi,
            Name = "iscsi",
            Ending = _ => "unmount the disk on its iSCSI hosts, and log them out",
            AfterGrowth = (_, _) => "Its iSCSI hosts see the new size after a rescan.",
            Reconnects = false,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "iSCSI hosts would get errors or lose their path",
            WithoutGateway = "an iSCSI host waits for as long as its own settings say",
            WhyUncached = "it is exported by iSCSI or NVMe",
        },
        new()
        {
            Kind = ClientKinds.Nvme,
            Name = "nvme",
            Ending = volume =>
                "unmount the disk on its NVMe hosts, and disconnect them (a host that has mapped it says 'storage "
                + $"volume unmap {volume}')",
            AfterGrowth = (_, _) => "Its NVMe hosts see the new size by themselves.",
            Reconnects = false,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "NVMe hosts would get errors or lose their path",
            WithoutGateway = "an NVMe host waits for as long as its own settings say",
            WhyUncached = "it is exported by iSCSI or NVMe",
        },
        new()
        {
            Kind = ClientKinds.Mapping,
            Name = "mapping",
            Ending = volume => $"unmount it on that machine, and say 'storage volume unmap {volume}' there",
            AfterGrowth = (_, _) =>
                "Its mapped device grows by itself. Before Linux 6.16 a ublk device cannot: unmap and map it again.",
            Reconnects = true,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "mapped devices would fail until they are unmapped and mapped again",
            WithoutGateway = "a mapped device needs no block gateway",
            WhyUncached = "it is mapped",
        },
        new()
        {
            Kind = ClientKinds.Share,
            Name = "share",
            Ending = share =>
                "unmount it on all clients, and wait up to a minute until its gateway has closed it ('storage share "
                + $"clients {share}' lists them, and 'storage share evict {share} CLIENT' ends one that is gone)",
            AfterGrowth = (_, _) => "Its mounts see the new size by themselves.",
            Reconnects = false,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "mounts would wait until a gateway has opened the share again",
            WithoutGateway = "a mount that names this gateway waits, and others follow the share to the next one",
            WhyUncached = "it is a share",
        },
        new()
        {
            Kind = ClientKinds.Library,
            Name = "library",
            Ending = _ => "have that program close it",
            AfterGrowth = (_, _) => "Programs that use the library may use the new size from now on.",
            Reconnects = false,
            WhenCut = null,
            WhenNameGoes = null,
            WhenFenced = "programs would get errors until they open the volume again",
            WithoutGateway = "a program that uses the library needs no block gateway",
            WhyUncached = null,
        },
    ];

    // After All, which it reads. It has to hold for every kind.
    private static VolumeUse Unknown { get; } =
        Of(ClientKinds.Nbd).Single() with
        {
            Kind = ClientKinds.Unknown,
            Name = "unknown",
            Ending = _ => "stop that guest, or unmount and disconnect the disk there",
            WhenFenced = "guests would get errors from now on",
            WithoutGateway = "it waits, or pauses after its reconnect delay",
        };

    /// <summary>The uses of some kinds; none for <see cref="ClientKinds.Unknown"/>.</summary>
    public static IEnumerable<VolumeUse> Of(ClientKinds kinds) => All.Where(use => kinds.HasFlag(use.Kind));

    /// <summary>How some gateways use a volume, each way once. Of a gateway that does not tell, it is concluded from
    /// the volume as far as that goes.</summary>
    public static IReadOnlyList<VolumeUse> Of(VolumeInfo volume, IEnumerable<VolumeOpener> openers) =>
        [
            .. openers
                .SelectMany(opener =>
                    opener.Kinds != ClientKinds.Unknown ? Of(opener.Kinds)
                    : volume.IsShare && opener.Snapshot == 0 ? Of(ClientKinds.Share)
                    : opener.HasAnyHost ? Of(ClientKinds.Iscsi | ClientKinds.Nvme)
                    : [Unknown]
                )
                .Distinct(),
        ];

    /// <summary>How a volume itself is in use, whatever becomes of its snapshots.</summary>
    public static IReadOnlyList<VolumeUse> Of(VolumeInfo volume) =>
        Of(volume, volume.Openers.All.Where(opener => opener.Snapshot == 0));

    /// <summary>Tells an operator how to make some gateways close a volume or snapshot.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="name">The name of the volume or snapshot.</param>
    /// <param name="openers">The gateways; at least one.</param>
    public static string HowToEnd(VolumeInfo volume, VolumeName name, IReadOnlyList<VolumeOpener> openers) =>
        string.Join("; ", Of(volume, openers).Select(use => use.Ending(name)).Distinct())
        + (
            openers.Any(opener => opener.AbsentCount > 0)
                ? $"; if a client that is not connected is gone for good, say 'storage volume disconnect {name}'"
                : ""
        );

    /// <summary>Joins what some uses answer to one question; null if none has an answer.</summary>
    public static string? Join(IEnumerable<VolumeUse> uses, Func<VolumeUse, string?> answer) =>
        string.Join(", and ", uses.Select(answer).OfType<string>().Distinct()) is { Length: > 0 } text ? text : null;
}
