using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Paths;

/// <summary>Short forms of what the tests of paths do with sessions.</summary>
internal static class Blocks
{
    public const int Size = 512;

    public static TargetHost[] Hosts { get; } = [new("iqn.2026-01.test:one"), new("iqn.2026-01.test:two")];

    public static Task<Target> AddDiskAsync(this TargetSite site, string name = "disk") =>
        site.AddTargetAsync(name, TargetProtocol.Iscsi, Hosts);

    /// <summary>Exports a new volume, and opens it through the first two gateways for its first host.</summary>
    public static async Task<(TargetSession A, TargetSession B)> OpenBothAsync(this TargetSite site)
    {
        Target target = await site.AddDiskAsync();
        return (await site.A.OpenAsync(target), await site.B.OpenAsync(target));
    }

    /// <summary>Opens a volume as NBD does.</summary>
    public static async Task<VolumeSession> OpenPlainAsync(this TestGateway gateway, VolumeName volume) =>
        await gateway.Core.OpenAsync(volume.ToString(), new Initiator("10.0.0.1:5000", []), default);

    public static bool IsData(string objectName) =>
        objectName.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal);

    /// <summary>The value of a metric, whose name includes its labels.</summary>
    public static int Metric(this TestGateway gateway, string name)
    {
        var page = new MetricPage();
        gateway.Targets.WriteMetrics(page);
        string line = page.ToString().Split('\n').Single(each => each.StartsWith(name + " ", StringComparison.Ordinal));
        return int.Parse(line[name.Length..], CultureInfo.InvariantCulture);
    }

    /// <summary>A buffer of equal bytes, which is left to the collector.</summary>
    public static BufferSegment Filled(byte value, int length = Size)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(length);
        buffer.Span.Fill(value);
        return buffer.Slice(0, length);
    }

    public static async Task<TargetStatus> FillAsync(this TargetSession session, long offset, byte value) =>
        (await session.WriteAsync(offset, Filled(value))).Status;

    public static async Task<byte[]> ReadAsync(this TargetSession session, long offset, int length)
    {
        var read = new VolumeRead();
        Assert.Equal(TargetStatus.Ok, (await session.ReadAsync(offset, length, read)).Status);
        var bytes = new byte[length];
        read.CopyTo(bytes);
        read.Clear();
        return bytes;
    }

    /// <summary>Reads a block whose bytes are all equal.</summary>
    public static async Task<byte> ValueAtAsync(this TargetSession session, long offset) =>
        Assert.Single((await session.ReadAsync(offset, Size)).Distinct());

    /// <summary>Reads a block whose bytes are all equal, as NBD does.</summary>
    public static async Task<byte> ValueAtAsync(this VolumeSession session, long offset)
    {
        var read = new VolumeRead();
        Assert.Equal(ResultCode.Ok, await session.ReadAsync(offset, Size, read));
        var bytes = new byte[Size];
        read.CopyTo(bytes);
        read.Clear();
        return Assert.Single(bytes.Distinct());
    }

    public static Task<ResultCode> FillAsync(this VolumeSession session, long offset, byte value, int length = Size) =>
        session.WriteAsync(offset, Filled(value, length)).AsTask();

    public static async Task<TargetStatus> SwapAsync(this TargetSession session, long offset, int from, int to) =>
        (await session.CompareAndWriteAsync(offset, Filled((byte)from), Filled((byte)to))).Status;
}
