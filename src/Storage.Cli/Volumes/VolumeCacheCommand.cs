using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume cache</c>: write-back and read-ahead in the gateway.</summary>
internal static class VolumeCacheCommand
{
    public static Verb Build()
    {
        Argument<string> name = VolumeOutput.Name();
        var size = new Option<string?>("--size", "-s")
        {
            Description = "Bytes that may be acknowledged before they are durable, 1MiB to 256MiB; 'none' (default).",
            HelpName = "SIZE",
        };
        var stopped = new Option<bool>("--guest-stopped")
        {
            Description = "After a gateway died with writes in its cache: the guest no longer runs, serve it again.",
        };
        return new Verb(
            "cache",
            "Shows or changes a volume's cache in its gateway. With one, a gateway's death is a power cut for a guest "
                + "that writes: what it has not flushed may be lost.",
            "storage volume cache vm1 --size 32MiB",
            "storage volume cache vm1 --size none"
        )
        {
            name,
            size,
            stopped,
        }.Does(
            async (run, cancellation) =>
            {
                var request = new SetVolumeCacheRequest { Volume = run.Get(name), GuestStopped = run.Get(stopped) };
                if (run.Get(size) is { } text)
                {
                    request.Size = text is "none" or "off" ? 0 : Amount.ParseBytes(text, ServiceCalls.Warn);
                }

                Print(
                    run,
                    await run.CallAsync(
                        (services, caller) =>
                            request.HasSize || request.GuestStopped
                                ? services.Caches.SetAsync(request, caller, cancellation)
                                : services.Caches.GetAsync(new() { Volume = request.Volume }, caller, cancellation),
                        cancellation
                    )
                );
            }
        );
    }

    private static void Print(Invocation run, VolumeCache cache)
    {
        string size = cache.CacheBytes == 0 ? "no cache" : $"a cache of {Amount.Bytes(cache.CacheBytes)}";
        string state = cache.Unflushed ? "some writes may not be durable" : "all acknowledged writes are durable";
        run.Print(cache, $"volume {cache.Volume} has {size}; {state}");
    }
}
