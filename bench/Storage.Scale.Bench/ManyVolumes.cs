using System.Diagnostics;
using Storage.Block;
using Storage.Client;

namespace Storage.Scale.Bench;

/// <summary>A pool of many volumes in a running cluster: how long commands take that concern them all, and what the
/// snapshots of one volume cost the writers of others.</summary>
internal static class ManyVolumes
{
    private const int Writers = 64;
    private static readonly TimeSpan s_phase = TimeSpan.FromSeconds(5);

    /// <param name="data">The folder of a local cluster.</param>
    /// <param name="program">The command <c>storage</c>.</param>
    /// <param name="count">Volumes to make, more than there are writers.</param>
    public static async Task RunAsync(string data, string program, int count)
    {
        await using StorageCluster cluster = await StorageCluster.ConnectAsync(data);
        await Parallel.ForAsync(
            0,
            count,
            new ParallelOptions { MaxDegreeOfParallelism = 32 },
            async (i, cancellation) => await cluster.CreateVolumeAsync($"v{i}", 1L << 30, cancellation)
        );
        StorageVolume[] open = await Task.WhenAll(
            Enumerable.Range(1, Writers).Select(i => cluster.OpenVolumeAsync($"v{i}"))
        );
        await WriteAsync(open); // takes the locks, and warms up
        Show($"4 KiB writes to {Writers} volumes", $"{await WriteAsync(open):F0} a second");

        Task<double> writes = WriteAsync(open);
        int snapshots = 0;
        for (; !writes.IsCompleted; snapshots++)
        {
            Task pace = Task.Delay(100);
            await cluster.CreateSnapshotAsync($"v0@s{snapshots}");
            await cluster.DeleteSnapshotAsync($"v0@s{snapshots}");
            await pace;
        }

        Show($"  while another one gets and loses {snapshots} snapshots", $"{await writes:F0} a second");
        foreach (StorageVolume volume in open)
        {
            await volume.DisposeAsync();
        }

        foreach (string words in (string[])["info v1", "ls", "ls --json", "du v1", "du", "du --json"])
        {
            var start = new ProcessStartInfo(program, ["--data", data, "volume", .. words.Split(' ')])
            {
                RedirectStandardOutput = true,
            };
            var watch = Stopwatch.StartNew();
            using Process command = Process.Start(start)!;
            await command.StandardOutput.ReadToEndAsync();
            await command.WaitForExitAsync();
            Show(
                $"volume {words}, among {count}",
                command.ExitCode == 0 ? $"{watch.Elapsed.TotalSeconds:F2} s" : "failed"
            );
        }
    }

    // Each volume has one write under way. Returns the writes a second.
    private static async Task<double> WriteAsync(StorageVolume[] volumes)
    {
        var block = new byte[4096];
        Random.Shared.NextBytes(block);
        var watch = Stopwatch.StartNew();
        int[] counts = await Task.WhenAll(
            volumes.Select(async volume =>
            {
                int done = 0;
                for (; watch.Elapsed < s_phase; done++)
                {
                    await volume.WriteAsync(Random.Shared.Next(256) * 4096L, block);
                }

                return done;
            })
        );
        return counts.Sum() / watch.Elapsed.TotalSeconds;
    }

    private static void Show(string what, string figure) => Console.WriteLine($"{what, -58}{figure}");
}
