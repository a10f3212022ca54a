using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;

namespace Storage.Cost.Bench;

/// <summary>Random requests of 4 KiB to a filled volume, through a gateway's core.</summary>
internal sealed class VolumeLoads(MeteredCluster cluster, string layout)
{
    private const int VolumeBytes = 64 << 20;
    private const int Block = 4096;
    private const int Requests = 1000;

    // A store treats a lasting load differently from a burst, and needs a quarter of a second to tell them apart.
    private static readonly TimeSpan s_leadIn = TimeSpan.FromMilliseconds(260);

    private readonly Random _random = new(2);
    private readonly byte[] _data = new byte[1 << 20];
    private VolumeSession _session = null!;
    private int _left;

    public void Measure()
    {
        cluster.Meter.Run(FillAsync);
        cluster.Meter.Rest();
        (bool, int)[] loads = layout == "copies" ? [(false, 32), (true, 32), (true, 1)] : [(false, 32), (true, 32)];
        foreach ((bool writes, int depth) in loads)
        {
            cluster.Meter.Measure(
                $"{layout} {(writes ? "write" : "read")} {depth}",
                Requests,
                writes,
                () =>
                {
                    _left = Requests;
                    return () => Task.WhenAll(Enumerable.Range(0, depth).Select(_ => WorkAsync(writes)));
                },
                writes ? s_leadIn : default
            );
        }
    }

    private static void Expect(ResultCode result)
    {
        if (result != ResultCode.Ok)
        {
            throw new IOException($"a request has ended with {result}");
        }
    }

    private async Task FillAsync()
    {
        _random.NextBytes(_data);
        var store = new VolumeStore(
            cluster.Client,
            cluster.Meter.Loop.TimeProvider,
            _random,
            new MemoryAuthority(cluster.Client)
        );
        await store.CreateAsync(VolumeName.Parse("disk"), VolumeBytes);
        _session = await new GatewayCore(store, new("gateway")).OpenAsync("disk", new("guest:1", []), default);
        for (long offset = 0; offset < VolumeBytes; offset += _data.Length)
        {
            BufferSegment data = CopyOfData(_data.Length);
            Expect(await _session.WriteAsync(offset, data));
            data.Buffer!.Release();
        }
    }

    private async Task WorkAsync(bool writes)
    {
        var read = new VolumeRead();
        while (_left-- > 0)
        {
            (long offset, TimeSpan began) = (_random.Next(VolumeBytes / Block) * Block, cluster.Meter.Loop.Now);
            BufferSegment data = writes ? CopyOfData(Block) : default;
            Expect(await (writes ? _session.WriteAsync(offset, data) : _session.ReadAsync(offset, Block, read)));
            VolumeOperation operation = writes ? VolumeOperation.Write : VolumeOperation.Read;
            _session.Count(operation, Block, ResultCode.Ok, cluster.Meter.Loop.Now - began);
            data.Buffer?.Release();
            read.Clear();
        }
    }

    private BufferSegment CopyOfData(int length)
    {
        BufferSegment data = BufferPool.Shared.Rent(length).Slice(0, length);
        _data.AsSpan(_random.Next(_data.Length - length), length).CopyTo(data.Span);
        return data;
    }
}
