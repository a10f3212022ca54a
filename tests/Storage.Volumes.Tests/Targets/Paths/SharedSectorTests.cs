using Storage.Gateway;
using Storage.Messaging;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Paths.Blocks;

namespace Storage.Targets.Tests.Paths;

/// <summary>Two gateways change the same 4 KiB, which encryption and clones have to read before they write a part.
/// </summary>
public sealed class SharedSectorTests
{
    private const int Sector = 4096;

    private readonly TargetWorld _world = new(keys: new TestDisks());

    [Theory]
    [InlineData("encrypted", "part", 2)]
    [InlineData("encrypted", "whole", 2)]
    [InlineData("encrypted", "zero", 0)]
    [InlineData("encrypted", "discard", 0)]
    [InlineData("clone", "part", 2)]
    public void A_partial_write_does_not_undo_the_change_of_another_gateway(string kind, string change, byte left) =>
        Run(kind, async (a, b) =>
        {
            await (kind == "clone" ? Task.CompletedTask : b.FillAsync(0, 7, Sector));
            Task<ResultCode> part = a.FillAsync(0, 1);
            Task<ResultCode> other = change switch
            {
                "part" => b.FillAsync(Size, 2),
                "whole" => AfterTheReadAsync(() => b.WriteAsync(0, Filled(2, Sector))),
                "zero" => b.ZeroAsync(Size, Size).AsTask(),
                _ => AfterTheReadAsync(() => b.DiscardAsync(0, Sector)),
            };
            Assert.Equal((ResultCode.Ok, ResultCode.Ok), (await part, await other));
            Assert.Equal(left, await a.ValueAtAsync(Size));
            Assert.True(change is "whole" or "discard" || await b.ValueAtAsync(0) == 1);
        });

    [Fact]
    public void A_guest_that_keeps_writing_parts_shares_the_lock_and_its_sectors_with_a_host() =>
        Run("encrypted", async (a, _) =>
        {
            TargetSession host = await _world.B.OpenAsync(
                await _world.ExportAsync("disk", TargetProtocol.Iscsi, Hosts)
            );
            var random = new Random(1);
            _world.Gate = (name, _) => _world.WaitAsync(IsData(name) ? random.Next(1, 30) / 1000.0 : 0);
            bool isOver = false;
            Task guest = Task.WhenAll(Enumerable.Range(0, 8).Select(WriteAsync));
            for (byte value = 1; value <= 10; value++)
            {
                Assert.Equal(TargetStatus.Ok, await host.FillAsync(Size, value));
                await _world.WaitAsync(0.3);
                Assert.Equal(value, await host.ValueAtAsync(Size));
            }

            isOver = true;
            await guest;

            async Task WriteAsync(int sector)
            {
                while (!isOver)
                {
                    Assert.Equal(ResultCode.Ok, await a.FillAsync(sector * Sector, 99));
                }
            }
        });

    [Fact]
    public void A_gateway_that_is_fenced_between_its_read_and_its_write_changes_nothing() =>
        Run("encrypted", async (a, b) =>
        {
            var gate = new TaskCompletionSource();
            _world.Gate = (name, operation) => IsData(name) && operation.IsWrite ? gate.Task : Task.CompletedTask;
            Task<ResultCode> late = a.FillAsync(0, 1);
            await _world.WaitAsync(1);
            _world.Gate = null;
            await _world.Store.BreakLockAsync(_world.NameOf("disk"));
            Assert.Equal(ResultCode.Ok, await b.FillAsync(Size, 2));
            gate.SetResult();
            Assert.Equal(ResultCode.Blocklisted, await late);
            Assert.Equal(ResultCode.Blocklisted, await a.FillAsync(0, 1));
            Assert.Equal(2, await b.ValueAtAsync(Size));
        });

    // The other gateway's read has had its time, while the hand-over of the lock has not.
    private async Task<ResultCode> AfterTheReadAsync(Func<ValueTask<ResultCode>> change)
    {
        _world.Gate = (name, _) => _world.WaitAsync(IsData(name) ? 0 : 0.2);
        await _world.WaitAsync(0.1);
        return await change();
    }

    private void Run(string kind, Func<VolumeSession, VolumeSession, Task> test) =>
        _world.Run(async () =>
        {
            await TestDisks.CreateAsync(_world, kind);
            await test(
                await _world.A.OpenPlainAsync(_world.NameOf("disk")),
                await _world.B.OpenPlainAsync(_world.NameOf("disk"))
            );
        });
}
