using Storage.Reactor;

namespace Storage.MappedVolumes.Servers;

/// <summary>Disks of ublk and NBD show that their server has died only when a request times out. Slow requests do not
/// fail by this.</summary>
internal static class RequestTimeout
{
    private const string Milliseconds = "5000";

    // The write waits until the disk's requests have ended. So it must not run on the loop that serves them, and is
    // spared a disk that has the setting from an earlier server.
    public static void Shorten(string disk)
    {
        try
        {
            string setting = $"/sys/block/{disk}/queue/io_timeout";
            if (KernelFiles.TryRead(setting) != Milliseconds)
            {
                KernelFiles.Write(setting, Milliseconds);
            }
        }
        catch (IoException e)
        {
            MapServer.Log($"requests may wait for 30 s when this server restarts: {e.Message}");
        }
    }
}
