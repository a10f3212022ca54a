using Storage.Simulation.Gateways;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>The model by which the simulator judges gateways.</summary>
public sealed class DiskModelTests
{
    [Theory]
    [InlineData(false, false, false)]
    [InlineData(true, false, true)]
    [InlineData(true, true, false)]
    public void OnlyAGuestThatCameAfterAnOrderlyDetachMayWrite(bool cameAfter, bool isForced, bool mayWrite)
    {
        var model = new DiskModel { Attached = { "a" } };
        var guest = new GuestConnection("a", "gateway");
        model.BeginChange();
        model.Opened(guest, model.Tick(), wasUnattached: cameAfter);
        model.Attached.Clear();
        model.Fenced.UnionWith(isForced ? ["a"] : []);
        model.EndChange("a");

        CellWrite write = model.BeginWrite(guest, 0, isDiscard: false);
        Exception? finding = Record.Exception(() => model.Acknowledged(write, isDurable: true));
        Assert.Equal(mayWrite ? null : typeof(SimulationFailedException), finding?.GetType());
    }
}
