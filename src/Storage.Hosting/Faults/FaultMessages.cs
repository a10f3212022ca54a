using System.Text.Json;
using System.Text.Json.Serialization;

namespace Storage.Hosting.Faults;

/// <summary>What a daemon is asked over its fault socket: one line of JSON, answered by one.</summary>
public sealed record FaultCommand
{
    internal const int FormatVersion = 1;

    /// <summary>The version of this protocol that the sender speaks.</summary>
    public int Version { get; init; } = FormatVersion;

    /// <summary>What is asked; it decides which other fields count.</summary>
    public required FaultAction Action { get; init; }

    /// <summary>The fault's name, by which it is healed; heal without one means all.</summary>
    public string? Name { get; init; }

    /// <summary>After how long it ends by itself, in milliseconds.</summary>
    public long DurationMs { get; init; }

    /// <summary>Cut: <c>mon</c>, <c>osd</c> or <c>client</c>; null for everyone.</summary>
    public string? PeerKind { get; init; }

    /// <summary>Cut: the peer's number; null for all of its kind.</summary>
    public ulong? PeerId { get; init; }

    /// <summary>Cut: what the peer sends is held.</summary>
    public bool Inbound { get; init; }

    /// <summary>Cut: what goes to the peer is held.</summary>
    public bool Outbound { get; init; }

    /// <summary>Cut: what the link suffers instead of carrying nothing; null for a full cut.</summary>
    public Messaging.Links.LinkDefect? Defect { get; init; }

    /// <summary>Slow disk: added to each operation.</summary>
    public long DelayMs { get; init; }

    /// <summary>Disk error: <c>read</c>, <c>write</c> or <c>sync</c>. Hung disk: also <c>all</c>.</summary>
    public string? Operation { get; init; }

    /// <summary>Used blocks: how many.</summary>
    public int Count { get; init; }

    /// <summary>Used blocks: which.</summary>
    public int Seed { get; init; }
}

/// <summary>What a daemon may be asked.</summary>
public enum FaultAction
{
    /// <summary>Changes nothing; the answer lists the faults in force.</summary>
    Status,

    /// <summary>Ends one fault, or all.</summary>
    Heal,

    /// <summary>Holds the messages from or to peers.</summary>
    Cut,

    /// <summary>Lets an OSD's store take no more data.</summary>
    DiskFull,

    /// <summary>Delays every operation of an OSD's disk.</summary>
    SlowDisk,

    /// <summary>Lets reads, writes or syncs of an OSD's disk fail.</summary>
    DiskError,

    /// <summary>Asks an OSD for places of blocks that hold data, so that the caller can damage them.</summary>
    UsedBlocks,

    /// <summary>Lets an OSD's disk keep its operations without an answer.</summary>
    HungDisk,

    /// <summary>Lets an OSD's disk confirm writes and drop them.</summary>
    LostWrites,

    /// <summary>Lets an OSD's disk put some writes in the wrong place.</summary>
    MisdirectedWrites,
}

/// <summary>A daemon's answer.</summary>
public sealed record FaultReply
{
    /// <summary>The version of this protocol that the daemon speaks.</summary>
    public int Version { get; init; } = FaultCommand.FormatVersion;

    /// <summary>Why it was refused; null if it was not.</summary>
    public string? Error { get; init; }

    /// <summary>Faults in force after the command.</summary>
    public IReadOnlyList<FaultInForce> Active { get; init; } = [];

    /// <summary>Used blocks: where they begin in the block file.</summary>
    public IReadOnlyList<long> Blocks { get; init; } = [];
}

/// <summary>A fault in force within a daemon.</summary>
/// <param name="Name">Its name.</param>
/// <param name="What">For people.</param>
/// <param name="RemainingMs">Until it ends by itself.</param>
public sealed record FaultInForce(string Name, string What, long RemainingMs);

/// <summary>Reads and writes the fault socket's lines, and refuses fields that it does not know.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    UseStringEnumConverter = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow
)]
[JsonSerializable(typeof(FaultCommand))]
[JsonSerializable(typeof(FaultReply))]
public sealed partial class FaultMessagesJson : JsonSerializerContext;
