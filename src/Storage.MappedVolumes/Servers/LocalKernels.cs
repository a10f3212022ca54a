namespace Storage.MappedVolumes.Servers;

/// <summary>The transports that need a server on this machine.</summary>
internal static class LocalKernels
{
    /// <summary>The driver of a transport; null if the transport needs no server.</summary>
    public static ILocalKernel? Of(MapTransport? transport) =>
        transport switch
        {
            MapTransport.Ublk => new UblkKernel(),
            MapTransport.Nbd => new NbdKernel(),
            MapTransport.Fuse => new FuseKernel(),
            _ => null,
        };
}
