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
        Meter meter = cluster.Meter;
        meter.IsFilling = true;
        meter.Run(FillAsync);
        meter.Rest();
        (meter.IsFilling, meter.DataBytes) = (false, _layout.VolumeBytes);
        foreach (Load load in _layout.Loads)
        {
            for (int round = 0; round < load.SettlingSeconds; round++)
            {
                meter.Run(Prepare(load with { Requests = 700 }));
                meter.Loop.RunFor(TimeSpan.FromSeconds(1));
            }

            meter.Measure($"{_layout.Name} {load}", load.Requests, load.Writes, () => Prepare(load), load.LeadIn);
        }
    }

    private static void Expect(ResultCode result)
    {
        if (result != ResultCode.Ok)
        {
            throw new IOException($"a request has ended with {result}");
        }
    }

    private Func<Task> Prepare(Load load)
    {
        _left = load.Requests;
        return () => Task.WhenAll(Enumerable.Range(0, load.Depth).Select(_ => WorkAsync(load)));
    }

    private long ChooseOffset(Load load)
    {
        int places = (int)(_layout.VolumeBytes / load.Bytes);
        int place =
            !load.IsSkewed ? _random.Next(places)
            : _random.Next(10) < 9 ? _random.Next(places / 10 * 9, places)
            : _random.Next(places / 10 * 9);
        return (long)place * load.Bytes;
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
        for (int at = 0; at < FillBytes; at += 4096)
        {
            _data.AsSpan(0, 4096).CopyTo(data.Span[at..]);
        }

        data.ComputeChecksum();
        for (long done = 0; done < _layout.VolumeBytes; done += FillBytes)
        {
            long offset = _layout.FillsBackwards ? _layout.VolumeBytes - FillBytes - done : done;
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
            long offset = ChooseOffset(load);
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
