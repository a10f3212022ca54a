using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Each kind of job with its runner killed, paused or cancelled after each step.</summary>
public sealed class JobTakeoverTests
{
    private readonly JobWorld _world = new();

    [Fact]
    [Sweep]
    public void AGatewayFinishesACopyWhoseCommandWasKilledAfterAnyStep() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.Store.CreateSnapshotAsync(Name("disk@one"));
            await _world.FillAsync("disk", 2);
            int resumed = 0;
            int stride = Effort.Stride(7);
            for (int steps = 0; !await _world.EndsWithinAsync(steps, Copy); steps += stride)
            {
                if (await _world.DrainAsync() is [{ State: JobStates.Succeeded }])
                {
                    resumed++;
                }
                else if (await _world.FindAsync("fast/copy") is not { IsImporting: false })
                {
                    Assert.Equal(0, resumed); // Only a job that has not begun needs a repeat.
                    await Copy(_world.Observer);
                }

                await _world.ExpectAsync("fast/copy", 2);
                await _world.ExpectAsync("fast/copy@one", 1);
                Assert.Equal(["one"], await _world.Volumes.SnapshotsAsync("disk"));
                await _world.Volumes.RemoveAsync("fast/copy");
            }

            Assert.True(resumed > 30 / stride, $"{resumed}");
        });

    [Fact]
    public void ATenantsGatewayLeavesJobsAndSchedulesToOthersWithoutAComplaint()
    {
        var tenants = new TenantWorld();
        tenants.Run(async () =>
        {
            await using JobWorld.RunningGateway gateway = _world.Start(_world.Process(tenants.Acme));
            await Task.Delay(10 * JobWorld.Quick.Poll, tenants.Acme.Time);

            Assert.Empty(_world.Log);
        });
    }

    [Fact]
    public void ACopyThatIsCutOffBetweenItsHeaderAndItsNameLeavesNoHeader() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int steps = 0; !await HasHeaderAsync(); steps++)
            {
                await _world.DrainAsync();
                Assert.False(await _world.EndsWithinAsync(steps, Copy));
            }

            Assert.Null(await _world.FindAsync("fast/copy"));
            Assert.Equal(JobStates.Failed, Assert.Single(await _world.DrainAsync()).State);
            Assert.False(await HasHeaderAsync());

            ValueTask<bool> HasHeaderAsync() =>
                _world
                    .Store.Client.EnumerateObjectsAsync(_world.Store.Client.Map!.FindPool("fast")!.Id)
                    .AnyAsync(id => id.Name.StartsWith(VolumeObjects.HeaderPrefix, StringComparison.Ordinal));
        });

    [Fact]
    [Sweep]
    public void ACopyIsNotMadeAgainUnderANameThatHasPassedToAnotherVolume() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int steps = 0; !await _world.EndsWithinAsync(steps, Copy); steps += Effort.Stride(7))
            {
                if (await _world.FindAsync("fast/copy") is not null)
                {
                    await _world.Volumes.RemoveAsync("fast/copy");
                }

                await _world.CreateAsync("fast/copy", 9);
                Assert.All(await _world.DrainAsync(), job => Assert.Equal(JobStates.Failed, job.State));
                await _world.ExpectAsync("fast/copy", 9);
                Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));
                await _world.Volumes.RemoveAsync("fast/copy");
            }
        });

    [Fact]
    [Sweep]
    public void ACopyBeginsAgainIfTheSnapshotThatItWasReadingIsGone() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            int dropped = 0;
            for (int steps = 0; !await _world.EndsWithinAsync(steps, Copy); steps += Effort.Stride(4))
            {
                // The middle object is a hole from now on, so a copy that kept its old data would show it.
                string? frozen = (await _world.Volumes.SnapshotsAsync("disk")).SingleOrDefault();
                if (frozen is not null)
                {
                    await _world.Store.RemoveSnapshotAsync(Name("disk@" + frozen));
                    await _world.Store.ResizeAsync(Name("disk"), 0, allowShrink: true);
                    await _world.Store.ResizeAsync(Name("disk"), 3 * ObjectBytes);
                    await _world.Volumes.WriteAsync("disk", 5);
                }

                if (await _world.DrainAsync() is [{ State: JobStates.Succeeded }] && frozen is not null)
                {
                    Block.Volume copy = await _world.Store.OpenAsync(Name("fast/copy"));
                    long first = await _world.Volumes.ReadAsync("fast/copy");
                    Assert.Equal(
                        first == 5 ? 0 : 1,
                        await Storage.Tests.Kit.Block.Numbers.ReadAsync(copy, ObjectBytes)
                    );
                    dropped += first == 5 ? 1 : 0;
                }

                await _world.FillAsync("disk", 1);
                if (await _world.FindAsync("fast/copy") is not null)
                {
                    await _world.Volumes.RemoveAsync("fast/copy");
                }
            }

            Assert.True(dropped > (Effort.IsFull ? 10 : 2), $"{dropped}");
        });

    [Theory]
    [Trait("Length", "long")]
    [InlineData(false)]
    [InlineData(true)]
    public void ARollbackThatIsTakenOverNeverUndoesWhatAGuestHasWrittenSince(bool isReplaced) =>
        _world.Run(async () =>
        {
            await CreateWithSnapshotsAsync();
            var seen = new HashSet<string>();
            for (int steps = 0; !await _world.EndsWithinAsync(steps, RollBack); steps++)
            {
                if (isReplaced)
                {
                    await _world.Store.RollBackAsync(Name("disk@two"));
                }

                bool isOpen = (await _world.FindAsync("disk"))!.IsIdle;
                await (isOpen ? _world.FillAsync("disk", 7) : Task.CompletedTask);
                Job? job = (await _world.DrainAsync()).SingleOrDefault();
                seen.Add($"{isOpen} {job?.Error?.Code ?? job?.State}");
                if (!isOpen && job!.State != JobStates.Succeeded)
                {
                    await RollBack(_world.Observer);
                }

                await _world.ExpectAsync("disk", isOpen ? 7 : 1);
                await _world.FillAsync("disk", 3);
            }

            Assert.Superset(
                new HashSet<string> { "True succeeded", isReplaced ? "True CONFLICT" : "False succeeded" },
                seen
            );
        });

    [Fact]
    [Trait("Length", "long")]
    public void ARepeatedRollbackCommandTakesOverAndRollsBackAgain() =>
        _world.Run(async () =>
        {
            await CreateWithSnapshotsAsync();
            for (int steps = 0; !await _world.EndsWithinAsync(steps, RollBack); steps++)
            {
                await ((await _world.FindAsync("disk"))!.IsIdle ? _world.FillAsync("disk", 7) : Task.CompletedTask);
                List<Job> left = await _world.ListAsync(active: true);
                long began = _world.Store.Time.GetTimestamp();
                Job job = await RollBack(_world.Observer);
                Assert.All(left, one => Assert.Equal(one.Id, job.Id));
                Assert.True(
                    left.Count == 0 || _world.Store.Time.GetElapsedTime(began) < _world.Store.LockTimes.Patience
                );
                await _world.ExpectAsync("disk", 1);
                await _world.FillAsync("disk", 3);
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void APausedRunnerChangesNothingAfterTheTakeover() =>
        _world.Run(async () =>
        {
            await CreateWithSnapshotsAsync();
            for (int step = 0; ; step++)
            {
                Job? taken = null;
                (bool wasSuspended, Task command) = await _world.Volumes.SuspendAsync(
                    step,
                    store => RollBack(_world.Process(store)),
                    async () =>
                    {
                        taken = (await _world.DrainAsync()).SingleOrDefault();
                        await (taken?.State == JobStates.Succeeded ? _world.FillAsync("disk", 7) : Task.CompletedTask);
                    }
                );
                if (!wasSuspended)
                {
                    break;
                }

                if (taken is not null)
                {
                    Assert.Equal(taken, await _world.GetAsync(taken));
                    Assert.Equal(taken.State == JobStates.Succeeded, command.IsCompletedSuccessfully);
                }

                await (taken?.State == JobStates.Failed ? RollBack(_world.Observer) : command);
                await _world.ExpectAsync("disk", taken?.State == JobStates.Succeeded ? 7 : 1);
                await _world.FillAsync("disk", 3);
            }
        });

    [Theory]
    [Sweep]
    [InlineData(false)]
    [InlineData(true)]
    public void AMoveThatWasKilledAfterAnyStepLeavesAVolumeThatGuestsCanUse(bool isCancelled) =>
        _world.Run(async () =>
        {
            for (int steps = 0; ; steps += Effort.Stride(5))
            {
                string name = $"disk{steps}";
                await _world.CreateAsync(name, 4);
                var request = new MoveVolumeRequest { Volume = "pool/" + name, Target = "fast/" + name };
                if (
                    await _world.EndsWithinAsync(steps, all =>
                        all.Jobs.RunAsync(all.Move, request, Caller.Self, default)
                    )
                )
                {
                    break;
                }

                foreach (Job job in isCancelled ? await _world.ListAsync(active: true) : [])
                {
                    Job ended = await _world.Observer.Jobs.CancelAsync(new() { Id = job.Id }, Caller.Self, default);
                    Assert.Equal((JobStates.Cancelled, 0), (ended.State, ended.Warnings.Count));
                }

                foreach (Job job in await _world.DrainAsync())
                {
                    Assert.Equal("fast/" + name, job.ThrowUnlessSucceeded().Volume.FullName);
                    Assert.Null((await _world.FindAsync("fast/" + name))!.Parent);
                }

                await _world.ExpectAsync(name, 4);
            }
        });

    [Fact]
    public void AFlattenThatIsTakenOverFollowsItsCloneToANewName() =>
        _world.Run(async () =>
        {
            await CreateWithSnapshotsAsync();
            for (int steps = 0; ; steps++)
            {
                await _world.Store.Clones.CloneAsync(Name("disk@one"), Name($"clone{steps}"), default);
                var request = new FlattenVolumeRequest { Volume = $"pool/clone{steps}" };
                if (
                    await _world.EndsWithinAsync(steps, all =>
                        all.Jobs.RunAsync(all.Flatten, request, Caller.Self, default)
                    )
                )
                {
                    break;
                }

                await _world.Store.RenameAsync(Name($"clone{steps}"), Name($"renamed{steps}"));
                await _world.Store.Clones.CloneAsync(Name("disk@two"), Name($"clone{steps}"), default);
                foreach (Job job in await _world.DrainAsync())
                {
                    job.ThrowUnlessSucceeded();
                    Assert.Null((await _world.FindAsync($"renamed{steps}"))!.Parent);
                }

                Assert.NotNull((await _world.FindAsync($"clone{steps}"))!.Parent);
                await _world.ExpectAsync($"renamed{steps}", 1);
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void ACopyThatIsInterruptedAtAnyStepLeavesNoVolumeSnapshotOrJob() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            for (int step = 0; ; step++)
            {
                using var interrupt = new CancellationTokenSource();
                int left = step;
                Task Before(string name, ObjectOperation operation)
                {
                    if (left-- == 0)
                    {
                        interrupt.Cancel();
                    }

                    return Task.CompletedTask;
                }

                ClusterServices command = _world.Process(_world.Volumes.NewStore(before: Before));
                Task copying = command.Jobs.RunAsync(command.Copy, CopyRequest(), Caller.Self, interrupt.Token);
                await Task.WhenAny(copying);
                Assert.Empty(await _world.ListAsync(active: true));
                Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));
                if (!interrupt.IsCancellationRequested)
                {
                    await copying;
                    break;
                }

                Assert.False(copying.IsFaulted, $"step {step}: {copying.Exception}");
                if (await _world.FindAsync("fast/copy") is { } copy)
                {
                    Assert.False(copy.IsImporting, $"step {step}");
                    await _world.ExpectAsync("fast/copy", 1);
                    await _world.Volumes.RemoveAsync("fast/copy");
                }
            }
        });

    private static CopyVolumeRequest CopyRequest() =>
        new()
        {
            Volume = "pool/disk",
            Target = "fast/copy",
            WithSnapshots = true,
        };

    private static Task<Job> Copy(ClusterServices all) =>
        all.Jobs.RunAsync(all.Copy, CopyRequest(), Caller.Self, default);

    private static Task<Job> RollBack(ClusterServices all) =>
        all.Jobs.RunAsync(all.Rollback, new() { Snapshot = "pool/disk@one" }, Caller.Self, default);

    private async Task CreateWithSnapshotsAsync()
    {
        await _world.CreateAsync("disk", 1);
        await _world.Store.CreateSnapshotAsync(Name("disk@one"));
        await _world.FillAsync("disk", 2);
        await _world.Store.CreateSnapshotAsync(Name("disk@two"));
        await _world.FillAsync("disk", 3);
    }
}
