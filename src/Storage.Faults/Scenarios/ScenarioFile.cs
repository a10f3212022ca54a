using System.Text.Json.Serialization;

namespace Storage.Faults.Scenarios;

// What may be left out is set, not init: generated deserialization gives every init property a value, and the defaults
// would be lost.

/// <summary>A scenario as it stands in its file, with names in snake_case. Times are written as in <c>500ms</c>,
/// <c>30s</c> or <c>2m</c>.</summary>
internal sealed record ScenarioFile
{
    public const int FormatVersion = 1;

    /// <summary>1.</summary>
    public required int Version { get; init; }

    /// <summary>One line for <c>fault ls</c>.</summary>
    public required string Description { get; init; }

    /// <summary>How long faults are injected.</summary>
    public required string Duration { get; init; }

    public WorkloadFile Workload { get; set; } = new();

    public required IReadOnlyList<StepFile> Steps { get; init; }

    /// <summary>After everything has healed, kill all daemons and start them again before all data is read
    /// back.</summary>
    public bool KillAllAtEnd { get; set; }

    public ExpectationFile Expect { get; set; } = new();
}

/// <summary>What clients do meanwhile.</summary>
public sealed record WorkloadFile
{
    /// <summary>Connections to the NBD gateway; 0 for none.</summary>
    public int NbdConnections { get; set; } = 3;

    /// <summary>Requests under way on each.</summary>
    public int NbdDepth { get; set; } = 4;

    /// <summary>Size of the volume in 4 KiB blocks.</summary>
    public int Blocks { get; set; } = 1024;

    /// <summary>Clients of the S3 gateway; 0 for none.</summary>
    public int S3Clients { get; set; } = 3;

    /// <summary>Keys that they share.</summary>
    public int S3Keys { get; set; } = 24;

    /// <summary>What each client waits after each operation.</summary>
    public string Pause { get; set; } = "10ms";
}

/// <summary>One fault, or the same one again and again.</summary>
internal sealed record StepFile
{
    /// <summary>When, from the start of the faults.</summary>
    public string At { get; set; } = "0s";

    /// <summary>Again after so long, until the scenario's duration is over.</summary>
    public string? Every { get; set; }

    /// <summary>A fault's name as on the command line, or <c>any</c>: one of <see cref="Among"/>.</summary>
    public required string Fault { get; init; }

    /// <summary>Whom, as on the command line; chosen anew each time. A step whose target cannot be had is left out and
    /// reported.</summary>
    public string? Target { get; set; }

    /// <summary>Cut: the other side; without one, everyone.</summary>
    public string? Peer { get; set; }

    /// <summary>Cut: only what the target sends is lost.</summary>
    public bool OneWay { get; set; }

    /// <summary>Cut: only this share of the packets is lost, 1 to 90 percent.</summary>
    public int? Loss { get; set; }

    /// <summary>Cut: only large frames are lost.</summary>
    public bool LargeFrames { get; set; }

    /// <summary>How long, or a range such as <c>2s-6s</c>; without it as long as on the command line.</summary>
    public string? For { get; set; }

    /// <summary>Slow disk: what each operation takes longer; default 50ms.</summary>
    public string? Delay { get; set; }

    /// <summary>Disk error: read, write (the default) or sync.</summary>
    public string? Operation { get; set; }

    /// <summary>Bit flip: blocks to damage; default 16.</summary>
    public int? Count { get; set; }

    /// <summary>Faults to choose from, each with its target and the rest.</summary>
    public IReadOnlyList<StepFile>? Among { get; set; }
}

/// <summary>What a run is measured against besides that nothing is lost.</summary>
internal sealed record ExpectationFile
{
    /// <summary>The longest that a client may get nothing done. Longer is reported, and an error with
    /// <c>--strict</c>.</summary>
    public string? Stall { get; set; }

    /// <summary>Whether clients may be answered with errors; broken connections are no errors.</summary>
    public bool Errors { get; set; }

    /// <summary>A regular expression for how health's first line begins at some time, in which <c>TARGET</c> stands
    /// for any daemon that a fault has hit; empty if health has nothing to say. A miss is reported, and an error with
    /// <c>--strict</c>.</summary>
    public string? Headline { get; set; }

    /// <summary>Codes of health checks that may stay; OSD_READ_ERRORS always may.</summary>
    public IReadOnlyList<string> Health { get; set; } = [];
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow,
    ReadCommentHandling = System.Text.Json.JsonCommentHandling.Skip,
    AllowTrailingCommas = true
)]
[JsonSerializable(typeof(ScenarioFile))]
internal sealed partial class ScenarioJson : JsonSerializerContext;
