using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;

namespace Storage.Cost.Bench;

/// <summary>Random requests to a filled volume, through a gateway's core.</summary>
internal sealed class VolumeLoads(MeteredCluster cluster)
{
    private const int FillBytes = 4 << 20;

    private readonly Layout _layout = cluster.Layout;
    private readonly Random _random = new(2);
    private readonly byte[] _data = new byte[2 << 20];
    private VolumeSession _session = null!;
    private int _left;

    public void Measure()
    {
        cluster.Meter.Run(FillAsync);
        cluster.Meter.Rest();
        foreach (Load load in _layout.Loads)
        {
            cluster.Meter.Measure(
                $"{_layout.Name} {load}",
                load.Requests,
                load.Writes,
                () =>
                {
                    _left = load.Requests;
                    return () => Task.WhenAll(Enumerable.Range(0, load.Depth).Select(_ => WorkAsync(load)));
                },
                load.LeadIn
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
        await store.CreateAsync(VolumeName.Parse("disk"), _layout.VolumeBytes, _layout.ObjectOrder);
        _session = await new GatewayCore(store, new("gateway")).OpenAsync("disk", new("guest:1", []), default);
        BufferSegment data = BufferPool.Shared.Rent(FillBytes).Slice(0, FillBytes);
        for (int at = 0; at < FillBytes; at += CountedDisk.Filler.Length)
        {
            CountedDisk.Filler.CopyTo(data.Span[at..]);
        }

        data.ComputeChecksum();
        for (long offset = 0; offset < _layout.VolumeBytes; offset += FillBytes)
        {
            Expect(await _session.WriteAsync(offset, data));
        }

        data.Buffer!.Release();
    }

    private async Task WorkAsync(Load load)
    {
        var read = new VolumeRead();
        (bool writes, int bytes) = (load.Writes, load.Bytes);
        while (_left-- > 0)
        {
            long offset = (long)_random.Next((int)(_layout.VolumeBytes / bytes)) * bytes;
            TimeSpan began = cluster.Meter.Loop.Now;
            BufferSegment data = writes ? CopyOfData(bytes) : default;
            Expect(await (writes ? _session.WriteAsync(offset, data) : _session.ReadAsync(offset, bytes, read)));
            VolumeOperation operation = writes ? VolumeOperation.Write : VolumeOperation.Read;
            _session.Count(operation, bytes, ResultCode.Ok, cluster.Meter.Loop.Now - began);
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
