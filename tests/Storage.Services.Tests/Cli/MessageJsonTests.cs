using Storage.Cli.Commands;
using Storage.Contracts;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class MessageJsonTests
{
    [Fact]
    public void AGatewaysLastSignOfLifeIsNullOnlyIfTheGatewayHasEnded()
    {
        Assert.DoesNotContain("gateway_last_seen", MessageJson.Write(new Opener()));
        Assert.Contains("\"gateway_last_seen\": null", MessageJson.Write(new Opener { GatewayEnded = true }));
        Assert.Contains("\"gateway_last_seen\": \"now\"", MessageJson.Write(new Opener { GatewayLastSeen = "now" }));
    }
}
