using Storage.MappedVolumes;
using Storage.MappedVolumes.Host;
using Storage.Reactor.Virtual;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>The order and the time limits of a supervisor's end. <c>tests/soak map</c> has a real shutdown.</summary>
public sealed class HostShutdownTests : IContainerHost
{
    private readonly VirtualLoop _loop = new();
    private readonly List<string> _steps = [];
    private readonly List<string> _warnings = [];
    private readonly Dictionary<string, double> _usedUntil = [];
    private Task<bool> _answer = Task.FromResult(true);
    private Task _sync = Task.CompletedTask;

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void TheDevicesStayUnlessTheHostSaysThatItShutsDown(bool answers)
    {
        _answer = answers ? Task.FromResult(false) : new TaskCompletionSource<bool>().Task;
        Run("nbd0");
        Assert.Empty(_steps);
    }

    [Fact]
    public void DevicesAreServedUntilTheirLastUserHasGoneAndAreSyncedBeforeTheyAreRemoved()
    {
        (_usedUntil["nbd0"], _usedUntil["ublkb0"]) = (3, 20);
        Run("nbd0", "ublkb0");
        Assert.Equal(["20 s: sync", "20 s: remove nbd0", "20 s: remove ublkb0"], _steps);
        Assert.Single(_warnings);
    }

    [Fact]
    public void NeitherAUserNorAnUnmountNorAClusterThatHangsKeepsADevice()
    {
        (_usedUntil["nbd0"], _sync) = (1000, new TaskCompletionSource().Task);
        Run("hanging", "stuck", "nbd0");
        Assert.Equal(["50 s: sync", "60 s: remove hanging", "60 s: remove nbd0"], _steps);
        Assert.Contains("/dev/nbd0 of volume v is still open, and fails now", _warnings);
        Assert.Contains("the device of volume v is not removed: the kernel refuses", _warnings);
    }

    Task<bool> IContainerHost.IsShuttingDownAsync() => _answer;

    Task<string?> IContainerHost.UnmountAsync(string disk) =>
        disk == "hanging"
            ? new TaskCompletionSource<string?>().Task
            : Task.FromResult(_loop.Now.TotalSeconds < _usedUntil.GetValueOrDefault(disk) ? "open" : null);

    Task IContainerHost.SyncAsync() => Task.WhenAll(NoteAsync("sync"), _sync);

    private Task NoteAsync(string step)
    {
        _steps.Add($"{(int)_loop.Now.TotalSeconds} s: {step}");
        return Task.CompletedTask;
    }

    private void Run(params string[] disks)
    {
        List<SupervisedDevice> devices =
        [
            .. disks.Select(disk => new SupervisedDevice("v", disk, () =>
                disk == "stuck" ? throw new IOException("the kernel refuses") : NoteAsync($"remove {disk}")
            )),
        ];
        var shutdown = new HostShutdown(this, _loop.TimeProvider, _warnings.Add);
        _loop.Run(() => shutdown.ReleaseIfDueAsync(() => devices), TimeSpan.FromSeconds(90));
    }
}
