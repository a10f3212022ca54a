using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Hosting.Tests;

/// <summary>An object changes its client only when no operation of it can be overtaken.</summary>
public sealed class SpreadObjectClientTests
{
    private static readonly string[] s_names = [.. Enumerable.Range(0, 100).Select(i => $"shard.{i}")];

    private readonly MemoryObjectClient _first = new();
    private readonly MemoryObjectClient _second = new();
    private readonly SpreadObjectClient _spread;

    public SpreadObjectClientTests() => _spread = new(_first);

    [Fact]
    public async Task ObjectsWithOperationsUnderWayKeepTheirClientUntilThoseHaveEnded()
    {
        var held = new TaskCompletionSource();
        _first.Gate = (_, _, _) => held.Task;
        Task early = WriteAllAsync();
        _spread.Add(_second);
        Task late = WriteAllAsync();
        held.SetResult();
        await Task.WhenAll(early, late);
        Assert.Equal((200, 0), (_first.Operations, _second.Operations));

        await WriteAllAsync();
        string[] moved = _second.Names(1);
        Assert.InRange(moved.Length, 15, 85);
        await WriteAllAsync();
        Assert.Equal(moved, _second.Names(1));
    }

    [Fact]
    public async Task AnObjectWhoseWriteWasGivenUpKeepsItsClient()
    {
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => WriteAllAsync(new(canceled: true)));
        _spread.Add(_second);
        await WriteAllAsync();
        Assert.Equal((100, 0), (_first.Operations, _second.Operations));
    }

    private Task WriteAllAsync(CancellationToken cancellation = default) =>
        Task.WhenAll(
            s_names.Select(async name =>
            {
                var operation = new ObjectOperation().Add(OperationCode.SetOmap, key: "key"u8, value: "value"u8);
                using OperationResult result = await _spread.ExecuteAsync(1, name, operation, cancellation);
                Assert.True(result.IsOk);
            })
        );
}
