using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Storage.Block;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Volumes.Tests;

/// <summary>An import of changes ends with the source's content, or refuses and changes nothing.</summary>
public sealed partial class DiffImportTests
{
    private const int Size = 4 << VolumeInfo.SmallestObjectOrder;
    private const long Large = 64 << 20; // more than samples cover
    private const string CheapKey = """{"type":"pbkdf2","hash":"sha256","iterations":1000,"salt":"AAECAw=="}""";
    private static readonly VolumeName s_source = new("pool", "source");
    private static readonly VolumeName s_copy = new("pool", "copy");

    private readonly OsdCluster _cluster = VolumeClusters.Create(pgCount: 4);
    private readonly Random _random = new(7);
    private readonly List<string> _notices = [];
    private readonly List<string> _doubts = [];
    private readonly ClusterAuthority _authority;
    private readonly VolumeStore _store;

    public DiffImportTests()
    {
        _authority = new ClusterAuthority(_cluster);
        _cluster.WaitClean();
        _store = new VolumeStore(_cluster.Client, _cluster.Loop.TimeProvider, _random, _authority);
    }

    [Fact]
    public void ACopyThatWasWrittenToIsRefusedUntilItIsRolledBack() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await ImportAsync(await ExportAsync("one"));
            await WriteAsync(s_copy, 200_000, 10);
            byte[] written = await ReadAsync(s_copy);
            byte[] changes = await ExportAsync("two", "one");
            await RefuseAsync(changes, "snapshot rollback pool/copy@one");
            Assert.Equal(written, await ReadAsync(s_copy));
            await _store.RollBackAsync(s_copy with { Snapshot = "one" });
            await ImportAsync(changes);
            await ExpectEqualAsync("two");
            Assert.Empty(_notices);
        });

    [Fact]
    public void AWholeStreamGoesIntoAnEmptyVolumeButNotOverData() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await _store.CreateAsync(s_copy, 2 * Size);
            await WriteAsync(s_copy, Size + 100, 10);
            await RefuseAsync(await ExportAsync("one"), "has data");
            Assert.Equal(2 * Size, (await ReadAsync(s_copy)).Length);
            await (await _store.OpenAsync(s_copy)).ZeroAsync(0, 2 * Size);
            await ImportAsync(await ExportAsync("one"));
            await ExpectEqualAsync("one");
        });

    [Fact]
    public void AStreamThatLacksItsBeginningLeavesNoVolume() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await RefuseAsync(await ExportAsync("one", start: Size / 2), "without '--start'");
            await RefuseAsync(await ExportAsync("two", "one"), "import that one first");
            Assert.DoesNotContain(s_copy, await _store.ListAsync("pool"));
        });

    [Theory]
    [InlineData("one", null)]
    [InlineData("two", "one")]
    public void ACutStreamIsContinuedOnlyByItsOwnRest(string to, string? from) =>
        Run(async () =>
        {
            await MakeSourceAsync();
            if (from is not null)
            {
                await ImportAsync(await ExportAsync(from));
            }

            long start = await CutAsync((await ExportAsync(to, from))[..^100]);
            await RefuseAsync(await ExportAsync(to, from, start + 4096), $"--start {start}'");
            await RefuseAsync(await ExportAsync("three", from, start), "another stream");
            await ImportAsync(await ExportAsync(to, from, start));
            await ExpectEqualAsync(to);
        });

    [Fact]
    public void DamageBeforeACutIsFoundWhenTheRestHasCome() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            byte[] stream = await ExportAsync("one");
            byte[] content = await ReadAsync(s_source with { Snapshot = "one" });
            stream[stream.AsSpan().IndexOf(content.AsSpan(100, 16))] ^= 1;
            byte[] rest = await ExportAsync("one", null, await CutAsync(stream[..^100]));
            await Assert.ThrowsAsync<MalformedDataException>(() => ImportAsync(rest));
            await RefuseAsync(rest, "without '--start'");
            await ImportAsync(await ExportAsync("one"));
            await ExpectEqualAsync("one");
        });

    [Fact]
    public void WhatAnInterruptedImportWroteDoesNotShowInTheNext() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await CutAsync((await ExportAsync("three"))[..^100]);
            await ImportAsync(await ExportAsync("one"));
            await ExpectEqualAsync("one");
            await CutAsync((await ExportAsync("three", "one"))[..^100]);
            await ImportAsync(await ExportAsync("two", "one"));
            await ExpectEqualAsync("two");
        });

    [Fact]
    public void ASnapshotOfTheSameNameWithOtherContentIsNoBase() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await _store.Import.ImportAsync(
                s_copy,
                new MemoryStream(await ReadAsync(s_source with { Snapshot = "one" }))
            );
            await _store.CreateSnapshotAsync(s_copy with { Snapshot = "one" });
            await ImportAsync(await ExportAsync("two", "one")); // equal, although made by hand
            await ExpectEqualAsync("two");
            await _store.RemoveSnapshotAsync(s_copy with { Snapshot = "two" });
            await WriteAsync(s_copy, 77, 1);
            await _store.CreateSnapshotAsync(s_copy with { Snapshot = "two" });
            await RefuseAsync(await ExportAsync("three", "two"), "other content");
        });

    [Fact]
    public void ALargeSnapshotThatWasTakenAgainAtTheSourceIsNoBase() =>
        Run(async () =>
        {
            await _store.CreateAsync(s_source, 1L << 30);
            await _store.CreateSnapshotAsync(s_source with { Snapshot = "one" });
            await ImportAsync(await ExportAsync("one"));
            await _store.RemoveSnapshotAsync(s_source with { Snapshot = "one" });
            await WriteAsync(s_source, (1L << 30) - 10, 10); // outside the samples
            await _store.CreateSnapshotAsync(s_source with { Snapshot = "one" });
            await _store.CreateSnapshotAsync(s_source with { Snapshot = "two" });
            byte[] changes = await ExportAsync("two", "one");
            await RefuseAsync(changes, "--same-base");
            await ImportAsync(changes, trustsBase: true);
            ExpectDoubt("only samples");
        });

    [Fact]
    public void WhatWasComparedOnlyBySamplesStaysUnconfirmedInLaterImports() =>
        Run(async () =>
        {
            await _store.CreateAsync(s_copy, Large);
            await _store.CreateSnapshotAsync(s_copy with { Snapshot = "one" });
            await _store.CreateAsync(s_source, Large);
            await WriteAsync(s_source, Large - 10, 10); // outside the samples
            foreach (string snapshot in (string[])["one", "two", "three"])
            {
                await _store.CreateSnapshotAsync(s_source with { Snapshot = snapshot });
            }

            await ImportAsync(await ExportAsync("two", "one"));
            ExpectDoubt("no known origin");
            await ImportAsync(await ExportAsync("three", "two"));
            ExpectDoubt("could not compare everything");
        });

    [Fact]
    public void ALargeImportIsConfirmedUnlessItWasContinued() =>
        Run(async () =>
        {
            await _store.CreateAsync(s_source, Large);
            foreach (string snapshot in (string[])["one", "two", "three"])
            {
                await WriteAsync(s_source, Large / 2, 300);
                await WriteAsync(s_source, Large - 300, 300);
                await _store.CreateSnapshotAsync(s_source with { Snapshot = snapshot });
            }

            await ImportAsync(await ExportAsync("one"));
            Assert.Empty(_doubts);
            await ImportAsync(await ExportAsync("two", "one"));
            Assert.Empty(_doubts);
            long start = await CutAsync((await ExportAsync("three", "two"))[..^100]);
            await ImportAsync(await ExportAsync("three", "two", start));
            ExpectDoubt($"below byte {start} was compared only by samples");
        });

    [Fact]
    public void AStreamWithoutAChecksumOrWithOnlyTheNameOfItsBaseIsNotConfirmed() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await ImportAsync((await ExportAsync("one"))[..^8]);
            ExpectDoubt("no checksum");
            await ImportAsync(await ExportAsync("two", "one")); // so small a base is compared whole
            Assert.Empty(_doubts);
            await ImportAsync(await ExportAsync(null, "two"));
            ExpectDoubt("only the name");
        });

    [Theory]
    [InlineData("image", "two")]
    [InlineData("changes", "one")]
    [InlineData("changes", "two")]
    [InlineData("copy", "two")]
    public void ASnapshotThatIsRemovedWhileItIsReadGivesNoResult(string made, string removed) =>
        Run(async () =>
        {
            // Ranges are listed a GiB at a time, and read 32 at a time: the last ones come after the removal.
            await _store.CreateAsync(s_source, 2L << 30);
            foreach (string snapshot in (string[])["one", "two", "three"])
            {
                for (long at = 0; at < 2L << 30; at += 7 << 20)
                {
                    await WriteAsync(s_source, at, 10);
                }

                await _store.CreateSnapshotAsync(s_source with { Snapshot = snapshot });
            }

            Task? removal = null;
            VolumeName two = s_source with { Snapshot = "two" };
            var output = new SlowOutput(() => removal);
            Exception? failure = await Record.ExceptionAsync(() =>
                made switch
                {
                    "image" => _store.Export.ExportAsync(two, output, Remove).AsTask(),
                    "changes" => _store.Export.ExportChangesAsync(two, "one", 0, output, Remove).AsTask(),
                    _ => _store.CopyAsync(two, s_copy, false, Remove).AsTask(),
                }
            );
            await removal!;
            Assert.Contains(
                $"@{removed} was removed",
                Assert.IsType<VolumeException>(failure).Message,
                StringComparison.Ordinal
            );

            void Remove(double done) =>
                removal ??= _store.RemoveSnapshotAsync(s_source with { Snapshot = removed }).AsTask();
        });

    [Fact]
    public void ChangesGoBackFromTheCopyToItsSource() =>
        Run(async () =>
        {
            await _store.CreateAsync(s_source, 1L << 30);
            await _store.CreateSnapshotAsync(s_source with { Snapshot = "one" });
            await ImportAsync(await ExportAsync("one"));
            await Numbers.WriteAsync(await _store.OpenAsync(s_copy), 4096, 42);
            await _store.CreateSnapshotAsync(s_copy with { Snapshot = "two" });
            var back = new MemoryStream();
            await _store.Export.ExportChangesAsync(s_copy with { Snapshot = "two" }, "one", 0, back);
            await _store.Import.ImportChangesAsync(s_source, new MemoryStream(back.ToArray()), null, _notices.Add);
            Assert.Equal(42, await Numbers.ReadAsync(await _store.OpenAsync(s_source), 4096));
            Assert.Empty(_notices);
        });

    [Fact]
    public void TheCopyOfAnEncryptedVolumeIsEncrypted() =>
        Run(async () =>
        {
            var key = new byte[LuksHeader.KeyLength];
            _random.NextBytes(key);
            VolumeInfo source = await _store.Containers.CreateEncryptedAsync(
                s_source,
                Size,
                VolumeInfo.DefaultObjectOrder,
                LuksHeader.Create(key, "secret"u8, LuksKeyCost.Read(JsonNode.Parse(CheapKey)!))
            );
            await _store.CreateSnapshotAsync(s_source with { Snapshot = "one" });
            Assert.Equal(source.DataOffset, (await ImportAsync(await ExportAsync("one"))).DataOffset);

            // A stream without a snapshot cannot say so.
            VolumeName plain = s_copy with { Name = "plain" };
            await _store.Import.ImportChangesAsync(
                plain,
                new MemoryStream(await ExportAsync(null)),
                null,
                _notices.Add
            );
            Assert.Contains("key adopt", Assert.Single(_notices), StringComparison.Ordinal);
        });

    [Fact]
    public void StreamsOfCephAreContinuedWithoutAGap() =>
        Run(async () =>
        {
            byte[] content = new byte[Size];
            _random.NextBytes(content);
            await CutAsync(CephStream(content, 0)[..(Size / 3)]);
            await RefuseAsync(CephStream(content, Size / 2), $"--start {Size / 4}'");
            await ImportAsync(CephStream(content, Size / 4));
            Assert.Equal(content, await ReadAsync(s_copy with { Snapshot = "s" }));
        });

    [Fact]
    public void OurStreamsHaveOnlyRecordsThatCephKnows() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            using var reader = new BinaryReader(new MemoryStream((await ExportAsync("two", "one", 4096))[12..]));
            var names = new Dictionary<char, string>();
            for (char tag; (tag = (char)reader.ReadByte()) != 'e'; )
            {
                Assert.Contains(tag, "ftswz");
                if (tag is 'f' or 't')
                {
                    names[tag] = Encoding.UTF8.GetString(reader.ReadBytes(reader.ReadInt32()));
                    continue;
                }

                reader.ReadInt64();
                int length = tag == 's' ? 0 : (int)reader.ReadInt64();
                reader.ReadBytes(tag == 'w' ? length : 0);
            }

            Assert.Equal(("one", "two"), (names['f'], names['t']));
        });

    [Theory]
    [InlineData("one", null)]
    [InlineData("two", "one")]
    public void AnImportThatIsKilledAfterAnyStepCanBeRepeated(string to, string? from) =>
        Run(async () =>
        {
            await MakeSourceAsync();
            byte[] stream = await ExportAsync(to, from);
            byte[] first = await ExportAsync("one");
            byte[] expected = await ReadAsync(s_source with { Snapshot = to });
            bool wasKilled = true;
            for (int steps = 0; wasKilled; steps++)
            {
                VolumeName copy = s_copy with { Name = $"copy{steps}" };
                if (from is not null)
                {
                    await _store.Import.ImportChangesAsync(copy, new MemoryStream(first));
                }

                var mortal = new MortalClient(_cluster.Client, _authority, steps);
                var dying = new VolumeStore(mortal, _cluster.Loop.TimeProvider, _random, mortal);
                wasKilled =
                    await Record.ExceptionAsync(async () =>
                        await dying.Import.ImportChangesAsync(copy, new MemoryStream(stream))
                    )
                        is not null;
                if (
                    await _store.Import.TryGetAsync(copy, default) is not { } left
                    || left.Snapshots.Find(to)?.State != SnapshotState.Ready
                )
                {
                    Assert.True(wasKilled);
                    await _store.Import.ImportChangesAsync(copy, new MemoryStream(stream));
                }

                Assert.Equal(expected, await ReadAsync(copy with { Snapshot = to }));
                Assert.Equal(expected, await ReadAsync(copy));
            }
        });

    [Fact]
    public void AfterAnyDamageTheRightStreamGivesTheRightContent() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            await ImportAsync(await ExportAsync("one"));
            byte[] stream = await ExportAsync("two", "one");
            int size = stream.AsSpan().IndexOf("twos"u8) + 4;
            for (int round = 0; round < 150; round++)
            {
                byte[] damaged = [.. stream];
                int place = _random.Next(round % 3 == 0 ? damaged.Length : size + 30);
                if (place < size + 3 || place >= size + 8) // a huge size only takes long
                {
                    damaged[place] ^= (byte)(1 << _random.Next(8));
                    Exception? e = await Record.ExceptionAsync(() => ImportAsync(damaged));
                    Assert.True(
                        e is VolumeException or MalformedDataException or EndOfStreamException,
                        $"round {round}: {e}"
                    );
                }
            }

            await ImportAsync(stream);
            await ExpectEqualAsync("two");
        });

    [Fact]
    public void AnImageTakesThePlaceOfAnInterruptedEncryptedCopy() =>
        Run(async () =>
        {
            await Assert.ThrowsAsync<IOException>(async () =>
                await _store.Import.MakeOfPiecesAsync(s_copy, Size, 8192, async take =>
                {
                    await take(100, new byte[] { 1, 2, 3 });
                    throw new IOException("the store is away");
                })
            );
            byte[] image = new byte[2 << 20];
            image[^1] = 5;
            Assert.Equal(0, (await _store.Import.ImportAsync(s_copy, new MemoryStream(image))).DataOffset);
            Assert.Equal(image, await ReadAsync(s_copy));
        });

    [Fact]
    public void AnExportWritesItsHolesOverOldBytesAndKeepsWhatStandsBeforeIt() =>
        Run(async () =>
        {
            await MakeSourceAsync();
            byte[] content = await ReadAsync(s_source);
            byte[] disk = new byte[Size + 10];
            Array.Fill(disk, (byte)9);
            var output = new MemoryStream();
            output.Write(disk);
            output.Position = 0;
            await _store.Export.ExportAsync(s_source, output);
            output.Position = output.Length;
            await _store.Export.ExportAsync(s_source, output);
            Assert.Equal([.. content, .. disk[Size..], .. content], output.ToArray());
        });

    // Four records, of which those below an offset are left out, without a note or a checksum.
    private static byte[] CephStream(byte[] content, int start)
    {
        byte[] stream = [.. "rbd diff v1\nt\u0001\0\0\0ss"u8, .. Number(Size)];
        for (int at = start; at < Size; at += Size / 4)
        {
            stream = [.. stream, (byte)'w', .. Number(at), .. Number(Size / 4), .. content.AsSpan(at, Size / 4)];
        }

        return [.. stream, (byte)'e'];

        static byte[] Number(long value)
        {
            var bytes = new byte[8];
            BinaryPrimitives.WriteInt64LittleEndian(bytes, value);
            return bytes;
        }
    }

    [GeneratedRegex(@"--start (\d+)")]
    private static partial Regex Advice();

    private async Task MakeSourceAsync()
    {
        await _store.CreateAsync(s_source, Size, VolumeInfo.SmallestObjectOrder);
        int shift = 0;
        foreach (string snapshot in (string[])["one", "two", "three"])
        {
            await WriteAsync(s_source, shift + 100, 300);
            await WriteAsync(s_source, shift + (Size / 2), 300);
            await _store.CreateSnapshotAsync(s_source with { Snapshot = snapshot });
            shift += 20_000;
        }
    }

    private async Task WriteAsync(VolumeName name, long offset, int length)
    {
        PageBuffer buffer = new BufferPool().Rent(length);
        _random.NextBytes(buffer.Span[..length]);
        Assert.Equal(ResultCode.Ok, await (await _store.OpenAsync(name)).WriteAsync(offset, buffer.Slice(0, length)));
        buffer.Release();
    }

    private async Task<byte[]> ReadAsync(VolumeName name)
    {
        Volume volume = await _store.OpenAsync(name);
        var content = new byte[volume.Size];
        Assert.Equal(ResultCode.Ok, await volume.ReadAsync(0, content));
        return content;
    }

    private async Task<byte[]> ExportAsync(string? to, string? from = null, long start = 0)
    {
        var stream = new MemoryStream();
        await _store.Export.ExportChangesAsync(s_source with { Snapshot = to }, from, start, stream);
        return stream.ToArray();
    }

    private async Task<VolumeInfo> ImportAsync(byte[] stream, bool trustsBase = false)
    {
        _doubts.Clear();
        var from = new MemoryStream(stream);
        return await _store.Import.ImportChangesAsync(s_copy, from, null, _notices.Add, trustsBase, _doubts.Add);
    }

    private void ExpectDoubt(string words) => Assert.Contains(words, Assert.Single(_doubts), StringComparison.Ordinal);

    private async Task<string> RefuseAsync(byte[] stream, string words)
    {
        VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() => ImportAsync(stream));
        Assert.Contains(words, refusal.Message, StringComparison.Ordinal);
        return refusal.Message;
    }

    private async Task<long> CutAsync(byte[] stream) =>
        long.Parse(Advice().Match(await RefuseAsync(stream, "cut off")).Groups[1].Value, CultureInfo.InvariantCulture);

    private async Task ExpectEqualAsync(string snapshot) =>
        Assert.Equal(
            await ReadAsync(s_source with { Snapshot = snapshot }),
            await ReadAsync(s_copy with { Snapshot = snapshot })
        );

    private void Run(Func<Task> test) =>
        _cluster.Loop.Run(
            async () =>
            {
                await test();
                return true;
            },
            TimeSpan.FromHours(1)
        );

    // Keeps nothing, and takes no byte while a task runs.
    private sealed class SlowOutput(Func<Task?> running) : MemoryStream
    {
        public override bool CanSeek => false;

        public override ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer,
            CancellationToken cancellationToken = default
        ) => new(running() ?? Task.CompletedTask);
    }
}
