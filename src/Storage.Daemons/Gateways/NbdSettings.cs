using Storage.Hosting.Configuration;

namespace Storage.Daemons.Gateways;

/// <summary>What the command line of an NBD gateway says.</summary>
public sealed record NbdSettings
{
    /// <summary>Name of the folder with passphrases in a gateway's data folder.</summary>
    public const string KeyFolderName = "keys";

    /// <summary>Bytes that the requests of all clients may hold together; null for the default.</summary>
    public long? RequestMemory { get; init; }

    /// <summary>The loops that it may use, 1 to <see cref="Gateway.GatewayLoops.Most"/>.</summary>
    public int Loops { get; init; } = 1;

    /// <summary>Path of a Unix socket to listen at as well; null for none.</summary>
    public string? Socket { get; init; }

    /// <summary>The folder of its vhost-user sockets, which no other gateway may use; null for the default.</summary>
    public string? VhostFolder { get; init; }

    /// <summary>As for <see cref="VolumeKeys"/>.</summary>
    public string? KeyFolder { get; init; }

    /// <summary>As for <see cref="VolumeKeys"/>.</summary>
    public string? KeyCommand { get; init; }

    /// <summary>Where it serves iSCSI and NVMe/TCP. For what is not set here, its folder's file counts.</summary>
    public PortalFile Portals { get; init; } = new();
}
