using Grpc.Core;
using Storage.Csi.V1;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;

namespace Storage.Csi.Tests.Controllers;

/// <summary>Calls that are cut off after each step and repeated, and calls of two controllers at once.</summary>
public sealed class CutAndRaceTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public CutAndRaceTests() => _csi = new(_world.Store);

    [Theory]
    [Sweep]
    [InlineData("create")]
    [InlineData("restore")]
    [InlineData("clone")]
    [InlineData("snapshot")]
    [InlineData("group")]
    [InlineData("delete")]
    [InlineData("delete with snapshot")]
    [InlineData("delete last snapshot")]
    [InlineData("delete group")]
    public void ARepeatFinishesWhatWasCutOff(string what) =>
        _world.Run(async () =>
        {
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps += Effort.Stride(4))
            {
                string volume = await _csi.CreateAsync("a");
                await _csi.WriteAsync(volume, 7);
                string? snapshot = what is "restore" or "delete with snapshot" or "delete last snapshot"
                    ? await _csi.SnapshotAsync("s", volume)
                    : null;
                VolumeGroupSnapshot? group = what == "delete group" ? await _csi.SnapshotGroupAsync("g", volume) : null;
                if (what is "delete last snapshot" or "delete group")
                {
                    await _csi.DeleteAsync(volume);
                }

                hasEnded = await _world.EndsWithinAsync(steps, store => CallAsync(new(store)));
                await RepeatAsync(() => CallAsync(_csi));
                if (what is "restore" or "clone")
                {
                    string made = await _csi.CreateAsync("b", snapshot ?? volume, 2 * MiB);
                    Assert.Equal((7, 2 * MiB), (await _csi.ReadAsync(made), (await _csi.InfoAsync(made)).Size));
                    Assert.Equal(snapshot is null ? 0 : 1, (await _csi.InfoAsync(volume)).Snapshots.Count);
                }

                await (what == "group" ? _csi.DeleteAsync(group!) : Task.CompletedTask);
                foreach (string id in await _csi.ListAsync())
                {
                    await _csi.DeleteAsync(id);
                }

                List<string> left = await _csi.DirectoryAsync();
                Assert.True(left.Count == 0, $"a cut after {steps} steps has left {string.Join(", ", left)}");

                async Task CallAsync(TestController csi)
                {
                    group = what == "group" ? await csi.SnapshotGroupAsync("g", volume) : group;
                    await (
                        what switch
                        {
                            "create" => csi.CreateAsync("b"),
                            "restore" or "clone" => csi.CreateAsync("b", snapshot ?? volume, 2 * MiB),
                            "snapshot" => csi.SnapshotAsync("s", volume),
                            "group" => Task.CompletedTask,
                            "delete last snapshot" => csi.DeleteAsync(snapshot!),
                            "delete group" => csi.DeleteAsync(group!),
                            _ => csi.DeleteAsync(volume),
                        }
                    );
                }
            }
        });

    [Theory]
    [Trait("Length", "long")]
    [InlineData(true)]
    [InlineData(false)]
    public void AVolumeAndItsLastSnapshotAreDeletedAtOnce(bool volumeFirst) =>
        _world.Run(async () =>
        {
            bool wasSuspended = true;
            for (int step = 0; wasSuspended; step++)
            {
                string volume = await _csi.CreateAsync("a");
                string snapshot = await _csi.SnapshotAsync("s", volume);
                (string first, string second) = volumeFirst ? (volume, snapshot) : (snapshot, volume);
                Task? other = null;
                (wasSuspended, Task command) = await _world.SuspendAsync(
                    step,
                    store => new TestController(store).DeleteAsync(first),
                    () => Task.WhenAny(other = _csi.DeleteAsync(second))
                );

                // Only a call that has failed is repeated.
                await (command.IsCompletedSuccessfully ? command : _csi.DeleteAsync(first));
                await (other?.IsCompletedSuccessfully == true ? other : _csi.DeleteAsync(second));
                List<string> left = await _csi.DirectoryAsync();
                Assert.True(left.Count == 0, $"a race at step {step} has left {string.Join(", ", left)}");
            }
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AnUnfinishedSnapshotDoesNotKeepADeletedVolume(bool ofGroup) =>
        _world.Run(async () =>
        {
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                string volume = await _csi.CreateAsync("a");
                hasEnded = await _world.EndsWithinAsync(steps, store => TakeAsync(new(store)));
                await _csi.DeleteAsync(volume);
                Task<Func<Task>> repeat = TakeAsync(_csi);
                await Task.WhenAny(repeat);
                await (repeat.IsCompletedSuccessfully ? (await repeat)() : FailsAsync(StatusCode.NotFound, repeat));
                List<string> left = await _csi.DirectoryAsync();
                Assert.True(left.Count == 0, $"a cut after {steps} steps has left {string.Join(", ", left)}");

                // Returns the way to delete it.
                async Task<Func<Task>> TakeAsync(TestController csi)
                {
                    VolumeGroupSnapshot? group = ofGroup ? await csi.SnapshotGroupAsync("g", volume) : null;
                    string? snapshot = ofGroup ? null : await csi.SnapshotAsync("s", volume);
                    return () => ofGroup ? csi.DeleteAsync(group!) : csi.DeleteAsync(snapshot!);
                }
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void TwoControllersMakeOneClone() =>
        _world.Run(async () =>
        {
            bool wasSuspended = true;
            string source = await _csi.CreateAsync("a");
            await _csi.WriteAsync(source, 7);
            for (int step = 0; wasSuspended; step++)
            {
                Task<string>? other = null;
                (wasSuspended, _) = await _world.SuspendAsync(
                    step,
                    store => new TestController(store).CreateAsync("b", source, 2 * MiB),
                    () => Task.WhenAny(other = _csi.CreateAsync("b", source, 2 * MiB))
                );
                string clone = await _csi.CreateAsync("b", source, 2 * MiB);
                Assert.Equal(other?.IsCompletedSuccessfully == true ? await other : clone, clone);
                Assert.Equal(7, await _csi.ReadAsync(clone));
                await _csi.DeleteAsync(clone);
            }

            await _csi.DeleteAsync(source);
            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void ARefusalThatIsCutOffLeavesTheNameUsable() =>
        _world.Run(async () =>
        {
            CreateVolumeRequest order = Order("a");
            (order.MutableParameters["iopsLimit"], order.MutableParameters["iopsGuarantee"]) = ("5", "9");
            Exception? failure = null;
            for (int steps = 0; failure is null or ObjectDisposedException; steps++)
            {
                failure = await Record.ExceptionAsync(() =>
                    new TestController(_world.NewStore(steps)).CreateAsync(order)
                );
                Assert.NotNull(failure);
                await FailsAsync(StatusCode.InvalidArgument, _csi.CreateAsync(order));
                Assert.Empty(await _csi.DirectoryAsync());
            }
        });

    private static async Task RepeatAsync(Func<Task> call)
    {
        try
        {
            await call();
        }
        catch (Exception e) when (CsiErrors.CodeOf(e) == StatusCode.Aborted)
        {
            await call();
        }
    }
}
