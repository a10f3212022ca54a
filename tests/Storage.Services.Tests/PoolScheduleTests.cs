using Storage.Block;
using Storage.Contracts;
using Storage.Simulation.Freezes;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

public sealed class PoolScheduleTests
{
    private readonly FreezeWorld _guests = new();

    private JobWorld World => _guests.Jobs;

    private ScheduleService Schedules => World.Observer.Schedules;

    [Fact]
    public void ItCoversFutureVolumesKeepsSnapshotsOfEachAndPassesOverTheTrashAndCopies() =>
        World.Run(async () =>
        {
            await World.Volumes.AddTenantAsync("a");
            foreach (string name in (string[])["fast/old", "fast/trashed", "fast/copy", "pool/outside"])
            {
                await World.Volumes.CreateAsync(name, 1);
            }

            VolumeInfo copy = (await World.FindAsync("fast/copy"))!;
            await World.Store.Headers.TryReplaceHeaderAsync(copy, copy with { Mirror = new(1, true) }, default);
            await World.Store.Trash.TrashOrRemoveAsync(Name("fast/trashed"), TimeSpan.FromDays(1), withSnapshots: true);
            Assert.Equal("fast", (await CreateAsync("fast")).All);
            await using var gateway = World.Start();
            await NextRunAsync("fast/all");
            await World.Volumes.CreateAsync("fast/a/new", 2);
            await NextRunAsync("fast/all");
            Schedule last = await NextRunAsync("fast/all");

            Assert.Equal(2, await World.Volumes.ReadAsync($"fast/a/new@{last.LastSnapshot}"));
            Assert.Equal(2, (await World.Volumes.SnapshotsAsync("fast/old")).Count);
            Assert.Equal(
                await World.Volumes.SnapshotsAsync("fast/old"),
                await World.Volumes.SnapshotsAsync("fast/a/new")
            );
            Assert.Empty(await World.Volumes.SnapshotsAsync("fast/copy"));
            Assert.Empty(await World.Volumes.SnapshotsAsync("pool/outside"));
            Assert.Empty(World.Log);
            VolumeList listed = await World.Observer.Volumes.ListAsync(
                new() { Pool = "fast", FindProtection = true },
                Caller.Self,
                default
            );
            Assert.Equal(
                ["fast/a/new", "fast/old"],
                listed.Volumes.Where(one => one.Protection.Schedules.Contains("fast/all")).Select(one => one.FullName)
            );
        });

    [Fact]
    public void ItPassesOverTheVolumesOfABenchmarkButNotOverATenantsOfTheSameName() =>
        World.Run(async () =>
        {
            string scratch = BenchNames.VolumeOf("fast", BenchNames.RunOf(7), 0).Name;
            await World.Volumes.AddTenantAsync("a");
            await World.Volumes.CreateAsync($"fast/{scratch}", 1);
            await World.Volumes.CreateAsync($"fast/a/{scratch}", 2);
            await CreateAsync("fast");
            await using var gateway = World.Start();
            await NextRunAsync("fast/all");

            Assert.Empty(await World.Volumes.SnapshotsAsync($"fast/{scratch}"));
            Assert.NotEmpty(await World.Volumes.SnapshotsAsync($"fast/a/{scratch}"));
        });

    [Fact]
    public void ATenantCoversOnlyItsNamespaceAndTheScheduleEndsWithThat() =>
        World.Run(async () =>
        {
            Caller tenant = await World.Volumes.AddTenantAsync("a");
            await World.Volumes.AddTenantAsync("ab");
            await World.Volumes.CreateAsync("fast/a/own", 1);
            await World.Volumes.CreateAsync("fast/ab/theirs", 1);
            await FailsAsync(ErrorCode.NotPermitted, CreateAsync("fast", tenant));
            await FailsAsync(ErrorCode.NotPermitted, CreateAsync("fast/ab", tenant));
            await FailsAsync(ErrorCode.NotFound, CreateAsync("fast/missing"));
            await FailsAsync(ErrorCode.Invalid, CreateAsync("fast/a/own"));
            await CreateAsync("fast/a", tenant);
            await using (World.Start())
            {
                await NextRunAsync("fast/a/all");
            }

            Assert.Single(await World.Volumes.SnapshotsAsync("fast/a/own"));
            Assert.Empty(await World.Volumes.SnapshotsAsync("fast/ab/theirs"));
            await World.Volumes.RemoveAsync("fast/a/own");
            await World.Observer.Namespaces.RemoveAsync(new() { Namespace = "fast/a" }, Caller.Self, default);
            await FailsAsync(ErrorCode.NotFound, GetAsync("fast/a/all"));
        });

    [Fact]
    public void AVolumeThatFailsOrHangsStopsNoOtherAndHealthNamesIt() =>
        World.Run(async () =>
        {
            foreach (string name in (string[])["a-full", "b-hangs", "c-sound"])
            {
                await World.Volumes.CreateAsync(name, 1);
            }

            await World.FillUpSnapshotsAsync("a-full");
            string hanging = (await World.FindAsync("b-hangs"))!.HeaderObject;
            await CreateAsync("pool");
            await using var gateway = World.Start(
                World.Process(
                    World.Volumes.NewStore(
                        before: (target, _) =>
                            target == hanging ? World.PauseAsync(2 * JobWorld.QuickSchedules.Claim) : Task.CompletedTask
                    )
                )
            );
            var taken = new HashSet<string>();
            await World.UntilAsync(async () =>
            {
                taken.UnionWith(await World.Volumes.SnapshotsAsync("c-sound"));
                return taken.Count >= 3;
            });

            Assert.Contains(
                "2 of 3 volumes have failed, the first pool/a-full",
                Assert.Single((await World.OverdueAsync("pool")).Missed)
            );
        });

    [Fact]
    [Trait("Length", "long")]
    public void AnotherGatewayGoesOnWhereAKilledOneHasStopped() =>
        World.Run(async () =>
        {
            for (int i = 0; i < 200; i++)
            {
                await World.Store.CreateAsync(Name($"v{i:000}"), ObjectBytes, VolumeInfo.SmallestObjectOrder);
            }

            await CreateAsync("pool", every: 3600);
            var table = new ScheduleTable(World.Store.Client, 1);
            await using (
                World.Start(
                    World.Process(
                        World.Volumes.NewStore(before: (_, _) => World.PauseAsync(TimeSpan.FromMilliseconds(2)))
                    )
                )
            )
            {
                await World.UntilAsync(async () =>
                    (await table.ReadAsync("/all", default))!.Record.Sweep?.After == "v127"
                );
            }

            string first = (await World.FindAsync("v000"))!.HeaderObject;
            var touched = new HashSet<string>();
            await using var next = World.Start(
                World.Process(World.Volumes.NewStore(before: (target, _) => Task.FromResult(touched.Add(target))))
            );
            Schedule done = await NextRunAsync("pool/all");
            Assert.DoesNotContain(first, touched);
            for (int i = 0; i < 200; i++)
            {
                Assert.Equal([done.LastSnapshot], await World.Volumes.SnapshotsAsync($"v{i:000}"));
            }
        });

    [Fact]
    public void EachGuestIsFrozenOnceForAllItsDisks() =>
        World.Run(async () =>
        {
            SimulatedGuest one = await _guests.StartGuestAsync("pool/a", "pool/c", "fast/outside");
            SimulatedGuest two = await _guests.StartGuestAsync("pool/b", "pool/d");
            await CreateAsync("pool", every: 3600, freezes: true);
            await using var gateway = World.Start();

            Schedule done = await NextRunAsync("pool/all");

            await _guests.ExpectFrozenAsync(one, done.LastSnapshot);
            await _guests.ExpectFrozenAsync(two, done.LastSnapshot);
            Assert.Equal((1, 1, false), (one.Freezes, two.Freezes, done.HasNotFrozen));
        });

    [Fact]
    public void ARemovedVolumeIsNoLapseButAWithdrawnCreatorIs() =>
        World.Run(async () =>
        {
            Caller tenant = await World.Volumes.AddTenantAsync("a");
            await World.Volumes.CreateAsync("fast/a/goes", 1);
            await World.Volumes.CreateAsync("fast/a/stays", 1);
            await CreateAsync("fast/a", tenant);
            Assert.Empty(await World.Observer.Protection.SurveyAsync(default));
            await World.Volumes.RemoveAsync("fast/a/goes");
            Assert.Empty(await World.Observer.Protection.SurveyAsync(default));

            World.Volumes.AddCaller("a", "volumes r pool=fast namespace=a");
            await World.Store.Client.ConfirmMapAsync();
            await World.Observer.Context.Client.ConfirmMapAsync();
            Assert.StartsWith(
                "volume fast/a/stays: it gets no snapshots from schedule fast/a/all",
                Assert.Single(await World.Observer.Protection.SurveyAsync(default)),
                StringComparison.Ordinal
            );
        });

    [Theory]
    [InlineData("fast", "", true)]
    [InlineData("fast/a", "", true)]
    [InlineData("fast/a", "pool", false)]
    [InlineData("fast/b", "", false)]
    public void AMoveNamesTheScheduleThatTheVolumeLeaves(string left, string met, bool isNamed) =>
        World.Run(async () =>
        {
            await World.Volumes.AddTenantAsync("a");
            await World.Volumes.AddTenantAsync("b");
            await World.Volumes.CreateAsync("fast/a/disk", 1);
            foreach (string place in ((string[])[left, met]).Except([""]))
            {
                await CreateAsync(place);
            }

            List<string> told = [];
            await World.Observer.Jobs.RunAsync(
                World.Observer.Move,
                new() { Volume = "fast/a/disk", Target = "pool/disk" },
                Caller.Self with
                {
                    Warn = told.Add,
                },
                default
            );
            Assert.Equal(isNamed, told.Exists(line => line.Contains($"no snapshots from schedule {left}/all,")));
            Assert.Equal(isNamed ? 1 : 0, told.Count(line => line.Contains("schedule")));
        });

    private Task<Schedule> CreateAsync(string place, Caller? caller = null, long every = 1, bool freezes = false) =>
        Schedules.CreateAsync(
            new()
            {
                Schedule = "all",
                All = place,
                EverySeconds = every,
                Keep = new() { Last = 2 },
                Freeze = freezes,
            },
            caller ?? Caller.Self,
            default
        );

    private Task<Schedule> GetAsync(string name) => Schedules.GetAsync(new() { Schedule = name }, Caller.Self, default);

    private async Task<Schedule> NextRunAsync(string name)
    {
        string before = (await GetAsync(name)).LastRun;
        await World.UntilAsync(async () => (await GetAsync(name)).LastRun != before);
        return await GetAsync(name);
    }
}
