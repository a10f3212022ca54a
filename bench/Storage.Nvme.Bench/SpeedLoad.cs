using System.Text.Json.Nodes;
using Storage.Reactor;

namespace Storage.Nvme.Bench;

/// <summary>Random reads or writes of 4 KiB over the whole namespace, 32 at a time on one queue.</summary>
internal static class SpeedLoad
{
    public const int RequestBytes = 4096;
    public const int Depth = 32;

    public static async Task<JsonObject> RunAsync(ReactorLoop loop, NvmeHost host, bool writes, TimeSpan duration)
    {
        int blocks = RequestBytes / host.BlockSize;
        long operations = 0;
        TimeSpan start = loop.Now;
        await Task.WhenAll(Enumerable.Range(0, Depth).Select(_ => WorkAsync()));
        return new JsonObject { ["operations"] = operations, ["seconds"] = (loop.Now - start).TotalSeconds };

        async Task WorkAsync()
        {
            var data = new byte[RequestBytes];
            Random.Shared.NextBytes(data);
            for (; loop.Now - start < duration; operations++)
            {
                long block = Random.Shared.NextInt64(host.BlockCount / blocks) * blocks;
                NvmeCompletion done = await (writes ? host.WriteAsync(block, data) : host.ReadAsync(block, data));
                NvmeCommandException.ThrowIfFailed(writes ? "Write" : "Read", done);
            }
        }
    }
}
