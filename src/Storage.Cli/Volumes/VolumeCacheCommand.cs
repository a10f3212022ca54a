using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume cache</c>: write-back and read-ahead in the gateway.</summary>
internal static class VolumeCacheCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "cache",
            "Shows or changes a volume's cache in its gateway. With one, a gateway's death is a power cut for a guest "
                + "that writes: what it has not flushed may be lost.",
            "storage volume cache vm1 --size 32MiB",
            "storage volume cache vm1 --size none"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var size = verb.Option<string?>(
            "--size",
            "Bytes that may be acknowledged before they are durable, 1MiB to 256MiB; 'none' (default).",
            "SIZE",
            alias: "-s"
        );
        var stopped = verb.Option<bool>(
            "--guest-stopped",
            "After a gateway died with writes in its cache: the guest no longer runs, serve it again."
        );
        return verb.Does(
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
