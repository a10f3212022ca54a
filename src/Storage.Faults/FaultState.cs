using System.Text.Json.Serialization;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;

namespace Storage.Faults;

/// <summary>A fault that was injected and is to be healed.</summary>
public sealed record ActiveFault
{
    /// <summary>The name by which it is healed.</summary>
    public required string Id { get; init; }

    /// <summary>What was done, and so how it is healed.</summary>
    public required FaultKind Kind { get; init; }

    /// <summary>For people.</summary>
    public required string What { get; init; }

    /// <summary>Names of the daemons that it was aimed at.</summary>
    public required IReadOnlyList<string> Targets { get; init; }

    /// <summary>Every daemon that was told something.</summary>
    public required IReadOnlyList<string> Involved { get; init; }

    /// <summary>When it was injected, in milliseconds since 1970.</summary>
    public required long StartedUnixMs { get; init; }

    /// <summary>When it is due to be healed, in milliseconds since 1970.</summary>
    public required long UntilUnixMs { get; init; }

    /// <summary>The process that heals it if nobody else does.</summary>
    public int Healer { get; init; }
}

internal sealed record FaultFile
{
    public int Version { get; init; } = FaultState.FormatVersion;

    public IReadOnlyList<ActiveFault> Faults { get; init; } = [];
}

/// <summary>
/// <c>run/faults.json</c> of a local cluster: what was injected and not yet healed, so that any later command can heal
/// it, whatever became of the one that injected it.
/// </summary>
public sealed class FaultState(ClusterFile cluster)
{
    internal const int FormatVersion = 1;

    private string Folder => Path.Combine(cluster.Folder, "run");

    private string FilePath => Path.Combine(Folder, "faults.json");

    /// <summary>The faults that are not healed yet; none if there is no file. A damaged file, or one of another
    /// version, is an <see cref="Coding.OperatorException"/>.</summary>
    public IReadOnlyList<ActiveFault> Read()
    {
        FaultFile file = JsonFile.TryRead(FilePath, FaultStateJson.Default.FaultFile) ?? new FaultFile();
        JsonFile.CheckVersion(FilePath, file.Version, FormatVersion);
        return file.Faults;
    }

    internal Task AddAsync(ActiveFault fault, CancellationToken cancellation) =>
        ChangeAsync(faults => [.. faults.Where(other => other.Id != fault.Id), fault], cancellation);

    internal Task RemoveAsync(string id, CancellationToken cancellation) =>
        ChangeAsync(faults => [.. faults.Where(fault => fault.Id != id)], cancellation);

    private async Task ChangeAsync(
        Func<IReadOnlyList<ActiveFault>, IReadOnlyList<ActiveFault>> change,
        CancellationToken cancellation
    )
    {
        Directory.CreateDirectory(Folder);
        using IDisposable held = await LocalLock
            .TakeAsync(Path.Combine(Folder, "faults.lock"), waits: null, cancellation)
            .ConfigureAwait(false);
        JsonFile.Write(FilePath, new FaultFile { Faults = change(Read()) }, FaultStateJson.Default.FaultFile);
    }
}

[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    WriteIndented = true,
    UseStringEnumConverter = true,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow
)]
[JsonSerializable(typeof(FaultFile))]
internal sealed partial class FaultStateJson : JsonSerializerContext;
