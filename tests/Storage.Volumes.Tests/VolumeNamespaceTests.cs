using Storage.Block;
using Storage.Reactor.Virtual;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Volumes.Tests;

public sealed class VolumeNamespaceTests
{
    private const long Size = 1 << 20;
    private static readonly VolumeNamespace s_shop = new("volumes", "shop", 10 * Size, 4);

    private readonly VirtualLoop _loop = new();
    private readonly MemoryObjectClient _client = new();
    private readonly VolumeStore _store;

    public VolumeNamespaceTests() =>
        _store = new VolumeStore(_client, _loop.TimeProvider, new Random(1), new MemoryAuthority(_client));

    [Theory]
    [InlineData("vm", "volumes", null, "vm", null)]
    [InlineData("fast/vm@s", "fast", null, "vm", "s")]
    [InlineData("volumes/shop/vm", "volumes", "shop", "vm", null)]
    [InlineData("fast/shop/vm@s", "fast", "shop", "vm", "s")]
    public void NamesSayWhereAVolumeIs(string text, string pool, string? inside, string name, string? snapshot)
    {
        var parsed = VolumeName.Parse(text);
        Assert.Equal(
            (pool, inside, name, snapshot),
            (parsed.Pool, parsed.Namespace, parsed.ShortName, parsed.Snapshot)
        );
        Assert.Equal(text, parsed.ToString());
    }

    [Theory]
    [InlineData("a/b/c/d")]
    [InlineData("a//c")]
    [InlineData("a/.b/c")]
    [InlineData("a/b/c@d@e")]
    [InlineData("a/b/")]
    public void WhatIsNoNameIsRefused(string text) => Assert.Throws<VolumeException>(() => VolumeName.Parse(text));

    [Fact]
    public void NamesAreFreeInEachNamespace() =>
        _loop.Run(
            async () =>
            {
                await _store.Namespaces.CreateNamespaceAsync(s_shop);
                await _store.Namespaces.CreateNamespaceAsync(s_shop with { Name = "lab" });
                VolumeName[] names =
                [
                    .. ((string[])["vm", "volumes/lab/vm", "volumes/shop/vm"]).Select(VolumeName.Parse),
                ];
                foreach (VolumeName name in names)
                {
                    await _store.CreateAsync(name, Size);
                    Assert.Equal(VolumeProblem.Exists, await ProblemAsync(() => _store.CreateAsync(name, Size)));
                }

                Assert.Equal(
                    names.Order(Comparer<VolumeName>.Create((a, b) => string.CompareOrdinal(a.Name, b.Name))),
                    await _store.ListAsync("volumes")
                );
                Assert.Equal(
                    3,
                    (await Task.WhenAll(names.Select(async name => (await _store.GetAsync(name)).Id)))
                        .Distinct()
                        .Count()
                );
                Assert.Equal(
                    VolumeProblem.NotFound,
                    await ProblemAsync(() => _store.CreateAsync(VolumeName.Parse("volumes/none/vm"), Size))
                );
            },
            TimeSpan.FromMinutes(1)
        );

    [Fact]
    public void ANamespaceKeepsItsLimitsHoweverVolumesComeIn() =>
        _loop.Run(
            async () =>
            {
                await _store.Namespaces.CreateNamespaceAsync(s_shop);
                await _store.CreateAsync(Name("a"), 6 * Size);
                Assert.Equal(VolumeProblem.Full, await ProblemAsync(() => _store.CreateAsync(Name("b"), 5 * Size)));
                await _store.CreateAsync(Name("b"), 2 * Size);
                Assert.Equal(VolumeProblem.Full, await ProblemAsync(() => _store.ResizeAsync(Name("b"), 5 * Size)));
                await _store.ResizeAsync(Name("b"), 4 * Size);

                // From outside, and from the trash.
                var outside = VolumeName.Parse("big");
                await _store.CreateAsync(outside, Size);
                Assert.Equal(
                    VolumeProblem.Full,
                    await ProblemAsync(async () =>
                    {
                        await _store.RenameAsync(outside, Name("c"));
                        return 0;
                    })
                );
                TrashedVolume trashed = await _store.Trash.TrashAsync(Name("a"), TimeSpan.FromDays(1));
                await _store.RenameAsync(outside, Name("c"));
                Assert.Equal(VolumeProblem.Full, await ProblemAsync(() => _store.Trash.RestoreAsync(trashed)));
                await _store.RenameAsync(Name("c"), outside);
                Assert.Equal(Name("a"), (await _store.Trash.RestoreAsync(trashed)).Name);
                Assert.Equal((2, 10 * Size), await UsageAsync());

                await _store.Namespaces.ChangeNamespaceAsync("volumes", "shop", before =>
                    before with
                    {
                        MostBytes = null,
                    }
                );
                await _store.CreateAsync(Name("d"), 100 * Size);
                Assert.Equal(
                    VolumeProblem.InUse,
                    await ProblemAsync(async () =>
                    {
                        await _store.Namespaces.RemoveNamespaceAsync("volumes", "shop");
                        return 0;
                    })
                );
            },
            TimeSpan.FromMinutes(1)
        );

    [Fact]
    public void OfManyWhoComeAtOnceOnlySoManyGetIn() =>
        _loop.Run(
            async () =>
            {
                _client.Gate = async (_, _, _) => await Task.Yield();
                await _store.Namespaces.CreateNamespaceAsync(s_shop);
                bool[] made = await Task.WhenAll(
                    Enumerable
                        .Range(0, 12)
                        .Select(async i =>
                        {
                            try
                            {
                                await _store.CreateAsync(Name($"vm{i}"), Size);
                                return true;
                            }
                            catch (VolumeException e) when (e.Problem == VolumeProblem.Full)
                            {
                                return false;
                            }
                        })
                );
                Assert.Equal(4, made.Count(isMade => isMade));
                Assert.Equal((4, 4 * Size), await UsageAsync());
                Assert.Equal(4, _client.Names(1).Count(name => Cluster.VolumeObjects.TryParseHeader(name, out _)));
            },
            TimeSpan.FromMinutes(1)
        );

    private static VolumeName Name(string name) => VolumeName.Parse("volumes/shop/" + name);

    private async Task<(int, long)> UsageAsync()
    {
        NamespaceUsage usage = await _store.UsageAsync("volumes", "shop");
        return (usage.Volumes, usage.Bytes);
    }

    private static async Task<VolumeProblem> ProblemAsync<T>(Func<ValueTask<T>> action) =>
        (await Assert.ThrowsAsync<VolumeException>(async () => await action())).Problem;
}
