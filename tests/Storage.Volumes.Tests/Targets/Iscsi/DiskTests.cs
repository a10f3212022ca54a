using System.Text;
using Storage.Gateway;
using Storage.Messaging;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;
using static Storage.Targets.Tests.Iscsi.IscsiSite;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>The disk as hosts see it. The commands of ESXi and Windows are those that their vendors document; neither
/// system has sent them here.</summary>
public sealed class DiskTests : IDisposable
{
    private const int MiB = 1 << 20;

    private readonly IscsiSite _site = new();

    public void Dispose() => _site.Dispose();

    [Fact]
    public void AScanFindsOneDiskWithTheSameIdentityOnBothPaths()
    {
        Target target = _site.Add();
        using IscsiHost a = _site.LogIn(target),
            b = _site.LogIn(target, gateway: 1);

        Assert.Equal(
            Hex("00000008 00000000 0000000000000000"),
            a.Run(Hex("A0 00 00 000000 00001000 00 00"), 4096).Good()
        );
        byte[] standard = a.Run(Hex("12 00 00 0024 00"), 36).Good();
        Assert.Equal(("STORAGE VOLUME", 0x10), (Encoding.ASCII.GetString(standard, 8, 24).Trim(), standard[5] & 0x30));
        byte[] pages = a.Run(Page(0), 4096).Good()[4..];
        Assert.Equal(Hex("00 80 83 85 86 87 88 B0 B1 B2"), pages);
        Assert.All(pages, code =>
        {
            byte[] page = a.Run(Page(code), 4096).Good();
            Assert.Equal((code, page.Length - 4), (page[1], (page[2] << 8) | page[3]));
            Assert.Equal(code != 0x83, page.SequenceEqual(b.Run(Page(code), 4096).Good()));
        });
        string identity = Convert.ToHexString(b.Run(Page(0x83), 4096).Good());
        Assert.Contains("01030010" + Convert.ToHexString(target.Naa), identity, StringComparison.Ordinal);
        Assert.Contains("5195000400000002", identity, StringComparison.Ordinal);

        Pdu otherUnit = a.Command(Hex("12 00 00 0024 00"), 36);
        otherUnit.Header[9] = 1;
        Assert.Equal(0x7F, a.Exchange(otherUnit).Data[0]);
    }

    [Fact]
    public void EsxiLocksByCompareAndWriteThroughEitherGateway()
    {
        Target target = _site.Add();
        using IscsiHost a = _site.LogIn(target),
            b = _site.LogIn(target, gateway: 1, Second);
        byte[] swap = Hex("89 00 0000000000000064 000000 01 00 00"),
            held = [.. new byte[300], .. Pattern(212)];

        a.Run(swap, data: [.. new byte[512], .. held]).Good();
        Answer lost = b.Run(swap, data: [.. new byte[512], .. Pattern(512)]);

        Assert.Equal("E/1D00", lost.Outcome);
        Assert.Equal(Hex("F0 00 0E 0000012C"), lost.Sense[..7]);
        Assert.Equal(held, b.Run(Read(100, 1), 512).Good());
    }

    [Fact]
    public void EsxiFallsBackToReserveAndBreaksItByAReset()
    {
        Target target = _site.Add();
        using IscsiHost a = _site.LogIn(target),
            b = _site.LogIn(target, gateway: 1, Second);

        a.Run(Hex("16 0000000000")).Good();
        Assert.All([Hex("16 0000000000"), TestUnitReady, Read(0, 0), Read(0, 1)], cdb =>
            Assert.Equal("18", b.Run(cdb, 512).Outcome)
        );
        b.Run(Page(0x83), 255).Good();
        Assert.Equal(0, b.Exchange(b.Manage(5)).Header[2]);

        Assert.All([a, b], host => Assert.Equal("6/2903", host.Run(TestUnitReady).Outcome));
        b.Run(Hex("56 000000000000000000")).Good();
    }

    [Theory]
    [InlineData(0, 100)]
    [InlineData(100, 0)]
    public void EsxiClonesWithinTheDiskEvenIfTheRangesOverlapButNotFromAnother(int from, int to)
    {
        Target target = _site.Add();
        using IscsiHost host = _site.LogIn(target);
        byte[] data = Pattern(2 * MiB);
        host.Run(Write(from, 4096), data: data).Good();

        Assert.Equal("A/0D02", Copy(_site.Add("other").Naa));
        Assert.Equal("good", Copy(target.Naa));

        Assert.Equal(data, host.Run(Read(to, 4096), 2 * MiB).Good());

        string Copy(byte[] source)
        {
            byte[] list =
            [
                .. Hex("00 18 0040 00000000 0000001C 00000000"),
                .. new[] { source, target.Naa }.SelectMany(naa =>
                    Hex($"E4000000 01030010 {Convert.ToHexString(naa)} 00000000 00000200")
                ),
                .. Hex($"02 00 0018 0000 0001 0000 1000 {from:X16} {to:X16}"),
            ];
            return host.Run(Hex($"83 00 0000000000000000 {list.Length:X8} 00 00"), data: list).Outcome;
        }
    }

    [Theory]
    [InlineData(512)]
    [InlineData(4096)]
    public void WindowsFindsAThinDiskAndReclaimsItsSpace(int blockSize)
    {
        using IscsiHost host = _site.LogIn(_site.Add(blockSize: blockSize));
        int blocks = 4 * MiB / blockSize; // of one object

        Assert.Equal(
            Hex($"{(16 * blocks) - 1:X16} {blockSize:X8} 0000 C000"),
            host.Run(Hex("9E 10 0000000000000000 00000020 00 00"), 32).Good()[..16]
        );
        Assert.Equal(Hex("00B20004 00E40200"), host.Run(Page(0xB2), 255).Good());
        Assert.Equal(0, host.Run(Hex("1A 08 08 00 C0 00"), 192).Good()[6] & 4); // no write cache
        host.Run(Hex("1A 00 1C 00 C0 00"), 192).Good();
        host.Run(Hex("4D 00 40 00 00 0000 0100 00"), 256).Good();
        host.Run(Hex($"93 00 {0:X16} {2 * blocks:X8} 00 00"), data: Pattern(blockSize)).Good();
        host.Run(Hex("35 000000000000000000")).Good();

        // The second descriptor is beyond the end, so the first must not be carried out.
        byte[] list = Hex($"0026 0020 00000000 {0:X16} {blocks:X8} 00000000 {16 * blocks:X16} 00000001 00000000");
        Assert.Equal("5/2100", host.Run(Hex("42 00 00000000 00 0028 00"), data: list).Outcome);
        Assert.Equal(Pattern(blockSize), host.Run(Read(5, 1), blockSize).Good());
        host.Run(Hex("42 00 00000000 00 0018 00"), data: list[..24]).Good();

        Assert.Equal(
            Hex($"00000024 00000000 {1:X16} {blocks - 1:X8} 01000000 {blocks:X16} {blocks:X8} 00000000"),
            host.Run(Hex("9E 12 0000000000000001 00000028 00 00"), 40).Good()
        );
    }

    [Fact]
    public void UnmapZeroesExactlyItsRangesInWhateverOrderTheyTouchOrOverlap()
    {
        using IscsiHost host = _site.LogIn(_site.Add());
        byte[] model = Pattern(256 * 512);
        host.Run(Write(0, 256), data: model).Good();
        var random = new Random(1);
        (int First, int Count)[] ranges = [.. Enumerable.Range(0, 60).Select(_ => (random.Next(250), random.Next(6)))];
        string descriptors = string.Concat(ranges.Select(range => $"{range.First:X16} {range.Count:X8} 00000000"));

        host.Run(Hex("42 00 00000000 00 03C8 00"), data: Hex($"03C6 03C0 00000000 {descriptors}")).Good();

        Array.ForEach(ranges, range => Array.Clear(model, range.First * 512, range.Count * 512));
        Assert.Equal(model, host.Run(Read(0, 256), model.Length).Good());
    }

    [Fact]
    public void AWindowsClusterKeepsItsRegistrationOverAReconnectAndFencesANode()
    {
        const int Reserve = 1,
            PreemptAndAbort = 5,
            RegisterAndIgnore = 6,
            RegistrantsWrite = 5;
        Target target = _site.Add();
        using (IscsiHost before = _site.LogIn(target))
        {
            Assert.Equal("good", before.Reserve(RegisterAndIgnore, 0, 0, 0xA, flags: 1));
            Assert.Equal("good", before.Reserve(Reserve, RegistrantsWrite, 0xA, 0));
        }

        using IscsiHost a = _site.LogIn(target),
            b = _site.LogIn(target, gateway: 1, Second);
        a.Run(Write(0, 1), data: Pattern(512)).Good();
        Assert.Equal("18", b.Run(Write(0, 1), data: Pattern(512)).Outcome);
        byte[] status = b.Run(Hex("5E 03 0000000000 1000 00"), 4096).Good();
        Assert.Equal(Hex("000000000000000A 00000000 01 05 00000000 0001"), status[8..28]);
        Assert.Equal($"{First},i,0x800000000001", Encoding.UTF8.GetString(status[36..]).TrimEnd('\0'));

        Assert.Equal("good", b.Reserve(RegisterAndIgnore, 0, 0, 0xB, flags: 1));
        Assert.Equal("good", b.Reserve(PreemptAndAbort, RegistrantsWrite, 0xB, 0xA));

        Assert.Equal("6/2A05", a.Run(TestUnitReady).Outcome);
        Assert.Equal("18", a.Run(Write(0, 1), data: Pattern(512, seed: 2)).Outcome);
        Assert.Equal(Pattern(512), a.Run(Read(0, 1), 512).Good());
    }

    [Fact]
    public void BothGatewaysNameTheSameOptimizedPathAndAHostThatKnowsThePathsIsToldOfAChange()
    {
        Target target = _site.Add();
        using IscsiHost a = _site.LogIn(target),
            b = _site.LogIn(target, gateway: 1),
            withoutAlua = _site.LogIn(target, name: Second);
        byte[] before = a.Run(ReportPortGroups, 4096).Good();
        int optimized = before[4] == 0 ? 1 : 2;
        Assert.Equal(Groups(optimized - 1, 2 - optimized), before);
        Assert.Equal(before, b.Run(ReportPortGroups, 4096).Good());

        _site.World.OnLoop(() => _site.World.Portals.Edit((ushort)optimized, portal => portal with { IsUp = false }));

        Assert.All([a, b], host => Assert.Equal("6/2A06", host.Run(TestUnitReady).Outcome));
        Assert.All([a, b], host =>
            Assert.Equal(Groups(2 - optimized, optimized - 1), host.Run(ReportPortGroups, 4096).Good())
        );
        withoutAlua.Run(TestUnitReady).Good();

        static byte[] Groups(int first, int second) =>
            Hex($"00000018 {first:X2}03 0001 00020001 00000001 {second:X2}03 0002 00020001 00000002");
    }

    [Fact]
    public void AResizeIsToldOnceAndInquiryDoesNotUseItUp()
    {
        Target target = _site.Add();
        using IscsiHost host = _site.LogIn(target);

        _site.World.OnLoop(async () =>
        {
            await _site.World.Store.ResizeAsync(target.Volume, 3L << 40);
            return await _site.World.A.Core.InspectAsync(
                target.Volume.ToString(),
                new Initiator("peer:1", []),
                default
            );
        });

        host.Run(Page(0), 255).Good();
        Assert.Equal("6/2A09", NextAttention(host));
        Assert.Equal(Hex("FFFFFFFF 00000200"), host.Run(Hex("25 000000000000000000"), 8).Good());
        host.Run(Write((6L << 30) - 1, 1), data: Pattern(512)).Good();
    }

    [Theory]
    [InlineData(ResultCode.NoSpace, "7/2707")]
    [InlineData(ResultCode.IoError, "3/0C00")]
    public void AFailedWriteHasItsSenseInTheFormatThatTheHostHasChosen(ResultCode failure, string sense)
    {
        using IscsiHost host = _site.LogIn(_site.Add());
        _site.World.OnLoop(() => _site.World.Client.Fault = (_, name, _) => IsData(name) ? failure : ResultCode.Ok);

        Answer asFixed = host.Run(Write(0, 1), data: Pattern(512));
        host.Run(Hex("15 10 0000 10 00"), data: Hex("00000000 0A0A 24 10 00 40 0000 FFFF 0000")).Good();
        Answer asDescriptors = host.Run(Write(0, 1), data: Pattern(512));

        Assert.Equal((sense, 0x70), (asFixed.Outcome, asFixed.Sense[0]));
        Assert.Equal((sense, 0x72), (asDescriptors.Outcome, asDescriptors.Sense[0]));
    }

    [Fact]
    public void AReadOnlyTargetSaysSoAndRefusesEveryChange()
    {
        Target target = _site.Add() with { IsReadOnly = true };
        _site.World.OnLoop(() => _site.World.Directory.Put(target));
        using IscsiHost host = _site.LogIn(target);

        Assert.Equal(0x80, host.Run(Hex("1A 08 3F 00 FF 00"), 255).Good()[2] & 0x80);
        Assert.All(Hex("0A 2A 2E 41 42 83 89 8A 8B 8E 93 AA AE"), code =>
            Assert.Equal("7/2700", host.Run([code, .. new byte[15]], data: Pattern(512)).Outcome)
        );
        Assert.Equal("7/2700", host.Run(Hex("16 0000000000")).Outcome);
    }

    [Fact]
    public void NoBitIsLostWhenCommandsOrTheSameBlock()
    {
        using IscsiHost host = _site.LogIn(_site.Add());
        TaskCompletionSource hold = _site.HoldData();
        byte[] or = Hex("8B 00 0000000000000000 00000001 00 00");
        uint[] tags =
        [
            .. Enumerable.Range(0, 8).Select(bit => host.Start(or, data: [(byte)(1 << bit), .. new byte[511]])),
        ];
        _site.Await(() => _site.Held == 8);
        _site.World.OnLoop(hold.SetResult);

        Assert.All(tags, tag => host.Finish(tag).Good());
        Assert.Equal(0xFF, host.Run(Read(0, 1), 512).Good()[0]);
    }

    private static string NextAttention(IscsiHost host)
    {
        string outcome = "";
        SpinWait.SpinUntil(() => (outcome = host.Run(TestUnitReady).Outcome) != "good", TimeSpan.FromSeconds(20));
        return outcome;
    }
}
