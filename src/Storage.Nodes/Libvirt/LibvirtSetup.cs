using System.Text.Json.Serialization;
using Storage.Coding;
using Storage.Hosting.Configuration;

namespace Storage.Nodes.Libvirt;

/// <summary><c>setup.json</c>: what <c>libvirt setup</c> has found out about this hypervisor. The hook gets no options
/// from libvirt, so it goes by this file. Holds no secret.</summary>
public sealed record LibvirtSetup
{
    /// <summary>Where a hypervisor keeps this file, the links to its guests' sockets, and the hook's records.</summary>
    public const string UsualFolder = "/var/lib/storage-libvirt";

    private const string FileName = "setup.json";
    private const int FormatVersion = 1;

    /// <summary>The version of the file's format.</summary>
    public int Version { get; init; } = FormatVersion;

    /// <summary>The cluster's folder, as for <c>--data</c>.</summary>
    public required string Cluster { get; init; }

    /// <summary>The name to which volumes are attached, and by which gateways know this machine's guests.</summary>
    public required string Node { get; init; }

    /// <summary>How long a guest's start waits for the gateway and the cluster.</summary>
    public required int WaitSeconds { get; init; }

    /// <summary>The Unix socket of the API of this machine's gateway; null if it has no gateway.</summary>
    public string? ApiSocket { get; init; }

    /// <summary>The folder of that gateway's vhost-user sockets; null if it has none.</summary>
    public string? VhostFolder { get; init; }

    /// <summary>The Unix socket or the HOST:PORT that NBD disks use; null if none is known.</summary>
    public string? NbdServer { get; init; }

    /// <summary>The user as whom QEMU runs, if it was given access; null for root.</summary>
    public uint? QemuUser { get; init; }

    /// <summary>The folders and sockets whose access lists name <see cref="QemuUser"/> since the setup.</summary>
    public IReadOnlyList<string> Granted { get; init; } = [];

    /// <summary>The folder it was read from.</summary>
    [JsonIgnore]
    public string Folder { get; init; } = UsualFolder;

    /// <summary>The folder of the links that guests have as their sockets. It is the same on every hypervisor.
    /// </summary>
    [JsonIgnore]
    public string LinkFolder => Path.Combine(Folder, "disks");

    /// <summary>Reads the file; null if this machine was not set up.</summary>
    /// <exception cref="OperatorException">It is damaged or of another version.</exception>
    public static LibvirtSetup? TryRead(string folder = UsualFolder)
    {
        string path = Path.Combine(folder, FileName);
        if (JsonFile.TryRead(path, LibvirtJson.Default.LibvirtSetup) is not { } setup)
        {
            return null;
        }

        JsonFile.CheckVersion(path, setup.Version, FormatVersion);
        return setup with { Folder = folder };
    }

    /// <summary>Reads the file.</summary>
    /// <exception cref="OperatorException">There is none, or it is damaged.</exception>
    public static LibvirtSetup Read() =>
        TryRead() ?? throw new OperatorException("this hypervisor is not set up: run 'storage libvirt setup' first.");

    /// <summary>Whether the hook sees to a disk. It does so for a pasted one that uses this machine's gateway. Of other
    /// pasted disks it knows neither the cluster, nor the name under which their gateway sees this machine.</summary>
    public bool Manages(LibvirtDisk disk) =>
        !disk.IsShareable
        && (
            disk.Note is not null
            || (
                disk.Export is null
                    ? ApiSocket is not null && disk.Server == NbdServer
                    : Path.GetDirectoryName(disk.Source) is var folder
                        && (folder == LinkFolder || folder == VhostFolder)
            )
        );

    /// <summary>Replaces the file.</summary>
    internal void Write() => JsonFile.Publish(Path.Combine(Folder, FileName), this, LibvirtJson.Default.LibvirtSetup);
}

/// <summary>JSON of a hypervisor's files.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower, WriteIndented = true)]
[JsonSerializable(typeof(GuestMemo))]
[JsonSerializable(typeof(LibvirtSetup))]
[JsonSerializable(typeof(VolumeHold))]
internal sealed partial class LibvirtJson : JsonSerializerContext;
