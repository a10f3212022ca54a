using Storage.Block;
using Storage.Messaging;
using Storage.Osd;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>What is done to one volume costs nothing for the others of its pool.</summary>
public sealed class ManyVolumesTests
{
    private readonly VolumeWorld _world = new();
    private readonly List<string> _asked = [];

    private int HeadersRead => _asked.Count(name => name.StartsWith("volume_header.", StringComparison.Ordinal));

    private long Refusals =>
        Enumerable.Range(0, 3).Sum(osd => _world.Cluster.Reached(osd, RarePath.StaleSnapshotsRefused));

    [Fact]
    public void SnapshotsOfOtherVolumesAndGroupsDoNotDisturbAWriter() =>
        _world.Run(async () =>
        {
            await CreateAsync("a", "b", "busy");
            await _world.Store.Groups.CreateGroupAsync(Name("both"), [Name("a"), Name("b")]);
            Volume busy = await Watched().OpenAsync(Name("busy"));
            _asked.Clear();
            Func<Task>[] commands =
            [
                async () => await _world.Store.CreateSnapshotAsync(Name("a@one")),
                async () => await _world.Store.Groups.CreateGroupSnapshotAsync(Name("both@two")),
                async () => await _world.Store.RemoveSnapshotAsync(Name("a@one")),
                async () => await _world.Store.Groups.RemoveGroupSnapshotAsync(Name("both@two")),
            ];
            foreach (Func<Task> command in commands)
            {
                await command();
                Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(busy, ObjectBytes, 2));
                Assert.Equal(1, await Numbers.ReadAsync(busy, 0));
            }

            Assert.Equal((0, 0), (HeadersRead, Refusals));

            await _world.Store.CreateSnapshotAsync(Name("busy@own"));
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(busy, 0, 3));
            Assert.Equal((1, 1), (HeadersRead, await _world.ReadAsync("busy@own")));
        });

    [Fact]
    public void OnlyAVolumeThatSleptWhileTheMapForgotBarriersReadsItsHeaderAgain() =>
        _world.Run(async () =>
        {
            await CreateAsync("busy", "idle");
            VolumeStore store = Watched();
            (Volume busy, Volume idle) = (await store.OpenAsync(Name("busy")), await store.OpenAsync(Name("idle")));
            await _world.Store.CreateSnapshotAsync(Name("idle@before"));
            _asked.Clear();
            for (ulong other = 1; other <= 12; other++)
            {
                _world.Cluster.EditPool(pool => pool.MoveBarrier([other], mostVolumes: 4));
                await store.Client.WaitForMapAsync(_world.Cluster.Monitor.Map.Epoch);
                Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(busy, 0, 2));
            }

            Assert.Equal(0, HeadersRead);
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(idle, 0, 2));
            Assert.Equal(1, await _world.ReadAsync("idle@before"));
        });

    [Fact]
    public void AListingCostsOneOperationForEachVolumeAndSurvivesBadOnes() =>
        _world.Run(async () =>
        {
            await CreateAsync([.. Enumerable.Range(0, 150).Select(i => $"v{i:000}")]);
            await _world.ChangeHeaderAsync(
                await _world.Store.GetAsync(Name("v001")),
                new ObjectOperation().AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, [99])
            );
            await _world.ChangeHeaderAsync(
                await _world.Store.GetAsync(Name("v002")),
                new ObjectOperation().Add(OperationCode.Remove)
            );
            IReadOnlyList<ListedVolume> listed = await Watched().Listing.ReadAsync("pool", "", default);
            Assert.Equal(await _world.Store.ListAsync("pool"), listed.Select(volume => volume.Name));
            Assert.Equal([Name("v001"), Name("v002")], listed.Where(one => one.Info is null).Select(one => one.Name));
            Assert.Equal(
                [Name("v001"), Name("v002")],
                listed.Where(one => one.Damage is not null).Select(one => one.Name)
            );
            Assert.InRange(_asked.Count, 150, 157);
        });

    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 20)]
    public void AGatewayThatStartsAgainReadsOnlyWhatItHadOpen(bool keptList, int headers) =>
        _world.Run(async () =>
        {
            await CreateAsync([.. Enumerable.Range(0, 20).Select(i => $"v{i}")]);
            VolumeGateway first = _world.Store.Openers.CreateGateway("gw");
            await first.EnterAsync(await _world.Store.OpenAsync(Name("v7")), new("guest:1", []));
            await (await first.EnterAsync(await _world.Store.OpenAsync(Name("v8")), new("guest:2", []))).LeaveAsync();
            if (!keptList)
            {
                // As a gateway of release 1.3 leaves it.
                await _world.Store.Client.TryRunAsync(
                    1,
                    "volume_opened.gw",
                    new ObjectOperation().Add(OperationCode.Remove),
                    default
                );
            }

            (VolumeName name, VolumeOpener left) = Assert.Single(
                await Watched().Openers.CreateGateway("gw").FindLeftAsync(1, "pool")
            );
            Assert.Equal((Name("v7"), "guest:1", headers), (name, Assert.Single(left.Clients), HeadersRead));
        });

    private VolumeStore Watched() =>
        _world.NewStore(
            before: (name, _) =>
            {
                _asked.Add(name);
                return Task.CompletedTask;
            }
        );

    private async Task CreateAsync(params string[] names)
    {
        foreach (string name in names)
        {
            await _world.CreateAsync(name, 1);
        }
    }
}
