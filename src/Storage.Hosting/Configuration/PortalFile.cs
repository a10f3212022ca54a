using Storage.Coding;

namespace Storage.Hosting.Configuration;

/// <summary><c>portals.json</c> in a block gateway's folder: where it serves iSCSI and NVMe/TCP. The options of
/// <c>nbd run</c> say the same, and win. This is not part of <see cref="DaemonFile"/>, because release 1.3 refuses that
/// file if it has a key that it does not know.</summary>
public sealed record PortalFile
{
    private const string FileName = "portals.json";

    /// <summary>HOST:PORT for iSCSI, or <c>off</c>; null for the default.</summary>
    public string? IscsiListen { get; init; }

    /// <summary>HOST:PORT for NVMe/TCP, or <c>off</c>; null for the default.</summary>
    public string? NvmeListen { get; init; }

    /// <summary>HOST:PORT for NVMe's discovery controller, or <c>off</c>; null for the default.</summary>
    public string? NvmeDiscoveryListen { get; init; }

    /// <summary>The IP address that hosts are told; null for the one at which the gateway listens.</summary>
    public string? Announce { get; init; }

    /// <summary>Reads the file in a gateway's folder. Without a folder or a file, nothing is set.</summary>
    /// <exception cref="OperatorException">The file is damaged.</exception>
    public static PortalFile Read(string? folder) =>
        (folder is null ? null : JsonFile.TryRead(Path.Combine(folder, FileName), ConfigurationJson.Default.PortalFile))
        ?? new();

    /// <summary>Writes the file into a gateway's folder, which must exist.</summary>
    public void Write(string folder) =>
        JsonFile.Write(Path.Combine(folder, FileName), this, ConfigurationJson.Default.PortalFile);

    /// <summary>These settings, and the others' where these say nothing.</summary>
    public PortalFile Over(PortalFile others) =>
        new()
        {
            IscsiListen = IscsiListen ?? others.IscsiListen,
            NvmeListen = NvmeListen ?? others.NvmeListen,
            NvmeDiscoveryListen = NvmeDiscoveryListen ?? others.NvmeDiscoveryListen,
            Announce = Announce ?? others.Announce,
        };
}
