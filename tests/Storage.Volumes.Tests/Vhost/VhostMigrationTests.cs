using Storage.Gateway;
using Storage.Tests.Kit.Vhost;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;
using static Storage.Tests.Kit.Vhost.GuestRing;

namespace Storage.Vhost.Tests;

/// <summary>A guest that migrates while its gateway is down leaves its unanswered writes in two hypervisors.</summary>
public sealed class VhostMigrationTests : IDisposable
{
    private readonly VhostWorld _world = new();
    private readonly VhostExport _export;

    public VhostMigrationTests() => _export = _world.Export("disk");

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(Write, true)]
    [InlineData(Write, false)]
    [InlineData(Zeroes, true)]
    public void TheSourceDoesNotRepeatWhatItsDestinationHasInherited(uint command, bool wasEverServed)
    {
        VhostFrontEnd source = wasEverServed ? StartAndWrite() : NewHypervisor();
        _world.Restart();
        byte[] firstEightSectors = [.. new byte[8], 8, .. new byte[7]];
        source.Rings[0].Submit(1, command, 0, command == Write ? Pattern(4096, 1) : firstEightSectors);

        VhostFrontEnd destination = Migrate(source).Start();
        Assert.Equal((1, 0, 1), destination.Rings[0].Reap());
        AssertSuperseded(source, destination);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void TheSourceDoesNotRepeatWhatAGuestHasGivenUpByAReset(bool wasEverServed)
    {
        VhostFrontEnd source = LoseGatewayWithAWrite(wasEverServed ? StartAndWrite() : NewHypervisor());
        AssertSuperseded(source, NewHypervisor().Start());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AGuestOutlivesItsDestinationsGatewayToo(bool migratesAgain)
    {
        VhostFrontEnd first = LoseGatewayWithAWrite(StartAndWrite());
        (Task arrived, Action release) = _world.HoldNextWrite();
        VhostFrontEnd second = Migrate(first).Start();
        Until(() => arrived.IsCompleted);
        _world.Restart();
        release();

        VhostFrontEnd last = (migratesAgain ? Migrate(second) : second.Connect()).Start();
        Assert.Equal((1, 0, 1), last.Rings[0].Reap());
        AssertSuperseded(migratesAgain ? second : first, last);
    }

    [Fact]
    public void ASourceWhoseGatewayReturnsEarlyDoesNotShutItsDestinationOut()
    {
        VhostFrontEnd source = LoseGatewayWithAWrite(StartAndWrite());
        VhostFrontEnd destination = Migrate(source);
        Assert.Equal((1, 0, 1), source.Connect().Start().Rings[0].Reap());
        Assert.Equal((1, 0, 1), destination.Start().Rings[0].Reap());
    }

    [Fact]
    public void AGuestThatHasRunBesideANewerOneKeepsItsDisk()
    {
        VhostFrontEnd older = StartAndWrite();
        byte[] newersNumber = StartAndWrite().ReadInflightArea()[8..16];
        Until(() =>
        {
            older.Rings[0].Load(0, 512);
            return older.ReadInflightArea().AsSpan(24, 8).SequenceEqual(newersNumber);
        });
        Assert.Equal((1, 0, 1), LoseGatewayWithAWrite(older).Connect().Start().Rings[0].Reap());
    }

    [Fact]
    public void AnIdleGuestKeepsItsDiskThoughItsSourceHasBegunToWriteDuringTheMigration()
    {
        VhostFrontEnd source = NewHypervisor().Start();
        VhostFrontEnd destination = NewHypervisor();
        Assert.Equal((1, 0, 1), LoseGatewayWithAWrite(source).Connect().Start().Rings[0].Reap());
        source.MigrateTo(destination);
        source.HangUp();
        destination.Connect().Start();
        _world.AwaitSighting(_export, destination, queues: 2);
        Assert.Equal((1, 0, 1), LoseGatewayWithAWrite(destination).Connect().Start().Rings[0].Reap());
    }

    [Fact]
    public void ASourceThatNoGatewayCanIdentifyDoesNotRepeatWhatWasGivenUp()
    {
        VhostFrontEnd source = LoseGatewayWithAWrite(NewHypervisor());
        _world.ForgetSightings(_export);
        AssertSuperseded(source, NewHypervisor().Start());
    }

    [Fact]
    public void AnEmptyQueueDoesNotVouchForTheLeftoversOfALaterOne()
    {
        VhostFrontEnd source = NewHypervisor().Start();
        _world.Restart();
        source.Rings[1].Submit(1, Write, 0, Pattern(4096, 1));
        VhostFrontEnd destination = Migrate(source).Start();
        Assert.Equal((1, 0, 1), destination.Rings[1].Reap());
        Assert.Equal(0, destination.Rings[1].Run(Write, 0, Pattern(4096, 2)));

        // The source's gateway dies once more, between the starts of its two queues.
        source.Connect().Start(queues: 1);
        _world.AwaitSighting(_export, source, queues: 1);
        _world.Restart();
        Assert.Equal(1, source.Connect().Start().Rings[1].Reap().Status);
        Assert.Equal(Pattern(4096, 2), destination.Connect().Start().Rings[0].Load(0, 4096));
    }

    private void AssertSuperseded(VhostFrontEnd source, VhostFrontEnd destination)
    {
        Assert.Equal(0, destination.Rings[0].Run(Write, 0, Pattern(4096, 2)));
        int status = source.Connect().Start().Rings[0].Reap().Status;
        Assert.Equal(Pattern(4096, 2), destination.Rings[0].Load(0, 4096));
        Assert.Equal(1, status);
        Assert.Contains("another hypervisor", _world.StateOf(_export).Problem);
    }

    private VhostFrontEnd NewHypervisor()
    {
        VhostFrontEnd hypervisor = _world.Connect(_export, queues: 2);
        hypervisor.ReadSize();
        return hypervisor;
    }

    // The first queue stays unused, because a copy of the guest's memory does not include its driver's counters.
    private VhostFrontEnd StartAndWrite()
    {
        VhostFrontEnd guest = NewHypervisor().Start();
        Assert.Equal(0, guest.Rings[1].Run(Write, 8, Pattern(4096, 3)));
        return guest;
    }

    private VhostFrontEnd LoseGatewayWithAWrite(VhostFrontEnd guest)
    {
        _world.Restart();
        guest.Rings[0].Submit(1, Write, 0, Pattern(4096, 1));
        return guest;
    }

    private VhostFrontEnd Migrate(VhostFrontEnd source)
    {
        VhostFrontEnd destination = NewHypervisor();
        source.Memory.CopyTo(destination.Memory);
        return destination;
    }
}
