using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Mirror;
using Storage.Tests.Kit.Reactor;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Services.Tests;

/// <summary>What a wrong clock may do to the trash, to records of jobs, and to the age of a mirror's copy.</summary>
public sealed class WrongClockTests
{
    private static readonly TimeSpan s_week = TimeSpan.FromDays(7);

    private readonly JobWorld _world = new();

    [Theory]
    [InlineData(40)]
    [InlineData(-40)]
    public void AMachineWithAWrongClockDatesTheTrashRightAndPurgesNothing(int days) =>
        _world.Run(async () =>
        {
            ClusterServices wrong = _world.On(new SteppedClock(_world.Store.Time) { Ahead = TimeSpan.FromDays(days) });
            TrashedVolume trashed = await TrashAsync(wrong);
            Assert.Equal(7, (trashed.Expires - _world.Store.Time.GetUtcNow()).TotalDays, 0.01);

            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() => PurgeAsync(wrong));
            Assert.Contains("this machine's clock is 40d", refusal.Message, StringComparison.Ordinal);
            Assert.Equal(0, await PurgeAsync(_world.Observer));
            Assert.Equal(1, await PurgeAsync(_world.Ahead(s_week)));
        });

    [Fact]
    public void TheTrashWaitsAfterAllClocksHaveLeapt() =>
        _world.Run(async () =>
        {
            await TrashAsync(_world.Observer);
            var machine = new SteppedClock(_world.Store.Time) { Ahead = 2 * s_week };
            var leapt = new ClusterClock(machine, () =>
                new TimeReading(TimeState.Agreed, _world.Store.Time.GetUtcNow(), machine.Ahead, TimeSpan.FromDays(1))
            );

            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() => PurgeAsync(_world.On(leapt)));

            Assert.Contains("nothing expires until", refusal.Message, StringComparison.Ordinal);
            Assert.Single(await _world.Store.Trash.FindAsync(Name("disk"), default));
        });

    [Theory]
    [InlineData(400)]
    [InlineData(-400)]
    public void AVolumeThatAWrongClockHasDatedStaysInTheTrashForItsTimeAndNoLonger(int days) =>
        _world.Run(async () =>
        {
            await TrashAsync(_world.Ahead(TimeSpan.FromDays(days)));

            Assert.Equal(0, await PurgeAsync(_world.Observer));
            Assert.Equal(0, await PurgeAsync(_world.Ahead(TimeSpan.FromDays(6))));
            Assert.Equal(1, await PurgeAsync(_world.Ahead(s_week)));
        });

    [Fact]
    public void TheRecordOfAJobOutlastsAWrongClockButNotIfThatHasDatedItAhead() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            Job good = await CopyAsync(_world.Observer, "pool/one");
            await CopyAsync(_world.Ahead(TimeSpan.FromDays(400)), "pool/two");
            await using (_world.Start(_world.On(new SteppedClock(_world.Store.Time) { Ahead = 100 * s_week })))
            {
                await _world.PauseAsync(10 * JobWorld.Quick.Poll);
            }

            Assert.Equal(2, (await _world.ListAsync()).Count);
            await using var gateway = _world.Start();
            await _world.UntilAsync(async () => (await _world.ListAsync()).Count < 2);
            Assert.Equal(good.Id, Assert.Single(await _world.ListAsync()).Id);

            static Task<Job> CopyAsync(ClusterServices at, string target) =>
                at.Jobs.RunAsync(
                    at.Copy,
                    new CopyVolumeRequest { Volume = "pool/disk", Target = target },
                    Caller.Self,
                    default
                );
        });

    [Theory]
    [InlineData(0, false)]
    [InlineData(3, true)]
    [InlineData(-3, true)]
    public void AMirrorsCopyThatIsDatedAheadDoesNotCountAsFresh(int days, bool isLate)
    {
        DateTimeOffset now = _world.Store.Time.GetUtcNow();
        var plan = new MirrorPlan(Guid.Empty, TimeSpan.FromMinutes(5), TimeSpan.FromMinutes(15));
        Moment[] moments = [new("moment", now.AddDays(days), plan.Peer, 1, [])];
        var copy = new MirrorRecord("disk", 1, false, plan, MirrorRole.Secondary, now, [], moments);

        Assert.Equal(isLate, new MirrorStatus(copy, null, now).IsLate);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(-30)]
    [InlineData(30)]
    public void AStepOfTheTimeDuringAQuestionMakesNoCopyLookYounger(int seconds) =>
        _world.Run(async () =>
        {
            var time = new SteppedClock(_world.Store.Time);
            var plan = new MirrorPlan(Guid.Empty, TimeSpan.FromMinutes(5), TimeSpan.FromMinutes(15));
            DateTimeOffset there = DateTimeOffset.UnixEpoch.AddYears(50);
            string name = new MirrorMark(1, false).Prefix + "x";
            Moment[] moments = [new(name, there.AddMinutes(-1), plan.Peer, 1, [new("pool/disk", 512, 22, 0)])];
            var mirror = new MirrorRecord("pool/disk", 1, false, plan, MirrorRole.Primary, there, [], moments);
            var link = new AnsweringPeer(() =>
            {
                time.Ahead = TimeSpan.FromSeconds(seconds);
                return new SiteState(there, [mirror], []);
            });
            var site = new MirrorSite(Guid.Empty, 1, _world.Store.Client, _world.Store.Authority, time, new(1), _ =>
                link
            )
            {
                Time = time,
            };

            var peer = new MirrorPeer(new SiteContact(Guid.Empty, "peer", [], [], true), "", true, true);
            Moment heard = (await site.AskAsync(peer, default)).Mirrors[0].Newest!;
            Assert.Equal(60 + Math.Max(0, seconds), (time.GetUtcNow() - heard.Taken).TotalSeconds);
        });

    private static async Task<int> PurgeAsync(ClusterServices at) =>
        (await at.Context.Store.Trash.PurgeExpiredAsync(pool: "pool")).Count;

    private async Task<TrashedVolume> TrashAsync(ClusterServices at)
    {
        await _world.CreateAsync("disk", 1);
        return (await at.Context.Store.Trash.TrashOrRemoveAsync(Name("disk"), null, s_week, false, null, default))!;
    }

    private sealed class AnsweringPeer(Func<SiteState> answer) : IPeerLink
    {
        public Task<SiteState> AskAsync(string mirror, CancellationToken cancellation) => Task.FromResult(answer());

        public Task PullAsync(
            ChangesRequest request,
            Func<ReadOnlyMemory<byte>, int, Task<bool>> take,
            CancellationToken cancellation
        ) => throw new NotSupportedException("this peer only answers questions");
    }
}
