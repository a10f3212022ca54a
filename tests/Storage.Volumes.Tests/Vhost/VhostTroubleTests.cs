using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Vhost;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;
using static Storage.Tests.Kit.Vhost.GuestRing;

namespace Storage.Vhost.Tests;

/// <summary>A guest keeps its disk through what can pass, and gets errors for what cannot.</summary>
public sealed class VhostTroubleTests : IDisposable
{
    private const long SecondObject = (4 << 20) / 512;
    private static readonly VolumeName s_name = VolumeName.Parse("disk");
    private readonly VhostWorld _world = new();
    private readonly VhostExport _export;

    public VhostTroubleTests() => _export = _world.Export("disk");

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void TheNextServerRepeatsExactlyWhatWasNotAnswered(bool migratesMeanwhile)
    {
        VhostFrontEnd guest = _world.Connect(_export).Start();
        GuestRing ring = guest.Rings[0];
        Assert.Equal(0, ring.Run(Write, 16, Pattern(4096, 4)));
        (Task arrived, Action release) = _world.HoldNextWrite();
        ring.Submit(1, Write, 0, Pattern(4096, 1));
        Until(() => arrived.IsCompleted);
        ring.Submit(2, Write, SecondObject, Pattern(4096, 2));
        Until(() => guest.Memory[ring.StatusOf(2)] == 0);

        _world.Restart();
        ring.Prepare(0, Write, 16, Pattern(4096, 9)); // the answered one's descriptors are the guest's again
        ring.Submit(3, Write, 8, Pattern(4096, 3));
        release();
        (migratesMeanwhile ? guest.DropInflightArea() : guest).Connect().Start();
        Assert.Equal([(1, 0, 1), (2, 0, 1), (3, 0, 1)], new[] { ring.Reap(), ring.Reap(), ring.Reap() }.Order());
        Assert.Equal([.. Pattern(4096, 1), .. Pattern(4096, 3), .. Pattern(4096, 4)], ring.Load(0, 12288));
        Assert.Equal(Pattern(4096, 2), ring.Load(SecondObject, 4096));
        Assert.Equal(6, ring.Stop());
    }

    [Fact]
    public void ASlowRequestHoldsBackOnlyTheAnswersOfItsOwnQueue()
    {
        VhostFrontEnd guest = _world.Connect(_export, queues: 2);
        GuestRing ring = guest.Rings[0];
        ring.Clear(ushort.MaxValue);
        guest.Start();
        (Task arrived, Action release) = _world.HoldNextWrite();
        ring.Submit(5, Write, 0, Pattern(4096, 1));
        Until(() => arrived.IsCompleted);
        ring.Submit(2, Write, SecondObject, Pattern(4096, 2));
        ring.Submit(3, Read, 2 * SecondObject, new byte[512]);
        Until(() => guest.Memory[ring.StatusOf(2)] == 0 && guest.Memory[ring.StatusOf(3)] == 0);
        Assert.Equal(Pattern(4096, 2), guest.Rings[1].Load(SecondObject, 4096));
        ushort usedMeanwhile = ring.UsedIndex;
        release();
        Assert.Equal(ushort.MaxValue, usedMeanwhile);
        Assert.Equal([(5, 0, 1), (2, 0, 1), (3, 0, 513)], [ring.Reap(), ring.Reap(), ring.Reap()]);
    }

    [Fact]
    public async Task AQueueStopsOnlyAfterItsLastAnswer()
    {
        GuestRing ring = _world.Connect(_export).Start().Rings[0];
        (Task arrived, Action release) = _world.HoldNextWrite();
        ring.Submit(1, Write, 0, Pattern(4096, 1));
        Until(() => arrived.IsCompleted);
        Task<(int, int)> stopping = Task.Run(() => (ring.Stop(), (int)ring.UsedIndex));
        _world.Connect(_export).Start().Rings[0].Load(SecondObject, 512); // many passes of the same loop
        release();
        Assert.Equal((1, 1), await stopping);
    }

    [Fact]
    public void AStopLeavesNoRequestInTheRing()
    {
        VhostFrontEnd guest = _world.Connect(_export).Start();
        guest.ReadSize();
        guest.Ask(18, [0]); // as QEMU, which disables a queue first
        guest.Rings[0].Submit(1, Write, 0, Pattern(4096, 1));
        Assert.Equal(1, guest.Rings[0].Stop());
        Assert.Equal((1, 0, 1), guest.Rings[0].Reap());
    }

    [Fact]
    public async Task AServerThatEndsInOrderAnswersWhatItHasTakenAndTakesNoMore()
    {
        GuestRing ring = _world.Connect(_export).Start().Rings[0];
        (Task arrived, Action release) = _world.HoldNextWrite();
        ring.Submit(1, Write, 0, Pattern(4096, 1));
        Until(() => arrived.IsCompleted);
        Task closing = _world.Gateway.Run<Task>(() => _world.Server.CloseAsync(TimeSpan.FromSeconds(30)));
        ring.Submit(2, Write, SecondObject, Pattern(4096, 2));
        release();
        await closing;
        Assert.Equal((1, 0, 1), ring.Reap());
        Assert.Equal(1, ring.UsedIndex);
    }

    [Fact]
    public void AWriteWaitsForSpaceWhileOtherQueuesGoOnButAStopDoesNotWaitForEver()
    {
        _world.Restart(patienceSeconds: 0.05);
        VhostFrontEnd guest = _world.Connect(_export, queues: 2).Start();
        GuestRing ring = guest.Rings[0];
        int refusals = 0;
        _world.Gateway.Client.Fault = Full;
        ring.Submit(1, Write, 0, Pattern(4096, 1));
        Until(() => refusals > 2 && _world.StateOf(_export).Problem == "its writes wait for space");
        ring.Submit(2, Read, SecondObject, new byte[512]);
        Until(() => guest.Memory[ring.StatusOf(2)] == 0);
        guest.Rings[1].Load(SecondObject, 512);
        _world.Gateway.Client.Fault = null;
        Assert.Equal([(1, 0, 1), (2, 0, 513)], [ring.Reap(), ring.Reap()]);
        Assert.Equal(Pattern(4096, 1), ring.Load(0, 4096));

        (refusals, _world.Gateway.Client.Fault) = (0, Full);
        ring.Submit(1, Write, 0, Pattern(4096, 2));
        Until(() => refusals > 0);
        Assert.Equal(4, ring.Stop());
        Assert.Equal((1, 1, 1), ring.Reap());

        ResultCode Full(long pool, string name, ObjectOperation operation) =>
            VhostWorld.IsDataWrite(name, operation) && ++refusals > 0 ? ResultCode.NoSpace : ResultCode.Ok;
    }

    [Fact]
    public void AHypervisorIsAnsweredWhileTheClusterIsSilentAndThenHearsOfTheSize()
    {
        var silence = new TaskCompletionSource();
        _world.Gateway.Client.Gate = (_, _, _) => silence.Task;
        VhostFrontEnd guest = _world.Connect(_export).Start();
        guest.Rings[0].Submit(0, Write, 0, Pattern(4096, 1));
        silence.SetResult();
        Assert.Equal((0, 0, 1), guest.Rings[0].Reap());
        byte[] message = new byte[12];
        guest.FromServer!.Receive(message);
        Assert.Equal([2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0], message);
        Assert.Equal(64 << 20, guest.ReadSize());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AHypervisorThatStartsWaitsForTheClusterAndTheSocketSaysSo(bool isSilent)
    {
        _world.SlowAfter = TimeSpan.FromMilliseconds(isSilent ? 100 : 60_000);
        _world.Restart(patienceSeconds: 0.001);
        var silence = new TaskCompletionSource();
        int failures = 0;
        _world.Gateway.Client.Gate = (_, _, _) => isSilent ? silence.Task : Task.CompletedTask;
        _world.Gateway.Client.Fault = (_, _, _) => isSilent || ++failures < 0 ? ResultCode.Ok : ResultCode.IoError;
        Task<long> size = Task.Run(_world.Connect(_export).ReadSize);
        Until(() => _world.StateOf(_export).Problem is not null && (isSilent || failures > 10));
        Assert.StartsWith("its requests wait", _world.StateOf(_export).Problem);
        _world.Gateway.Client.Fault = null;
        silence.SetResult();
        Assert.Equal(64 << 20, await size);
        Assert.Null(_world.StateOf(_export).Problem);
    }

    [Fact]
    public void TheSocketSaysWhyRequestsWaitOrHaveFailed()
    {
        _world.SlowAfter = TimeSpan.FromMilliseconds(20);
        _world.Restart();
        VhostFrontEnd guest = _world.Connect(_export).Start();
        GuestRing ring = guest.Rings[0];
        (_, Action release) = _world.HoldNextWrite();
        ring.Submit(1, Write, 0, Pattern(4096, 1));
        Until(() => _world.StateOf(_export).Problem?.Contains("wait for OSDs", StringComparison.Ordinal) == true);
        release();
        Assert.Equal((1, 0, 1), ring.Reap());
        Until(() => _world.StateOf(_export).Problem is null);

        _world.Gateway.Client.Fault = (_, name, _) =>
            name.Contains("data.", StringComparison.Ordinal) ? ResultCode.IoError : ResultCode.Ok;
        Assert.Equal(1, ring.Run(Read, 0, new byte[512]));
        Assert.Contains("(Read: IoError)", _world.StateOf(_export).PastProblem);
        guest.Reset().Start();
        Assert.Null(_world.StateOf(_export).PastProblem);
    }

    [Fact]
    public void TheSocketSaysThatAGuestsMemoryIsNotSharedAlsoAfterItHasGone()
    {
        VhostFrontEnd guest = _world.Connect(_export);
        guest.Rings[0].Start(); // QEMU tells only of the memory that it can share
        Assert.Contains("must be shared", _world.StateOf(_export).Problem);
        guest.HangUp();
        Until(() => _world.StateOf(_export).Guests == 0);
        Assert.Contains("must be shared", _world.StateOf(_export).PastProblem);
    }

    [Fact]
    public void AVolumeThatHasFailedIsOpenedAgainUnderTheGuest()
    {
        _world.Gateway.Core.ContainFailures((_, failure) => _world.Gateway.Warnings.Enqueue(failure.Message));
        GuestRing ring = _world.Connect(_export).Start().Rings[0];
        int writes = 0;
        _world.Gateway.Client.Fault = (_, name, operation) =>
            VhostWorld.IsDataWrite(name, operation) && ++writes == 1
                ? throw new InvalidCastException("a bug")
                : ResultCode.Ok;
        Assert.Equal(0, ring.Run(Write, 0, Pattern(4096, 1)));
        Assert.Contains("a bug", _world.Gateway.Warnings);
        Assert.Equal(Pattern(4096, 1), ring.Load(0, 4096));
    }

    [Fact]
    public void AGuestThatWasFencedNeverWritesAgain()
    {
        VhostFrontEnd guest = _world.Connect(_export).Start();
        GuestRing ring = guest.Rings[0];
        Assert.Equal(0, ring.Run(Write, 0, Pattern(4096, 1)));
        _world.Gateway.Client.Fault = (_, name, operation) =>
            VhostWorld.IsDataWrite(name, operation) ? ResultCode.Blocklisted : ResultCode.Ok;
        Assert.Equal(1, ring.Run(Write, 0, Pattern(4096, 2)));
        _world.Gateway.Client.Fault = null;
        Assert.Equal(1, ring.Run(Write, 0, Pattern(4096, 2)));
        _world.Restart();
        guest.Connect().Start();
        Assert.Equal(1, ring.Run(Write, 0, Pattern(4096, 2)));
        Assert.Contains("fenced", _world.StateOf(_export).Problem);
        Assert.Equal(1, _world.Metric("unserved_connections"));
        Assert.Equal(Pattern(4096, 1), _world.Connect(_export).Start().Rings[0].Load(0, 4096));
    }

    [Fact]
    public void ASocketThatCannotBeServedIsAProblemUntilItIsAddedAgainOrRemoved()
    {
        VhostExport other = _export with { IsReadOnly = true };
        _world.Run(() => Task.WhenAll(_world.Server.AddAsync(_export), _world.Server.AddAsync(other)));
        string obstacle = Path.Combine(Path.GetDirectoryName(_world.StateOf(_export).Path)!, "vhost.new");
        _world.Gateway.Run(() =>
        {
            _world.Server.Dispose();
            return Directory.CreateDirectory(obstacle);
        });
        _world.Restart();
        Assert.Equal(2, _world.Server.Exports.Count);
        Assert.Contains("cannot listen", _world.StateOf(_export).Problem);
        List<GatewayPortals?> announced = [];
        _world.Server.AnnounceProblemTo(announced.Add);
        Assert.Contains("cannot listen", announced[^1]?.Problem);

        Directory.Delete(obstacle);
        Assert.Equal(64 << 20, _world.Connect(_export).ReadSize());
        Assert.Contains(other.FileName, _world.Server.Problem);
        _world.Gateway.Run(() =>
        {
            _world.Server.Remove(other);
            return true;
        });
        Assert.Null(_world.Server.Problem);
        Assert.Null(announced[^1]);
        Assert.False(File.Exists(_world.StateOf(other).Path));
    }

    [Fact]
    public void ASocketFollowsItsVolumeAndNotItsName()
    {
        VolumeStore store = _world.Gateway.Store;
        _world.Run(async () => await store.RenameAsync(s_name, VolumeName.Parse("other")));
        _world.Run(async () => await store.CreateAsync(s_name, 1 << 20));
        VhostFrontEnd guest = _world.Connect(_export);
        Assert.Equal(64 << 20, guest.ReadSize());
        guest.HangUp();
        Until(() => _world.Gateway.Loops.Volumes == 0);

        _world.Run(async () => await store.RemoveAsync(VolumeName.Parse("other")));
        Assert.Throws<IOException>(() => guest.Connect().ReadSize());
        Assert.Contains(_world.Gateway.Warnings, warning => warning.EndsWith("was removed", StringComparison.Ordinal));
    }
}
