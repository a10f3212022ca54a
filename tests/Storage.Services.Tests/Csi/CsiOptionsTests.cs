using Storage.Coding;
using Xunit;

namespace Storage.Csi.Tests;

public sealed class CsiOptionsTests
{
    private static readonly CsiOptions s_valid = new() { SocketPath = "/csi/csi.sock", ClusterFolder = "/cluster" };

    [Theory]
    [InlineData("unix:///csi/csi.sock")]
    [InlineData("unix:/csi/csi.sock")]
    [InlineData("/csi/csi.sock")]
    public void AnEndpointNamesAUnixSocket(string endpoint) =>
        Assert.Equal("/csi/csi.sock", CsiOptions.ParseEndpoint(endpoint));

    [Theory]
    [InlineData(null)]
    [InlineData("")]
    [InlineData("tcp://127.0.0.1:10000")]
    public void OtherEndpointsAreRefused(string? endpoint) =>
        Assert.Throws<OperatorException>(() => CsiOptions.ParseEndpoint(endpoint));

    [Theory]
    [InlineData("zone")]
    [InlineData("zone=")]
    [InlineData("Example.com/zone=a")]
    [InlineData("zone=a", "Zone=b")]
    public void AMalformedTopologyIsRefused(params string[] segments) =>
        Assert.Throws<OperatorException>(() => CsiOptions.ParseTopology(segments));

    [Fact]
    public void NamesAreChecked()
    {
        (s_valid with { NodeName = "worker-1.example.com" }).Check();
        Assert.Throws<OperatorException>((s_valid with { NodeName = "a b" }).Check);
        Assert.Throws<OperatorException>((s_valid with { DriverName = "csi." }).Check);
        Assert.Throws<OperatorException>((s_valid with { Namespace = "a/b" }).Check);
    }
}
