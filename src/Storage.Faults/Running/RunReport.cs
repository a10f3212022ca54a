using System.Text.Json.Serialization;
using Storage.Faults.Scenarios;

namespace Storage.Faults.Running;

/// <summary>What became of a run, as <c>--json</c> prints it.</summary>
public sealed record RunReport
{
    /// <summary>The scenario's name.</summary>
    public required string Scenario { get; init; }

    /// <summary>The seed of the run's random choices.</summary>
    public required int Seed { get; init; }

    /// <summary>"nothing lost", or what is wrong.</summary>
    public required string Verdict { get; init; }

    /// <summary>Whether the run has passed; <see cref="Verdict"/> says why not.</summary>
    public required bool Ok { get; init; }

    /// <summary>Milliseconds from the start of the run to its verdict.</summary>
    public required long DurationMs { get; init; }

    /// <summary>The faults that were injected.</summary>
    public required IReadOnlyList<FaultLine> Faults { get; init; }

    /// <summary>Faults that could not be injected when their time came, with why.</summary>
    public required IReadOnlyList<string> Skipped { get; init; }

    /// <summary>What the clients did, with one line for each gateway.</summary>
    public required IReadOnlyList<ClientLine> Clients { get; init; }

    /// <summary>The different errors that clients were answered, with how often.</summary>
    public required IReadOnlyDictionary<string, int> Errors { get; init; }

    /// <summary>Longest time in which a client that read got nothing done.</summary>
    public required StallLine? LongestRead { get; init; }

    /// <summary>Longest time in which a client that wrote got nothing done.</summary>
    public required StallLine? LongestWrite { get; init; }

    /// <summary>From the last heal until the cluster was healthy; null if it did not become so.</summary>
    public required long? RecoveryMs { get; init; }

    /// <summary>Whether the scenario asked to kill all daemons before the data was read back.</summary>
    public required bool KilledAllAtEnd { get; init; }

    /// <summary>Blocks and keys.</summary>
    public required int Registers { get; init; }

    /// <summary>How many operations were checked.</summary>
    public required int Operations { get; init; }

    /// <summary>The blocks and keys whose answers cannot be explained.</summary>
    public required IReadOnlyList<ViolationLine> Violations { get; init; }

    /// <summary>The blocks and keys on which the checker gave up without a verdict.</summary>
    public required IReadOnlyList<string> Undecided { get; init; }

    /// <summary>What could not be read back in the end.</summary>
    public required IReadOnlyList<string> Unreadable { get; init; }

    /// <summary>What the scenario did not expect, besides loss.</summary>
    public required IReadOnlyList<string> Unexpected { get; init; }

    /// <summary>Health checks that may stay, and did: what the cluster found of the damage.</summary>
    public required IReadOnlyList<string> Health { get; init; }

    /// <summary>The first lines of health while the faults lasted, in their order.</summary>
    public IReadOnlyList<string> Headlines { get; init; } = [];

    /// <summary>Path of the file that records all operations.</summary>
    public required string History { get; init; }
}

/// <summary>A fault and the longest waits while it lasted or right after it.</summary>
public sealed record FaultLine(string What, long AtMs, long ForMs, long LongestReadMs, long LongestWriteMs);

/// <summary>What the clients of one gateway did.</summary>
/// <param name="Gateway">The gateway that they used.</param>
/// <param name="Operations">All of their operations, whatever the results.</param>
/// <param name="Reads">Of those, the reads.</param>
/// <param name="Writes">Of those, the writes.</param>
/// <param name="Others">Of those, the ones that are neither reads nor writes.</param>
/// <param name="Errors">Operations that were answered with an error.</param>
/// <param name="Unknown">Operations of which the client never learned whether they took effect.</param>
public sealed record ClientLine(
    string Gateway,
    int Operations,
    int Reads,
    int Writes,
    int Others,
    int Errors,
    int Unknown
);

/// <summary>A client that got nothing done for <c>Ms</c> milliseconds, from <c>AtMs</c> after the run's
/// start.</summary>
public sealed record StallLine(long Ms, long AtMs, string Client);

/// <summary>A block or key whose answers cannot be explained, with the operations on it around what
/// contradicts.</summary>
public sealed record ViolationLine(string Register, string Explanation, IReadOnlyList<string> Timeline);

/// <summary>Reads and writes a <see cref="RunReport"/> as JSON, with names in snake_case.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true)]
[JsonSerializable(typeof(RunReport))]
public sealed partial class RunReportJson : JsonSerializerContext;
