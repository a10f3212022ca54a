using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Gateway.Tests;

public sealed class DroppedClientsTests
{
    private readonly SteppedClock _clock = new();
    private readonly DroppedClients _dropped;

    public DroppedClientsTests() => _dropped = new(_clock);

    [Fact]
    public void AClientIsNamedFromItsThirdDropUntilFiveMinutesAfterItsLast()
    {
        Drop("a", 2);
        Drop("b", 2);
        _clock.Pass(299);
        Assert.Equal("", _dropped.Describe());
        Drop("a", 1, "the last reason");
        _clock.Pass(299);
        Drop("b", 2);
        Assert.Equal("NBD client a was dropped 3 times (the last reason)", _dropped.Describe());
        _clock.Pass(1);
        Assert.Equal("", _dropped.Describe());
    }

    [Fact]
    public void TheWorstAreNamedInATextThatFitsAReportWhateverClientsSend()
    {
        for (int client = 0; client < 3 * DroppedClients.MostClients; client++)
        {
            Drop($"{client}\n\u001b[31m{new string('ä', 500)}", 3, new string('\r', 5000));
            Drop("loop", 1);
        }

        string text = _dropped.Describe();
        Assert.StartsWith("NBD client loop was dropped 3000 times (why); NBD", text, StringComparison.Ordinal);
        Assert.EndsWith($"; and {DroppedClients.MostClients - 3} more", text, StringComparison.Ordinal);
        Assert.Matches("^[ -~]{1,1000}$", text);
    }

    private void Drop(string client, int times, string reason = "why")
    {
        for (int i = 0; i < times; i++)
        {
            _dropped.Add(new("NBD", client, reason));
        }
    }
}
