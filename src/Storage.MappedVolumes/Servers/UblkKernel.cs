using Storage.Gateway;
using Storage.Reactor;
using Storage.Ublk;

namespace Storage.MappedVolumes.Servers;

/// <summary>Linux's ublk driver.</summary>
internal sealed class UblkKernel : ILocalKernel
{
    public MapTransport Transport => MapTransport.Ublk;

    public string? WhyNotUsable() =>
        KernelFiles.WhyNotLoaded("ublk_drv", UblkControl.Path) is { } reason
            ? $"{reason}. Use Linux 6.5 or later with CONFIG_BLK_DEV_UBLK"
            : UblkControl.WhyNotUsable();

    public string? WhyNotResizable() =>
        UblkControl.CanResize
            ? null
            : "a ublk device cannot grow before Linux 6.16: unmap the volume and map it again, with --via nbd or "
                + "--via nvme if it is to grow while it is in use";

    public string? FindDisk(ulong cookie, string? likely) => UblkControl.FindDisk(cookie, likely);

    public void Remove(MapFolder map) => UblkControl.Remove(map.Record.Cookie);

    public Task<IServedDisk> ServeAsync(ReactorLoop loop, MapFolder map, ServedVolume volume) =>
        ServeAsync(loop, map.Record, volume.Session);

    public async Task<IServedDisk?> FailAsync(ReactorLoop loop, MapFolder map) =>
        await ServeAsync(loop, map.Record, null);

    private static async Task<IServedDisk> ServeAsync(ReactorLoop loop, MapRecord record, VolumeSession? session) =>
        new Disk(await UblkDisk.ServeAsync(loop, record.Cookie, session, record.BlockSize, record.ReadOnly));

    private sealed class Disk(UblkDisk disk) : IServedDisk
    {
        public string Name => disk.Name;

        public bool IsCutOff => disk.IsGone;

        public Task<bool> TryResizeAsync(long size) => disk.TryResizeAsync(size);

        public Task DrainAsync() => disk.DrainAsync();
    }
}
