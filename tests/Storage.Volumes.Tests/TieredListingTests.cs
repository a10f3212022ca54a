using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Volumes.Tests;

/// <summary>What the library tells of a pool's objects while they move between tiers.</summary>
public sealed class TieredListingTests
{
    private const int Bytes = 5000;

    private readonly OsdCluster _cluster = new(3, pgCount: 4);
    private readonly List<string> _live = [.. Enumerable.Range(0, 24).Select(i => $"object {i}")];
    private readonly TierShuffler _moves;
    private readonly long _slow;

    public TieredListingTests()
    {
        _cluster.WaitClean();
        _moves = new TierShuffler(_cluster);
        _live.ForEach(name => _cluster.Write(name, [.. Enumerable.Repeat((byte)7, Bytes)]));
        _live.Sort((one, other) => Placement.ObjectOf(one).CompareTo(Placement.ObjectOf(other)));
        _slow = _cluster.AddTier(new StripeLayout(2, 1, 4096));
    }

    [Fact]
    public void ListingsShowExactlyTheLiveObjectsWhileAllOfThemMove()
    {
        _cluster.AddTier();
        _cluster.EditPool(pool => pool with { SnapshotSequence = 1 });
        Run(async () =>
        {
            await _moves.MoveAllAsync(_slow);
            await RemoveAsync(_live[3], new SnapshotContext(0, 1)); // its clone stays, and so does its stub
            await RemoveAsync(_live[9], null);
            await _moves.ShuffleDuringAsync(ListAgainAndAgainAsync());
        });

        async Task ListAgainAndAgainAsync()
        {
            for (int before = _moves.Count; _moves.Count < before + 60; )
            {
                await ExpectLiveAsync(_cluster.Client);
            }
        }
    }

    [Fact]
    public void AnObjectThatMovesIntoATierWhichWasListedAlreadyIsNotMissed()
    {
        string name = _live[0];
        Run(async () =>
        {
            foreach (
                Func<IObjectClient, Task> list in (Func<IObjectClient, Task>[])[ExpectNamesAsync, ExpectSizesAsync]
            )
            {
                await _moves.MoveAllAsync(_slow);
                Task<bool>? move = null;
                await list(
                    new Interrupted(_cluster.Client, tier =>
                        tier == _slow ? move ??= _moves.TryMoveAsync(name, Pool) : Task.CompletedTask
                    )
                );
                Assert.True(await move!);
            }
        });
    }

    [Fact]
    public void ACopyThatACrashedMoverHasLeftIsNoObject() =>
        Run(async () =>
        {
            using var crash = new CancellationTokenSource();
            _moves.Reached = step => (step == RarePath.MoveCopied ? crash : null)?.Cancel();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                _moves.TryMoveAsync(_live[0], _slow, crash.Token)
            );
            Assert.Equal([Pool, _slow], _cluster.TiersWith(_live[0]));
            await ExpectLiveAsync(_cluster.Client);
            await RemoveAsync(_live[0], null);
            await ExpectLiveAsync(_cluster.Client);
        });

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(5)]
    public void NothingIsMissedWhenTheDirectoryIsHandedOverInTheMiddle(int pagesBefore)
    {
        _cluster.EditTiers(tiers => tiers with { Tiers = [tiers.Tiers[0] with { IsDraining = true }, tiers.Tiers[1]] });
        Run(async () =>
        {
            await _moves.MoveAllAsync(_slow);
            var client = new Interrupted(_cluster.Client, _ =>
            {
                if (pagesBefore-- == 0)
                {
                    _cluster.EditTiers(tiers => tiers with { Tiers = [tiers.Tiers[1]], Directory = _slow });
                }

                return Task.CompletedTask;
            });
            await Task.WhenAll(ExpectNamesAsync(client), ExpectSizesAsync(client));
            Assert.Equal(0, _cluster.Client.Map!.FindPool(Pool)!.PgCount);
            await ExpectLiveAsync(_cluster.Client);
        });
    }

    [Fact]
    public void NothingIsMissedWhenATierIsDrainedAndRemovedInTheMiddle() =>
        Run(async () =>
        {
            await _moves.MoveAllAsync(_slow);
            Task? removal = null;
            await ExpectNamesAsync(
                new Interrupted(_cluster.Client, tier =>
                    tier == _slow ? removal ??= RemoveTierAsync() : Task.CompletedTask
                )
            );
            Assert.Null(_cluster.Client.Map!.FindPool(_slow));
            await ExpectLiveAsync(_cluster.Client);

            async Task RemoveTierAsync()
            {
                await _moves.MoveAllAsync(Pool);
                _cluster.EditTiers(tiers => tiers with { Tiers = [tiers.Tiers[0]] });
                _cluster.Monitor.ChangeNow(increment => increment.RemovedPools.Add(_slow));
            }
        });

    [Fact]
    public void AVersionFromBeforeAMoveNeverPassesForALaterWrite() =>
        Run(async () =>
        {
            var stale = new List<PgVersion>();
            foreach (long tier in (long[])[_slow, Pool, _slow])
            {
                stale.Add(await VersionAsync());
                Assert.True(await _moves.TryMoveAsync(_live[0], tier));
                PgVersion seen = await VersionAsync();
                PgVersion written = (await TryAppendAsync(seen))!.Value;
                Assert.NotNull(await TryAppendAsync(written));
                stale.AddRange(seen, written);
                foreach (PgVersion version in stale)
                {
                    Assert.Null(await TryAppendAsync(version));
                }
            }

            Assert.Equal(Bytes + 6, (await ReadAsync(_cluster.Client, _live[0]))!.Length);
        });

    private async Task<PgVersion> VersionAsync()
    {
        var stat = new ObjectOperation().Add(OperationCode.Stat);
        using OperationResult result = await _cluster.Client.ExecuteAsync(Pool, _live[0], stat, default);
        return result.StatOf(0).Version;
    }

    // With the step that WriteCondition.IfVersion adds; null if its guard fails.
    private async Task<PgVersion?> TryAppendAsync(PgVersion version)
    {
        var append = new ObjectOperation()
            .Add(OperationCode.AssertVersion, (long)version.Number)
            .AddData(OperationCode.Append, 0, [9]);
        using OperationResult result = await _cluster.Client.ExecuteAsync(Pool, _live[0], append, default);
        append.Clear();
        Assert.True(result.Result is ResultCode.Ok or ResultCode.GuardFailed);
        return result.IsOk ? result.Version : null;
    }

    private void Run(Func<Task> test) => _cluster.Loop.Run(test, TimeSpan.FromMinutes(10));

    private async Task RemoveAsync(string name, SnapshotContext? snapshots)
    {
        var remove = new ObjectOperation().Add(OperationCode.Remove);
        await _cluster.Client.ConfirmMapAsync();
        using OperationResult result = await _cluster.Client.ExecuteAsync(Pool, name, remove, new(snapshots));
        Assert.Equal(ResultCode.Ok, result.Result);
        _live.Remove(name);
    }

    private async Task ExpectLiveAsync(IObjectClient client)
    {
        await ExpectNamesAsync(client);
        await ExpectSizesAsync(client);
        Assert.Empty(_live.Except((await StoredAsync(client, measure: false)).Select(found => found.Id.Name)));

        var byGroup = new List<ObjectId>();
        for (uint seed = 0; seed < client.Map!.DirectoryOf(client.Map.FindPool(Pool)!).PgCount; seed++)
        {
            for (ObjectListing? page = null; page?.More != false; byGroup.AddRange(page.Objects))
            {
                page = await client.ListObjectsAsync(Pool, seed, page?.Objects[^1], 5);
            }
        }

        Assert.Equal(_live, byGroup.Order().Select(id => id.Name));
    }

    private async Task ExpectNamesAsync(IObjectClient client)
    {
        var names = new List<string>();
        await foreach (ObjectId id in client.EnumerateObjectsAsync(Pool))
        {
            names.Add(id.Name);
        }

        Assert.Equal(_live, names);
    }

    // An object that moves past the listing has no size.
    private async Task ExpectSizesAsync(IObjectClient client)
    {
        StoredObject[] live =
        [
            .. (await StoredAsync(client, true)).Where(one => one.Id.Snapshot == ObjectId.NoSnapshot),
        ];
        Assert.Equal(_live, live.Select(found => found.Id).Order().Select(id => id.Name));
        Assert.All(live, found => Assert.True(found.Bytes is 0 or >= Bytes));
        Assert.Contains(live, found => found.Bytes > 0);
    }

    private static async Task<List<StoredObject>> StoredAsync(IObjectClient client, bool measure)
    {
        var all = new List<StoredObject>();
        await foreach (StoredStretch stretch in client.EnumerateStoredAsync(Pool, "object", measure))
        {
            all.AddRange(stretch.Objects);
        }

        return all;
    }

    // Lets something happen before each page that is asked of a tier.
    private sealed class Interrupted(IObjectClient client, Func<long, Task> before)
        : PassingClient(client),
            IObjectClient
    {
        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        ) => Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);

        async ValueTask<StoredPage> IObjectClient.ListStoredAsync(
            long pool,
            StoredQuery query,
            CancellationToken cancellation
        )
        {
            await before(pool);
            return await Inner.ListStoredAsync(pool, query, cancellation);
        }
    }
}
