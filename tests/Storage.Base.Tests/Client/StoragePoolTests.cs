using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Client.Tests;

/// <summary>A pool's objects as an application uses them, on a cluster in memory.</summary>
public sealed class StoragePoolTests
{
    private readonly MemoryObjectClient _client = new("scratch");
    private readonly StoragePool _pool;

    public StoragePoolTests() => _pool = new StoragePool(_client, _client.Map!.FindPool("scratch")!);

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    [InlineData(9 << 20)]
    [InlineData((16 << 20) + 1)]
    public async Task WhatIsStoredIsReadBack(int length)
    {
        byte[] data = Bytes(length);
        await _pool.PutAsync("a", Bytes(length + 100));
        await _pool.PutAsync("a", data);

        Assert.Equal(data, await _pool.GetAsync("a"));
        var range = new byte[length + 7];
        Assert.Equal(length - (length / 3), await _pool.ReadAsync("a", length / 3, range));
        Assert.Equal(data[(length / 3)..], range[..(length - (length / 3))]);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(16 << 20)]
    [InlineData((16 << 20) + 1)]
    public async Task StreamsAreStoredFromWhereTheyStandToTheirEnd(int length)
    {
        byte[] data = Bytes(length + 3);
        await _pool.PutAsync("a", new MemoryStream(data) { Position = 3 });

        using var copy = new MemoryStream();
        Assert.Equal(length, (await _pool.GetAsync("a", copy)).Size);
        Assert.Equal(data[3..], copy.ToArray());
    }

    [Fact]
    public async Task AWriteWhoseConditionDoesNotHoldChangesNothing()
    {
        await Assert.ThrowsAsync<ObjectConflictException>(() => _pool.PutAsync("a", Bytes(1), WriteCondition.IfExists));
        var first = await _pool.PutAsync("a", Bytes(1), WriteCondition.IfMissing);
        await Assert.ThrowsAsync<ObjectConflictException>(() =>
            _pool.PutAsync("a", Bytes(2), WriteCondition.IfMissing)
        );
        var second = await _pool.AppendAsync("a", Bytes(1), WriteCondition.IfVersion(first));
        await Assert.ThrowsAsync<ObjectConflictException>(() =>
            _pool.WriteAsync("a", 0, Bytes(9), WriteCondition.IfVersion(first))
        );
        await Assert.ThrowsAsync<ObjectConflictException>(() =>
            _pool.DeleteAsync("a", WriteCondition.IfVersion(first))
        );

        Assert.Equal(new ObjectStat(2, second), await _pool.StatAsync("a"));
        Assert.True(await _pool.DeleteAsync("a", WriteCondition.IfVersion(second)));
    }

    [Fact]
    public async Task WhatIsMissingIsSaidToBeMissing()
    {
        await Assert.ThrowsAsync<ObjectNotFoundException>(() => _pool.GetAsync("a"));
        await Assert.ThrowsAsync<ObjectNotFoundException>(() => _pool.ReadAsync("a", 0, new byte[1]));
        Assert.Null(await _pool.StatAsync("a"));
        Assert.False(await _pool.DeleteAsync("a"));
    }

    [Fact]
    public async Task ALongObjectIsReadAsItWasAtOneMoment()
    {
        byte[] before = Bytes(9 << 20);
        byte[] after = [.. before.Reverse()];
        await _pool.PutAsync("a", before);
        int reads = 0;
        _client.Fault = (_, _, operation) =>
        {
            if (!operation.IsWrite && ++reads == 2)
            {
                _pool.PutAsync("a", after).GetAwaiter().GetResult(); // completes at once
            }

            return ResultCode.Ok;
        };

        Assert.Equal(after, await _pool.GetAsync("a"));
    }

    [Fact]
    public async Task TwoWritersOfALongObjectLeaveNoMixture()
    {
        int writes = 0;
        _client.Fault = (_, _, operation) =>
        {
            if (operation.IsWrite && ++writes == 2)
            {
                _pool.PutAsync("a", Bytes(3)).GetAwaiter().GetResult();
            }

            return ResultCode.Ok;
        };

        await Assert.ThrowsAsync<ObjectConflictException>(() => _pool.PutAsync("a", Bytes(20 << 20)));
        Assert.Equal(Bytes(3), await _pool.GetAsync("a"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task ALongWriteGoesOnAfterAMoveBetweenTiersButNotAfterAnotherWrite(bool isStream)
    {
        AddTier();
        byte[] data = Bytes(StoragePool.LongestWrite + 5);
        byte[] first = data[..StoragePool.LongestWrite];
        RewriteBeforeSecondPiece(first);
        await PutAsync();
        byte[] stored = await _pool.GetAsync("a");
        Assert.True(data.AsSpan().SequenceEqual(stored));

        first[^1]++;
        RewriteBeforeSecondPiece(first);
        await Assert.ThrowsAsync<ObjectConflictException>(PutAsync);

        Task PutAsync() => isStream ? _pool.PutAsync("a", new MemoryStream(data)) : _pool.PutAsync("a", data);
    }

    [Fact]
    public async Task ACopyToAStreamGoesOnAfterAMoveBetweenTiersButNotAfterAWrite()
    {
        AddTier();
        byte[] data = Bytes(9 << 20);
        await _pool.PutAsync("a", data);
        RewriteBeforeSecondPiece(data);
        using var copy = new MemoryStream();
        ObjectStat stat = await _pool.GetAsync("a", copy);
        Assert.True(data.AsSpan().SequenceEqual(copy.ToArray()));
        await _pool.WriteAsync("a", 0, data.AsMemory(0, 1), WriteCondition.IfVersion(stat.Version));

        data[7]++;
        RewriteBeforeSecondPiece(data);
        await Assert.ThrowsAsync<ObjectConflictException>(() => _pool.GetAsync("a", Stream.Null));
    }

    [Fact]
    public async Task ListsNamesThatBeginWithAPrefix()
    {
        string[] names = ["a", "b/1", "b/2", "ba"];
        foreach (string name in names)
        {
            await _pool.PutAsync(name, Bytes(1));
        }

        Assert.Equal(names, await Sorted(_pool.ListAsync()));
        Assert.Equal(["b/1", "b/2"], await Sorted(_pool.ListAsync("b/")));
    }

    [Fact]
    public async Task ARefusalNamesTheObjectAndTheReason()
    {
        _client.Fault = (_, _, _) => ResultCode.NoSpace;

        var refusal = await Assert.ThrowsAsync<ObjectOperationException>(() => _pool.PutAsync("a", Bytes(1)));

        Assert.Equal(ResultCode.NoSpace, refusal.Result);
        Assert.Contains("'a' of pool scratch", refusal.Message, StringComparison.Ordinal);
    }

    private void AddTier()
    {
        ClusterMap map = _client.Map!;
        PoolInfo owner = map.FindPool(_pool.Id)!;
        var tiering = new PoolTiering
        {
            Tiers = [new PoolTier(owner.Id, "ssd"), new PoolTier(owner.Id + 1, "hdd")],
            Directory = owner.Id,
            Changed = map.Epoch.Next,
        };
        var increment = new ClusterMapIncrement { Epoch = map.Epoch.Next };
        increment.Pools.Add(owner with { Tiering = tiering });
        increment.Pools.Add(owner with { Id = owner.Id + 1, Name = "scratch:hdd", TierOf = owner.Id });
        _client.Map = map.Apply(increment);
    }

    // With the same bytes, a client sees what it sees of a move: only the version changes.
    private void RewriteBeforeSecondPiece(byte[] content)
    {
        int operations = 0;
        _client.Fault = (_, name, _) =>
        {
            if (++operations == 2)
            {
                _pool.PutAsync(name, content).GetAwaiter().GetResult();
            }

            return ResultCode.Ok;
        };
    }

    private static byte[] Bytes(int length)
    {
        var bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }

    private static async Task<string[]> Sorted(IAsyncEnumerable<string> names) =>
        await names.Order(StringComparer.Ordinal).ToArrayAsync();
}
