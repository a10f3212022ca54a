using Storage.Security.Nvme;

namespace Storage.Nvme;

/// <summary>Who an <see cref="NvmeHost"/> is, and what it asks of the controller.</summary>
/// <param name="SubsystemName">The NQN of the subsystem, or <see cref="ConnectRequest.DiscoveryName"/>.</param>
/// <param name="HostName">The NQN of the host.</param>
public sealed record NvmeHostOptions(string SubsystemName, string HostName)
{
    /// <summary>The identifier that reservations go by. The default is a random one.</summary>
    public Guid HostId { get; init; } = Guid.NewGuid();

    /// <summary>The digests to ask for. The default is none.</summary>
    public PduFlags Digests { get; init; }

    /// <summary>How many I/O queues to connect. The default is 1.</summary>
    public int IoQueues { get; init; } = 1;

    /// <summary>Entries of each I/O queue, which is one more than may be under way. The default is 128.</summary>
    public int QueueSize { get; init; } = 128;

    /// <summary>The keep-alive timeout. The host sends Keep Alive twice within it, and closes its connections if one
    /// stays unanswered for as long. The default, zero, turns this off.</summary>
    public TimeSpan KeepAlive { get; init; }

    /// <summary>The most bytes that an I/O command carries in its capsule, if the controller takes as many. With 0 all
    /// data waits for R2T.</summary>
    public int InCapsuleLimit { get; init; } = int.MaxValue;

    /// <summary>Lets the controller end a read without a response.</summary>
    public bool DisablesFlowControl { get; init; }

    /// <summary>The host's key for DH-HMAC-CHAP; null if it has none.</summary>
    public DhChapKey? Secret { get; init; }

    /// <summary>The key that the controller has to prove; null if it need not.</summary>
    public DhChapKey? ControllerSecret { get; init; }

    /// <summary>The hash functions to offer for DH-HMAC-CHAP. The default is all.</summary>
    public IReadOnlyList<NvmeHash> Hashes { get; init; } = [NvmeHash.Sha256, NvmeHash.Sha384, NvmeHash.Sha512];

    /// <summary>The groups to offer for DH-HMAC-CHAP. The default is all.</summary>
    public IReadOnlyList<DhGroup> Groups { get; init; } = Enum.GetValues<DhGroup>();
}
