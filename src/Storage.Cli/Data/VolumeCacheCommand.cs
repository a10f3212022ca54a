using System.CommandLine;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;

namespace Storage.Cli.Data;

/// <summary><c>volume cache</c>: write-back and read-ahead in the gateway.</summary>
internal static class VolumeCacheCommand
{
    public static Verb Build()
    {
        Argument<string> name = VolumeCommands.Name();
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
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    if (run.Get(size) is { } text)
                    {
                        await volumes
                            .Settings.SetCacheAsync(
                                wanted,
                                text is "none" or "off" ? 0 : Amount.ParseBytes(text),
                                cancellation
                            )
                            .ConfigureAwait(false);
                    }

                    if (run.Get(stopped))
                    {
                        await volumes.Settings.ForgetUnflushedAsync(wanted, cancellation).ConfigureAwait(false);
                    }

                    Print(run, await volumes.GetAsync(wanted, cancellation).ConfigureAwait(false));
                }));
    }

    private static void Print(Invocation run, VolumeInfo info)
    {
        if (run.Json)
        {
            Console.Out.WriteLine(
                MessageJson.Write(writer =>
                {
                    writer.WriteStartObject();
                    writer.WriteString("volume", info.Name.ToString());
                    writer.WriteNumber("cache_bytes", info.CacheBytes);
                    writer.WriteBoolean("unflushed", info.UnflushedBy != 0);
                    writer.WriteEndObject();
                })
            );
            return;
        }

        string cache = info.CacheBytes == 0 ? "no cache" : $"a cache of {Amount.Bytes(info.CacheBytes)}";
        string state = info.UnflushedBy == 0 ? "all acknowledged writes are durable" : "some writes may not be durable";
        run.Out.WriteLine($"volume {info.Name} has {cache}; {state}");
    }
}
