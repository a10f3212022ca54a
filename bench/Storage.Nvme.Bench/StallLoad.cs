using System.Text.Json.Nodes;
using Storage.Reactor;

namespace Storage.Nvme.Bench;

/// <summary>Writes blocks and reads them back, and notes the longest time that one command has taken.</summary>
internal sealed class StallLoad(ReactorLoop loop, MultipathHost host)
{
    private const int Depth = 8;

    private TimeSpan _longest;
    private long _operations;

    public Task RunAsync(CancellationToken stop) =>
        Workers.RunAsync(Enumerable.Range(0, Depth).Select(worker => WorkAsync(worker, stop)));

    /// <summary>The figures since the last report.</summary>
    public JsonObject Report()
    {
        var report = new JsonObject
        {
            ["operations"] = _operations,
            ["longest_seconds"] = _longest.TotalSeconds,
            ["portal"] = host.InUse?.ToString(),
        };
        (_operations, _longest) = (0, TimeSpan.Zero);
        return report;
    }

    // Each worker has one block. A write that a fenced gateway carried out late would show as older data in it.
    private async Task WorkAsync(int worker, CancellationToken stop)
    {
        var written = new byte[SpeedLoad.RequestBytes];
        var read = new byte[written.Length];
        long block = (long)worker * written.Length / host.BlockSize;
        while (!stop.IsCancellationRequested)
        {
            Random.Shared.NextBytes(written);
            await TimeAsync(path => path.WriteAsync(block, written));
            await TimeAsync(path => path.ReadAsync(block, read));
            if (!read.AsSpan().SequenceEqual(written))
            {
                throw new IOException($"block {block} does not hold what was last written to it");
            }
        }
    }

    private async Task TimeAsync(Func<NvmeHost, ValueTask<NvmeCompletion>> command)
    {
        TimeSpan start = loop.Now;
        await host.RunAsync(command);
        _longest = loop.Now - start > _longest ? loop.Now - start : _longest;
        _operations++;
    }
}
