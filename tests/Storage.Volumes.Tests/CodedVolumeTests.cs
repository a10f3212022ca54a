using Storage.Block;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Volumes in an erasure-coded pool, on real OSDs in virtual time.</summary>
public sealed class CodedVolumeTests
{
    private const int Block = 4096;
    private const int Size = 4 * ObjectBytes;

    public static TheoryData<string, int> ManySeeds
    {
        get
        {
            var all = new TheoryData<string, int>();
            for (int seed = 10; seed < 110; seed++)
            {
                all.Add(((string[])["2+1", "3+2", "4+2", "8+3"])[seed % 4], seed);
            }

            return all;
        }
    }

    [Theory]
    [InlineData("2+1", 1)]
    [InlineData("4+2", 2)]
    public void ChangesAreExactAndBytesExtentsAndUsageAreThoseOfCopies(string code, int seed)
    {
        StripeLayout layout = StripeLayout.Parse(code)! with { UnitBytes = 4096 << (seed % 3) };
        List<string> copies = Work(new VolumeWorld(), seed, null);
        List<string> shards = Work(new VolumeWorld(layout: layout), seed, layout);
        Assert.Equal(copies.Count, shards.Count);
        Assert.All(copies.Zip(shards), pair => Assert.True(pair.First == pair.Second, $"{pair.First}\n{pair.Second}"));
    }

    [Theory]
    [Trait("Length", "long")]
    [MemberData(nameof(ManySeeds))]
    public void TheyAreSoForManySeeds(string code, int seed) =>
        ChangesAreExactAndBytesExtentsAndUsageAreThoseOfCopies(code, seed);

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void TheyAreSoWhileObjectsMoveBetweenCopiesAndACode(int seed)
    {
        var tiered = new VolumeWorld();
        tiered.Cluster.AddTier(new StripeLayout(2, 1, 4096));
        if (seed % 2 == 0)
        {
            tiered.Cluster.AddTier(isFastest: true);
        }

        // A seed that makes few clones has few objects to move, and needs more rounds.
        var moves = new TierShuffler(tiered.Cluster);
        int rounds = 0;
        List<string> moved = Work(tiered, seed, null, moves, round => (rounds = round) < 8 && moves.Count < 100);
        Assert.Equal(Work(new VolumeWorld(), seed, null, goesOn: round => round < rounds), moved);
        Assert.InRange(moves.Count, 100, int.MaxValue);
    }

    [Fact]
    [Trait("Length", "long")]
    public void TheyAreSoWhileObjectsMoveForManySeeds() =>
        Assert.All(Enumerable.Range(2, 20), TheyAreSoWhileObjectsMoveBetweenCopiesAndACode);

    [Fact]
    public void WithOnlyKShardsAGuestReadsAndASnapshotIsExportedWhileAWriteWaits()
    {
        var world = new VolumeWorld(layout: new StripeLayout(2, 2, 4096));
        byte[] content = new byte[Size];
        new Random(1).NextBytes(content);
        Volume guest = null!;
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("disk"), Size, VolumeInfo.SmallestObjectOrder);
            guest = await world.Store.OpenAsync(Name("disk"));
            await WriteAsync(guest, 0, content);
            await world.Store.CreateSnapshotAsync(Name("disk@s"));
        });
        world.Cluster.Crash(0);
        world.Cluster.Crash(1);
        world.Cluster.RunFor(10);

        Task waiting = Task.CompletedTask;
        world.Run(async () =>
        {
            waiting = WriteAsync(guest, 0, content[..4096]);
            await Task.Delay(TimeSpan.FromSeconds(60), world.Store.Time);
            Assert.Equal(content[ObjectBytes..], (await ReadAsync(guest, ObjectBytes)));
            VolumeStore command = world.NewStore();
            Assert.Equal([Name("disk")], await command.ListAsync("pool"));
            Assert.Equal(Size, (await command.GetAsync(Name("disk"))).Size);
            using var exported = new MemoryStream();
            await command.Export.ExportAsync(await command.OpenAsync(Name("disk@s")), exported, null, default);
            Assert.Equal(content, exported.ToArray());
            Assert.False(waiting.IsCompleted);
        });
        world.Cluster.Start(1);
        world.Run(() => waiting);
    }

    [Fact]
    public void AVolumeWhoseObjectMapWouldNotFitIntoAnObjectGoesWithout()
    {
        const long Largest = StripeLayout.LargestObjectBytes / sizeof(ulong) * ObjectBytes;
        var world = new VolumeWorld(layout: new StripeLayout(2, 1));
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("grown"), Largest, VolumeInfo.SmallestObjectOrder);
            await ExpectAsync("grown", ObjectMapState.Whole);
            await world.Store.ResizeAsync(Name("grown"), Largest + ObjectBytes, allowShrink: false);
            Assert.False(await world.Store.Maps.CompleteMapAsync(Name("grown")));
            await ExpectAsync("grown", ObjectMapState.None);
            await world.Store.CreateAsync(Name("large"), 2 * Largest, VolumeInfo.SmallestObjectOrder);
            await ExpectAsync("large", ObjectMapState.None);
        });

        async Task ExpectAsync(string name, ObjectMapState state)
        {
            Volume volume = await world.Store.OpenAsync(Name(name));
            Assert.Equal(state, volume.Info.Map);
            Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(volume, volume.Size - 8, 7));
            Assert.Equal(7, await Numbers.ReadAsync(volume, volume.Size - 8));
        }
    }

    // Each of these commands changes a whole object of the largest size in one operation, with holes in every row.
    [Theory]
    [Trait("Length", "long")]
    [InlineData("2+1")]
    [InlineData("16+4")]
    public void TheLargestObjectsWithTheMostHolesAreFlattenedCopiedAndRolledBack(string code)
    {
        const int Largest = 1 << VolumeInfo.LargestObjectOrder;
        var world = new VolumeWorld(layout: StripeLayout.Parse(code));
        byte[] content = new byte[Largest];
        var random = new Random(3);
        world.Run(async () =>
        {
            await world.Store.CreateAsync(Name("golden"), Largest, VolumeInfo.LargestObjectOrder);
            await ScatterAsync("golden", 0, 2 * Block);
            await world.Store.CreateSnapshotAsync(Name("golden@s"));
            await world.Store.Clones.CloneAsync(Name("golden@s"), Name("clone"));
            await ScatterAsync("clone", Block, 6 * Block);
            await world.Store.Flattener.FlattenAsync(Name("clone"));
            await world.Store.CreateSnapshotAsync(Name("clone@s"));
            Volume clone = await world.Store.OpenAsync(Name("clone"));
            await WriteAsync(clone, 1, content[..^2]);
            Assert.Equal(ResultCode.Ok, await clone.DiscardAsync(3, Largest - 6));
            await world.Store.RollBackAsync(Name("clone@s"));
            await world.Store.CopyAsync(Name("clone"), Name("copy"));
            byte[] read = new byte[Largest];
            Assert.Equal(ResultCode.Ok, await (await world.Store.OpenAsync(Name("copy"))).ReadAsync(0, read));
            Assert.True(content.AsSpan().SequenceEqual(read));
        });

        async Task ScatterAsync(string name, int first, int distance)
        {
            Volume volume = await world.Store.OpenAsync(Name(name));
            for (int at = first; at < Largest; at += distance)
            {
                random.NextBytes(content.AsSpan(at, Block));
                await WriteAsync(volume, at, content[at..(at + Block)]);
            }
        }
    }

    // Takes the same steps for the same seed, compares bytes and changes with a model, and returns the extents and
    // the usage. With a layout, one OSD after the other is away for some steps. With moves, no object rests.
    private static List<string> Work(
        VolumeWorld world,
        int seed,
        StripeLayout? layout,
        TierShuffler? moves = null,
        Func<int, bool>? goesOn = null
    )
    {
        var random = new Random(seed);
        var model = new SortedDictionary<string, Image>(StringComparer.Ordinal)
        {
            ["v"] = new(new byte[Size], new string[Size / Block]),
        };
        var told = new List<string>();
        world.Run(async () => await world.Store.CreateAsync(Name("v"), Size, VolumeInfo.SmallestObjectOrder));
        for (int round = 0; round < 4 || goesOn?.Invoke(round) == true; round++)
        {
            int away = (seed + round) % (layout?.Shards ?? 1);
            if (layout is not null && round > 0)
            {
                world.Cluster.Crash(away);
            }

            world.Run(() => moves?.ShuffleDuringAsync(RoundAsync(round)) ?? RoundAsync(round));
            if (!world.Cluster.IsAlive(away))
            {
                world.Cluster.Start(away);
                world.Cluster.WaitClean();
            }
        }

        world.Cluster.RunFor(30);
        world.Run(async () =>
        {
            await CompareAsync(world.Store, model, told, layout is not null);
            VolumeName[] names = [.. model.Keys.Where(IsVolume).Select(Name)];
            foreach (VolumeUsage usage in await world.Store.Usage.MeasureAsync("pool", names))
            {
                // What snapshots take depends on the blocks that recovery has left shared.
                told.Add($"{usage.Objects} objects, {usage.Bytes} bytes");
            }
        });
        return told;

        async Task RoundAsync(int round)
        {
            for (int step = 0; step < 20; step++)
            {
                await StepAsync(world.Store, random, model, $"n{round}-{step}");
            }

            await CompareAsync(world.Store, model, told, layout is not null);
        }
    }

    private static async Task StepAsync(
        VolumeStore store,
        Random random,
        SortedDictionary<string, Image> model,
        string fresh
    )
    {
        string name = Pick(model.Keys.Where(IsVolume))!;
        string? snapshot = Pick(model.Keys.Where(one => one.StartsWith(name + "@", StringComparison.Ordinal)));
        int unit = random.Next(2) == 0 ? 1 : 4096;
        int offset = random.Next(Size / unit) * unit;
        int length = Math.Min(Size - offset, (1 + random.Next((random.Next(2) == 0 ? 9000 : 100_000) / unit)) * unit);
        switch (random.Next(16))
        {
            case 0 or 1:
                await store.CreateSnapshotAsync(Name($"{name}@{fresh}"));
                model[$"{name}@{fresh}"] = model[name].Copy();
                break;
            case 2 when snapshot is not null:
                await store.RollBackAsync(Name(snapshot));
                model[name] = model[snapshot].Copy();
                break;
            case 3 when snapshot is not null:
                await store.Clones.CloneAsync(Name(snapshot), Name(fresh));
                model[fresh] = model[snapshot].Copy();
                break;
            case 4 when snapshot is not null:
                if (!await IsRefusedAsync(store.RemoveSnapshotAsync(Name(snapshot)).AsTask()))
                {
                    model.Remove(snapshot);
                }

                break;
            case 5 when (await store.GetAsync(Name(name))).Parent is not null:
                await store.Flattener.FlattenAsync(Name(name));
                model[name].Change(0, Size, fresh);
                break;
            case 6:
                int kept = Math.Max(4096, offset / 512 * 512);
                await store.ResizeAsync(Name(name), kept, allowShrink: true);
                await store.ResizeAsync(Name(name), Size, allowShrink: false);
                model[name].Change(kept, Size - kept, fresh).Clear();
                break;
            case 7 or 8:
                Volume volume = await store.OpenAsync(Name(name));
                Assert.Equal(ResultCode.Ok, await volume.DiscardAsync(offset, length));
                model[name].Change(offset, length, fresh).Clear();
                break;
            default:
                random.NextBytes(model[name].Change(offset, length, fresh));
                await WriteAsync(
                    await store.OpenAsync(Name(name)),
                    offset,
                    model[name].Bytes[offset..(offset + length)]
                );
                break;
        }

        string? Pick(IEnumerable<string> names) =>
            names.ToArray() is { Length: > 0 } all ? all[random.Next(all.Length)] : null;
    }

    private static async Task CompareAsync(
        VolumeStore store,
        SortedDictionary<string, Image> model,
        List<string> told,
        bool isCoded
    )
    {
        foreach ((string name, Image image) in model)
        {
            Volume volume = await store.OpenAsync(Name(name));
            byte[] read = await ReadAsync(volume, 0);
            Assert.True(image.Bytes.AsSpan().SequenceEqual(read), $"{name} differs from the model");
            var extents = new List<VolumeExtent>();
            Assert.Equal(ResultCode.Ok, await volume.ListExtentsAsync(0, Size, extents));
            told.Add($"{name}: {Describe(extents)}");
            foreach (
                VolumeSnapshot since in volume.Info.Snapshots.All.Where(one => model.ContainsKey($"{name}@{one.Name}"))
            )
            {
                extents.Clear();
                Assert.Equal(ResultCode.Ok, await volume.ListChangesAsync(0, Size, since, extents));
                Image older = model[$"{name}@{since.Name}"];
                for (int at = 0; at < Size; at += Block)
                {
                    bool isListed = extents.Exists(one =>
                        one.IsAllocated && one.Offset < at + Block && at < one.Offset + one.Length
                    );
                    bool isSame = image.Bytes.AsSpan(at, Block).SequenceEqual(older.Bytes.AsSpan(at, Block));
                    bool wasTouched = image.Steps[at / Block] != older.Steps[at / Block];

                    // The store in memory lists more than it has to; the maps of shards are exact.
                    Assert.True(
                        isListed ? wasTouched || !isCoded : isSame,
                        $"{name} since {since.Name}, at {at}: listed {isListed}"
                    );
                }
            }
        }
    }

    private static string Describe(List<VolumeExtent> extents) =>
        string.Join(' ', extents.Select(one => $"{one.Offset}+{one.Length}{(one.IsAllocated ? "*" : "")}"));

    private static bool IsVolume(string name) => !name.Contains('@');

    private static async Task WriteAsync(Volume volume, long offset, byte[] data)
    {
        PageBuffer buffer = new BufferPool().Rent(data.Length);
        data.CopyTo(buffer.Span);
        Assert.Equal(ResultCode.Ok, await volume.WriteAsync(offset, buffer.Slice(0, data.Length)));
        buffer.Release();
    }

    private static async Task<byte[]> ReadAsync(Volume volume, int from)
    {
        byte[] data = new byte[Size - from];
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(from, data));
        return data;
    }

    // The model of a volume or snapshot: its bytes, and for each block the step that has touched it last.
    private sealed record Image(byte[] Bytes, string[] Steps)
    {
        public Image Copy() => new([.. Bytes], [.. Steps]);

        public Span<byte> Change(int offset, int length, string step)
        {
            Steps.AsSpan((offset / Block)..StripeLayout.BlocksOf(offset + length)).Fill(step);
            return Bytes.AsSpan(offset, length);
        }
    }
}
