using System.Buffers.Binary;
using Storage.Coding;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>A tenant can write its share's objects, and can compute checksums. That may fail the share, but must not
/// end in any other exception, or in a loop.</summary>
public sealed class ForgedShareTests
{
    private const int BlockBytes = FileLimits.BlockBytes;

    private static readonly long[] s_edges =
    [
        0,
        1,
        2,
        16,
        17,
        4096,
        -1,
        int.MaxValue,
        1L << 38,
        1L << 50,
        long.MaxValue - 1,
        long.MaxValue,
        long.MinValue,
    ];

    [Theory]
    [Sweep]
    [InlineData("entries", 24)]
    [InlineData("leaf", 12)]
    [InlineData("branch", 12)]
    [InlineData("batch", 12)]
    [InlineData("superblock", 12)]
    public void AForgeryFailsOnlyItsShare(string part, int sample)
    {
        var images = new List<(long Block, byte[] Bytes)>();
        ShareBench.Run(1, async bench =>
            images.AddRange((await SampleShare.MakeAsync(bench)).Blocks.Select(pair => (pair.Key, pair.Value)))
        );
        int noticed = 0;
        ShareBench.Run(Effort.Seeds(sample, 30 * sample), async (bench, seed) =>
        {
            CrashableVolume volume = bench.NewVolume(16);
            bench.IsRedundant = seed % 2 == 0;
            images.ForEach(block => volume.Blocks.Add(block.Block, block.Bytes));
            if (part == "entries")
            {
                await ForgeEntriesAsync(bench, volume);
            }
            else
            {
                Forge(bench.Random, volume, part);
            }

            noticed += Math.Sign((await bench.CheckAsync(volume, readsData: true)).ProblemCount);
            try
            {
                CrashableVolume copy = bench.NewVolume();
                await ShareSalvage.RunAsync(new(volume), new(copy), bench.Time, bench.Random);
                await bench.ExpectSoundAsync(copy);
            }
            catch (ShareDamagedException) when (part == "superblock")
            {
                // Without a superblock nothing can be found.
            }

            await UseAsync(bench, volume);
            await bench.CheckAsync(volume);
        });
        Assert.InRange(noticed, sample / 4, int.MaxValue);
    }

    /// <summary>Tries every kind of operation on the first files of a share, whatever they answer.</summary>
    internal static async Task UseAsync(ShareBench bench, CrashableVolume volume)
    {
        ShareFileSystem share;
        try
        {
            share = await bench.MountAsync(volume, bench.Options(new PageCache(2, 2)));
        }
        catch (ShareDamagedException)
        {
            return;
        }

        ShareStoppedException? stopped = null;
        share.Stopped += reason => stopped = reason;
        try
        {
            share.Tick();
            await share.GetUsageAsync();
            foreach (ulong file in (ulong[])[Top, 16, 17, 18, 19, 20, 21, 22, 51])
            {
                await UseAsync(bench, share, file);
            }

            foreach (ulong directory in (ulong[])[20, 16, Top])
            {
                List<ListedFile>? entries = (await share.Directories.ListAsync(Root, directory, 0, 100)).Value;
                await Task.WhenAll((entries ?? []).Select(entry => share.RemoveAsync(directory, Text(entry.Name))));
            }

            await bench.SettleAsync(share);
        }
        catch (ShareStoppedException) when (stopped is not null)
        {
            // Its reason is judged below.
        }

        Assert.True(stopped?.InnerException is null or ShareDamagedException, $"{stopped?.InnerException}");
        share.Dispose();
    }

    private static async Task UseAsync(ShareBench bench, ShareFileSystem share, ulong file)
    {
        await share.Attributes.ReadLinkAsync(file);
        await share.Directories.LookUpAsync(Root, file, Name(".."));
        await share.Extended.ListAsync(file);
        await share.Extended.GetAsync(Root, file, Name("note"));
        await share.Extended.SetAsync(Root, file, Name("note"), [1], null);
        await share.ReadAsync(file, 1, 100_000);
        await share.Reads.SeekAsync(Use(file), 0, wantsData: false);
        await share.Reads.SeekAsync(Use(file), 80_000, wantsData: true);
        await share.WriteAsync(file, 10, [1]);
        await share.WriteAsync(file, bench.Random.Next(5000), bench.Bytes(80_000));
        await share.Space.DeallocateAsync(Use(file), 100, 20_000);
        await share.Space.AllocateAsync(Use(file), 0, 200_000);
        await share.ResizeAsync(file, 5000);
        await share.ResizeAsync(file, 9000);
        await share.TryMakeAsync(file, "new", FileType.Directory);
        await share.Names.RenameAsync(Root, (file, Name("new")), (20, Name($"moved{file}")));
        await share.Names.LinkAsync(Root, file, 16, Name($"linked{file}"));
    }

    private static void Mutate(Random random, Span<byte> bytes)
    {
        if (bytes.Length >= sizeof(long) && random.Next(2) == 0)
        {
            int at = random.Next(bytes.Length - sizeof(long) + 1) & (random.Next(4) == 0 ? -1 : -4);
            BinaryPrimitives.WriteInt64LittleEndian(bytes[at..], s_edges[random.Next(s_edges.Length)]);
        }
        else if (!bytes.IsEmpty)
        {
            bytes[random.Next(bytes.Length)] += (byte)(random.Next(2) == 0 ? random.Next(-4, 5) : random.Next(256));
        }
    }

    // Each kind of entry is chosen equally often, however many there are of it.
    private static async Task ForgeEntriesAsync(ShareBench bench, CrashableVolume volume)
    {
        Random random = bench.Random;
        using ShareFileSystem share = await bench.MountAsync(volume);
        List<TreeChange> entries = await share.Parts.Store.ScanAsync([]).ToListAsync();
        TreeChange[][] kinds =
        [
            .. entries.GroupBy(entry => TreeKeys.KindOf(entry.Key)).Select(kind => kind.Take(7).ToArray()),
        ];
        (
            await share.Parts.Store.RunAsync<bool>(tree =>
            {
                for (int i = random.Next(1, 5); i > 0; i--)
                {
                    (byte[] key, byte[] value) = Pick();
                    switch (random.Next(10))
                    {
                        case 0:
                            tree.Delete(key);
                            continue;
                        case 1:
                            key[TreeKeys.PrefixBytes - 1] = (byte)
                                random.GetItems<KeyKind>(Enum.GetValues<KeyKind>(), 1)[0];
                            break;
                        case 2:
                            key[^1] += (byte)random.Next(-3, 4);
                            break;
                        case 3:
                            key[sizeof(ulong) - 1] = (byte)random.Next(16, 22);
                            break;
                        case 4:
                            Mutate(random, key);
                            break;
                        case 5:
                            value =
                                random.Next(2) == 0
                                    ? Pick().Value
                                    : bench.Bytes(random.Next(2) * TreePage.LongestValue);
                            break;
                        default:
                            Mutate(random, value);
                            break;
                    }

                    tree.Put(key, value);
                }

                return true;
            })
        ).Ok();

        (byte[] Key, byte[] Value) Pick()
        {
            TreeChange entry = random.GetItems<TreeChange>(kinds[random.Next(kinds.Length)], 1)[0];
            return ([.. entry.Key], [.. entry.Value!]);
        }
    }

    private static void Forge(Random random, CrashableVolume volume, string part)
    {
        ShareSuperblock superblock = SampleShare.SuperblockOf(volume);
        if (part == "batch")
        {
            LogPlace place = superblock.Log;
            byte[] batch = volume.Peek(ShareLayout.Ring + place.Position, BlockBytes);
            int length = LogBatch.LengthAt(batch, superblock.Salt, place.Position);
            Mutate(random, batch.AsSpan(LogBatch.HeaderBytes..length));
            Mutate(random, batch.AsSpan(LogBatch.HeaderBytes..length));
            LogBatch.Seal(batch.AsSpan(0, length), superblock.Salt, place);
            volume.Poke(ShareLayout.Ring + place.Position, [.. batch, .. new byte[2 * BlockBytes]]);
            return;
        }

        TreePage root = SampleShare.RootOf(volume);
        Span<byte> child = root.ValueAt(random.Next(2) * random.Next(root.Count));
        var leaf = PagePointer.Read(child);
        if (part == "leaf")
        {
            byte[] page = volume.Peek(leaf.Block * BlockBytes, TreePage.Bytes);
            Mutate(random, page.AsSpan(0, 40));
            Mutate(random, page.AsSpan(0, 2500));
            volume.Poke(leaf.Block * BlockBytes, page);
            (leaf with { Checksum = Crc32C.Compute(page) }).Write(child);
        }
        else if (part == "branch" && random.Next(4) == 0)
        {
            leaf.Write(root.ValueAt(random.Next(root.Count)));
        }
        else if (part == "branch")
        {
            Mutate(random, root.Memory.AsSpan(0, root.UsedBytes));
        }

        volume.Poke(superblock.Root.Block * BlockBytes, root.Memory);
        byte[] block = (
            superblock with
            {
                Root = superblock.Root with { Checksum = Crc32C.Compute(root.Memory) },
            }
        ).Encode();
        Mutate(random, part == "superblock" ? block.AsSpan(8..72) : []);
        BinaryPrimitives.WriteUInt32LittleEndian(block.AsSpan(^4), Crc32C.Compute(block.AsSpan(..^4)));
        volume.Poke(ShareLayout.FirstSuperblock, block);
        volume.Poke(ShareLayout.SecondSuperblock, block);
    }
}
