using System.Text;
using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;
using Xunit;
using static Storage.Services.Tests.TenantCallers;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>Repeats, rights, limits and records of jobs.</summary>
public sealed class JobServiceTests
{
    private readonly JobWorld _world = new();
    private readonly TaskCompletionSource _go = new();

    private JobService Jobs => _world.Observer.Jobs;

    [Fact]
    public void TheSameRequestReturnsTheSameJobAndAnotherSourceIsAConflict() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.CreateAsync("other", 2);
            await using var one = _world.Start(_world.Held(_go.Task));
            await using var two = _world.Start();
            Job job = await CopyAsync(one.Services, new() { Volume = "pool/disk", Target = "pool/copy" });
            Assert.Equal((JobStates.Running, one.Services.Context.Name), (job.State, job.Runner));
            var named = new CopyVolumeRequest
            {
                Volume = "pool/disk",
                Target = "pool/copy",
                RequestId = "a",
            };
            Assert.Equal(job.Id, (await CopyAsync(two.Services, named)).Id);
            await FailsAsync(
                ErrorCode.Exists,
                CopyAsync(two.Services, new() { Volume = "pool/other", Target = "pool/copy" })
            );

            _go.SetResult();
            List<Job> seen = await Jobs.WatchAsync(new() { Id = job.Id }, Caller.Self, default).ToListAsync();
            Assert.Equal((JobStates.Running, JobStates.Succeeded), (seen[0].State, seen[^1].State));
            Assert.Equal("pool/copy", seen[^1].Volume.FullName);

            await _world.Volumes.RemoveAsync("copy");
            Assert.Equal(seen[^1], await CopyAsync(two.Services, named));
            await FailsAsync(ErrorCode.Exists, CopyAsync(two.Services, new(named) { Target = "pool/elsewhere" }));
            Assert.Null(await _world.FindAsync("copy"));
        });

    [Fact]
    public void ARefusedRequestLeavesNoJob() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.CreateAsync("taken", 2);
            var request = new CopyVolumeRequest
            {
                Volume = "pool/disk",
                Target = "pool/taken",
                RequestId = "a",
            };
            await FailsAsync(ErrorCode.Exists, CopyAsync(_world.Observer, request));
            await FailsAsync(ErrorCode.NotFound, CopyAsync(_world.Observer, new(request) { Volume = "pool/none" }));
            await FailsAsync(ErrorCode.Invalid, CopyAsync(_world.Observer, new(request) { RequestId = new('x', 129) }));
            await FailsAsync(ErrorCode.Invalid, Jobs.GetAsync(new() { Id = "../1" }, Caller.Self, default));
            Assert.Empty(await _world.ListAsync());
            await _world.ExpectAsync("taken", 2);
        });

    [Fact]
    public void TenantsSeeAndCancelOnlyTheirOwnJobsAndRightsAreCheckedAgain() =>
        _world.Run(async () =>
        {
            Caller shop = await _world.Volumes.AddTenantAsync("shop");
            Caller bank = await _world.Volumes.AddTenantAsync("bank");
            await _world.CreateAsync("fast/shop/disk", 1);
            await _world.CreateAsync("fast/bank/disk", 2);
            var theft = new CopyVolumeRequest { Volume = "fast/bank/disk", Target = "fast/shop/gift" };
            await FailsAsync(ErrorCode.NotPermitted, CopyAsync(_world.Observer, theft, shop));
            Job gift = await CopyAsync(_world.Observer, theft);
            Job own = await CopyAsync(
                _world.Observer,
                new() { Volume = "fast/shop/disk", Target = "fast/shop/copy" },
                shop
            );

            Assert.Equal([own], await _world.ListAsync(caller: shop));
            Assert.Empty(await _world.ListAsync(caller: bank));
            await FailsAsync(ErrorCode.NotFound, Jobs.GetAsync(new() { Id = gift.Id }, shop, default));
            await FailsAsync(ErrorCode.NotFound, Jobs.CancelAsync(new() { Id = own.Id }, bank, default));
            await FailsAsync(ErrorCode.NotPermitted, Jobs.ListAsync(new() { Pool = "pool" }, shop, default));

            _world.Volumes.AddCaller("shop", "volumes r pool=fast namespace=shop");
            await _world.Observer.Context.Client.ConfirmMapAsync();
            await FailsAsync(ErrorCode.NotPermitted, Jobs.CancelAsync(new() { Id = own.Id }, shop, default));
            await _world.DrainAsync();
            Assert.Equal("NOT_PERMITTED", (await _world.GetAsync(own)).Error.Code);
            Assert.Null(await _world.FindAsync("fast/shop/copy"));
            await _world.ExpectAsync("fast/shop/gift", 2);

            Assert.Contains(
                own.Id,
                Assert.Single((await _world.OverdueAsync("fast")).Failed),
                StringComparison.Ordinal
            );
            var failed = new ListJobsRequest { Failed = true };
            Assert.Equal(own.Id, Assert.Single((await Jobs.ListAsync(failed, Caller.Self, default)).Jobs).Id);
            await Jobs.CancelAsync(new() { Id = own.Id }, Caller.Self, default);
            Assert.Empty((await _world.OverdueAsync("fast")).Failed);
            Assert.Empty((await Jobs.ListAsync(failed, Caller.Self, default)).Jobs);
        });

    [Fact]
    public void OneTenantsQueueIsLimitedAndDoesNotHoldUpAnothers() =>
        _world.Run(async () =>
        {
            JobOptions tight = JobWorld.Quick with { MostRunning = 1, MostUnfinishedPerTenant = 4 };
            ClusterServices command = _world.Process(options: tight);
            foreach (string tenant in (string[])["shop", "bank"])
            {
                await _world.Volumes.AddTenantAsync(tenant);
                await _world.CreateAsync($"fast/{tenant}/disk", 1);
            }

            Task<Job> Submit(string tenant, int i) =>
                CopyAsync(command, new() { Volume = $"fast/{tenant}/disk", Target = $"fast/{tenant}/copy{i}" });
            for (int i = 0; i < 4; i++)
            {
                await Submit("shop", i);
            }

            await FailsAsync(ErrorCode.Busy, Submit("shop", 4));
            await Submit("bank", 0);
            await using var gateway = _world.Start(_world.Process(options: tight));
            await _world.UntilAsync(() => Task.FromResult(_world.Log.Count == 5));
            Assert.Contains("bank", _world.Log[1], StringComparison.Ordinal);

            List<ListJobsReply> pages = await Pages.AllAsync(
                token => Jobs.ListAsync(new() { PageSize = 2, PageToken = token }, Caller.Self, default),
                page => page.NextPageToken
            );
            Assert.Equal(await _world.ListAsync(), pages.SelectMany(page => page.Jobs));
            Assert.Equal([2, 2, 1], pages.Select(page => page.Jobs.Count));
        });

    [Fact]
    public void ARestartedGatewayTakesItsJobAtOnceAndAStoppedOneHandsItOn() =>
        _world.Run(async () =>
        {
            JobOptions patient = JobWorld.Quick with { Patience = TimeSpan.FromDays(1) };
            await _world.CreateAsync("disk", 1);
            var request = new CopyVolumeRequest { Volume = "pool/disk", Target = "pool/copy" };
            ClusterServices dying = _world.Process(_world.Volumes.NewStore(30), patient, "gateway");
            await Assert.ThrowsAsync<ObjectDisposedException>(() =>
                dying.Jobs.RunAsync(dying.Copy, request, Caller.Self, default)
            );
            Job job = Assert.Single(await _world.ListAsync(active: true));

            var restarted = _world.Start(_world.Held(_go.Task, patient, "gateway"));
            await _world.UntilAsync(async () => (await _world.GetAsync(job)).Attempts == 2);
            ValueTask stopping = restarted.DisposeAsync();
            _go.SetResult();
            await stopping;
            Assert.Equal(JobStates.Waiting, (await _world.GetAsync(job)).State);

            await using var other = _world.Start(_world.Process(options: patient));
            (await _world.EndOfAsync(job)).ThrowUnlessSucceeded();
            await _world.ExpectAsync("copy", 1);
        });

    [Theory]
    [InlineData(2, JobStates.Succeeded)]
    [InlineData(int.MaxValue, JobStates.Failed)]
    public void APassingFailureIsRetriedALimitedNumberOfTimes(int failures, string end) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            VolumeStore flaky = _world.Volumes.NewStore(
                before: (name, _) =>
                    name.StartsWith("volume_header", StringComparison.Ordinal) && failures-- > 0
                        ? throw new TimeoutException("no answer")
                        : Task.CompletedTask
            );
            Job job = await Jobs.StartAsync(
                _world.Observer.Flatten,
                new() { Volume = "pool/disk" },
                Caller.Self,
                default
            );
            await using var gateway = _world.Start(_world.Process(flaky, JobWorld.Quick with { MostFailures = 3 }));
            job = await _world.EndOfAsync(job);
            Assert.Equal((end, 4), (job.State, job.Attempts));
        });

    [Fact]
    public void RemovingTheLeftoverOfAKilledCopyEndsItsJob() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            var request = new CopyVolumeRequest { Volume = "pool/disk", Target = "pool/copy" };
            Assert.False(
                await _world.EndsWithinAsync(35, all => all.Jobs.RunAsync(all.Copy, request, Caller.Self, default))
            );
            await using var gateway = _world.Start(_world.Held(_go.Task));
            await _world.Observer.Volumes.RemoveAsync(new() { Volume = "pool/copy", Now = true }, Caller.Self, default);
            Assert.Equal(JobStates.Cancelled, Assert.Single(await _world.ListAsync()).State);
            Assert.Empty(await _world.Volumes.SnapshotsAsync("disk"));
        });

    [Fact]
    public void APassphraseIsNeverStoredSoItsJobFailsWithItsRunner() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.Store.CreateSnapshotAsync(Name("disk@one"));
            var request = new CopyVolumeRequest
            {
                Volume = "pool/disk@one",
                Target = "pool/secret",
                Encrypt = true,
                NewPassphrase = ByteString.CopyFromUtf8("correct horse"),
            };
            await FailsAsync(ErrorCode.Invalid, CopyAsync(_world.Observer, request));
            for (
                int steps = 10;
                await _world.FindAsync("secret") is null || (await ReadRecordsAsync()).All(job => !job.Record.HasBegun);
                steps++
            )
            {
                Assert.False(
                    await _world.EndsWithinAsync(steps, all =>
                        all.Jobs.RunAsync(all.Copy, request, Caller.Self, default)
                    )
                );
            }

            Assert.DoesNotContain(
                "horse",
                Encoding.Latin1.GetString(Assert.Single(await ReadRecordsAsync()).Bytes),
                StringComparison.Ordinal
            );
            Assert.Contains(
                "secret or the file",
                Assert.Single(await _world.DrainAsync()).Error.Message,
                StringComparison.Ordinal
            );
            Assert.Null(await _world.FindAsync("secret"));
        });

    [Fact]
    public void ADamagedRecordStopsNothingElseAndEndedJobsAreBounded() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            var request = new FlattenVolumeRequest { Volume = "pool/disk" };
            Job broken = await Jobs.StartAsync(_world.Observer.Flatten, request, Caller.Self, default);
            var records = new RecordObject(
                _world.Store.Client,
                StoredJob.PoolOf(broken.Id)!.Value,
                OperatorObjects.Jobs
            );
            Assert.True(await records.TryChangeAsync(new RecordChanges().Set("job/" + broken.Id, [0xff]), default));
            Assert.Equal("DAMAGED", (await _world.GetAsync(broken)).Error.Code);

            JobOptions forgetful = JobWorld.Quick with { MostEndedPerTenant = 2, ShortestRetention = TimeSpan.Zero };
            ClusterServices command = _world.Process(options: forgetful);
            var ids = new List<string>();
            for (int i = 0; i < 5; i++)
            {
                ids.Add(
                    (
                        await command.Jobs.RunAsync(
                            command.Flatten,
                            new(request) { RequestId = $"{i}" },
                            Caller.Self,
                            default
                        )
                    ).Id
                );
                await _world.PauseAsync(TimeSpan.FromMilliseconds(2));
            }

            Assert.Equal([broken.Id, .. ids.TakeLast(2)], (await _world.ListAsync()).Select(job => job.Id));
            await using var gateway = _world.Start(
                _world.Process(options: forgetful with { Retention = TimeSpan.Zero })
            );
            await _world.UntilAsync(async () => (await records.ListAsync("", default)).Count == 0);
        });

    [Fact]
    public void TheEstimateFollowsThePaceOfTheAttempt() =>
        _world.Run(async () =>
        {
            var progress = new JobProgress(_world.Store.Time);
            Caller caller = progress.Observe(Caller.Self);
            var job = new Job();
            caller.Progress(0.5);
            progress.WriteTo(job);
            Assert.False(job.HasSecondsLeft);
            await _world.PauseAsync(TimeSpan.FromSeconds(1));
            caller.Progress(0.625);
            progress.WriteTo(job);
            Assert.Equal((0.625, 3), (job.Progress, job.SecondsLeft));
        });

    private static Task<Job> CopyAsync(ClusterServices at, CopyVolumeRequest request, Caller? caller = null) =>
        at.Jobs.StartAsync(at.Copy, request, caller ?? Caller.Self, default);

    private async Task<List<StoredJob>> ReadRecordsAsync() =>
        await new JobTable(_world.Store.Client, _world.Store.Client.Map!.FindPool("pool")!.Id).ReadActiveAsync(default);
}
