using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume top</c>: what clients do with volumes at the moment.</summary>
internal static class VolumeTopCommand
{
    // Gateways report once a second.
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1.2);

    public static Verb Build()
    {
        var pool = new Argument<string>("POOL")
        {
            Description = "The pool.",
            DefaultValueFactory = _ => VolumeName.DefaultPool,
        };
        return new Verb(
            "top",
            "The busiest volumes, live; one look where the output is no terminal. Gateways report volumes that were "
                + "used during the last second.",
            "storage volume top",
            "storage volume top fast --json"
        )
        {
            pool,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    string wanted = run.Get(pool);
                    if (run.Json || Console.IsOutputRedirected)
                    {
                        IReadOnlyList<VolumeActivity> now = await ReadAsync(volumes, wanted, _ => true, cancellation)
                            .ConfigureAwait(false);
                        if (run.Json)
                        {
                            Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, now)));
                        }
                        else
                        {
                            run.Out.Write(Table(now));
                        }

                        return;
                    }

                    IReadOnlyList<VolumeActivity> before = [];
                    await Terminal
                        .RedrawAsync(
                            run,
                            s_interval,
                            async page =>
                            {
                                IReadOnlyList<VolumeActivity> now = await volumes
                                    .Settings.ListActivityAsync(wanted, cancellation)
                                    .ConfigureAwait(false);
                                page.Write(Table(Moved(before, now)));
                                before = now;
                            },
                            cancellation
                        )
                        .ConfigureAwait(false);
                }));
    }

    /// <summary>What happens at the moment. Takes two looks, if there is anything to see: what a dead gateway has left
    /// does not change.</summary>
    public static async Task<IReadOnlyList<VolumeActivity>> ReadAsync(
        VolumeStore volumes,
        string pool,
        Func<ulong, bool> isWanted,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<VolumeActivity> before = await LookAsync().ConfigureAwait(false);
        if (before.Count == 0)
        {
            return before;
        }

        await Task.Delay(s_interval, cancellation).ConfigureAwait(false);
        return Moved(before, await LookAsync().ConfigureAwait(false));

        async Task<IReadOnlyList<VolumeActivity>> LookAsync() =>
            [
                .. (await volumes.Settings.ListActivityAsync(pool, cancellation).ConfigureAwait(false)).Where(
                    activity => isWanted(activity.Session)
                ),
            ];
    }

    public static Table Table(IReadOnlyList<VolumeActivity> activity)
    {
        Table table = Terminal.Table(
            "VOLUME",
            ">READS/S",
            ">WRITES/S",
            ">READ/S",
            ">WRITTEN/S",
            ">READ TAKES",
            ">WRITE TAKES",
            ">HELD BACK",
            "GATEWAY"
        );
        foreach (VolumeActivity entry in activity)
        {
            LoadCounts counts = entry.Counts;
            table.Row(
                entry.Volume,
                Amount.Count(PerSecond(entry, counts.Reads)),
                Amount.Count(PerSecond(entry, counts.Writes)),
                Amount.Bytes(Math.Round(PerSecond(entry, counts.ReadBytes))),
                Amount.Bytes(Math.Round(PerSecond(entry, counts.WriteBytes))),
                Mean(counts.ReadTime, counts.Reads),
                Mean(counts.WriteTime, counts.Writes),
                Mean(counts.HeldBack, counts.Reads + counts.Writes),
                entry.Gateway
            );
        }

        return table;
    }

    public static void Write(Utf8JsonWriter writer, IReadOnlyList<VolumeActivity> activity)
    {
        writer.WriteStartArray();
        foreach (VolumeActivity entry in activity)
        {
            LoadCounts counts = entry.Counts;
            writer.WriteStartObject();
            writer.WriteString("volume", entry.Volume);
            writer.WriteString("gateway", entry.Gateway);
            writer.WriteNumber("period_ms", entry.Period.TotalMilliseconds);
            writer.WriteNumber("reads_per_second", PerSecond(entry, counts.Reads));
            writer.WriteNumber("writes_per_second", PerSecond(entry, counts.Writes));
            writer.WriteNumber("read_bytes_per_second", PerSecond(entry, counts.ReadBytes));
            writer.WriteNumber("write_bytes_per_second", PerSecond(entry, counts.WriteBytes));
            writer.WriteNumber("read_latency_ms", MeanMilliseconds(counts.ReadTime, counts.Reads));
            writer.WriteNumber("write_latency_ms", MeanMilliseconds(counts.WriteTime, counts.Writes));
            writer.WriteNumber("held_back_ms", MeanMilliseconds(counts.HeldBack, counts.Reads + counts.Writes));
            writer.WriteEndObject();
        }

        writer.WriteEndArray();
    }

    private static VolumeActivity[] Moved(IReadOnlyList<VolumeActivity> before, IReadOnlyList<VolumeActivity> now) =>
        [
            .. now.Where(entry =>
                    !before.Any(known => known.Session == entry.Session && known.Reports == entry.Reports)
                )
                .OrderByDescending(entry => entry.Counts.Reads + entry.Counts.Writes),
        ];

    private static double PerSecond(VolumeActivity entry, long count) =>
        count / Math.Max(entry.Period.TotalSeconds, 0.001);

    private static string Mean(TimeSpan time, long count) =>
        count == 0 ? "-" : string.Create(CultureInfo.InvariantCulture, $"{MeanMilliseconds(time, count):0.00} ms");

    private static double MeanMilliseconds(TimeSpan time, long count) =>
        count == 0 ? 0 : time.TotalMilliseconds / count;
}
