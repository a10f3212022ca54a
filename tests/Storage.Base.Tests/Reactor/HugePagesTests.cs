using System.Text;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed class HugePagesTests
{
    private const string Nameless = "rw-p 00000000 00:00 0 ";

    [Fact]
    public void The_whole_huge_pages_of_a_resident_mapping_are_merged() =>
        Assert.Equal(
            [(0x7f0000200000UL, 0x7f0000800000UL)],
            Find(Mapping("7f0000100000-7f0000900000", Nameless, residentKib: 4096, hugeKib: 2048))
        );

    [Theory]
    [InlineData("7f0000200000-7f0000a00000", Nameless, 4092, 0)] // would take too much memory
    [InlineData("7f0000100000-7f0000900000", Nameless, 8192, 6144)] // merged already
    [InlineData("7f0000100000-7f0000300000", Nameless, 2048, 0)] // holds no whole one
    [InlineData("7e0000000000-7e0000800000", Nameless, 8192, 0)] // below the heap
    [InlineData("7f0000200000-7f0000a00000", "rw-s 00000000 00:01 7    /memfd:storage (deleted)", 8192, 0)]
    [InlineData("7f0000200000-7f0000a00000", "rw-p 00000000 00:00 0    [stack]", 8192, 0)]
    public void Others_are_left_as_they_are(string range, string kind, int residentKib, int hugeKib) =>
        Assert.Equal(
            [(0x7f1000000000UL, 0x7f1000200000UL)],
            Find(Mapping("7f1000000000-7f1000200000", Nameless, 2048, 0) + Mapping(range, kind, residentKib, hugeKib))
        );

    [Fact]
    public unsafe void The_kernels_own_text_is_understood()
    {
        byte[] used = GC.AllocateArray<byte>(64 << 20, pinned: true);
        Array.Fill(used, (byte)1);
        byte[] smaps = File.ReadAllBytes("/proc/self/smaps");

        // Some machines have merged it by themselves.
        string text = Encoding
            .Latin1.GetString(smaps)
            .Replace("AnonHugePages:", "AnonHugePages: 0", StringComparison.Ordinal);
        fixed (byte* middle = &used[used.Length / 2])
        {
            ulong address = (ulong)middle;
            Assert.Contains(Find(text, from: 0), range => range.Start <= address && address < range.End);
        }
    }

    [Fact]
    public void Whatever_the_text_only_whole_huge_pages_are_named()
    {
        var random = new Random(1);
        byte[] sound = Encoding.ASCII.GetBytes(Mapping("7f0000100000-7f0000900000", Nameless, 8192, 0));
        for (int i = 0; i < 10_000; i++)
        {
            byte[] text = sound[(random.Next(2) * random.Next(40))..^(random.Next(2) * random.Next(40))];
            text[random.Next(text.Length)] = "0f- :\n"u8[random.Next(6)];
            Assert.All(HugePages.FindMergeable(text, 0), range =>
                Assert.True(range.Start < range.End && (range.Start | range.End) % HugePages.Size == 0)
            );
        }
    }

    private static List<(ulong Start, ulong End)> Find(string smaps, ulong from = 0x7f0000000000) =>
        HugePages.FindMergeable(Encoding.Latin1.GetBytes(smaps), from);

    private static string Mapping(string range, string kind, int residentKib, int hugeKib) =>
        $"{range} {kind}\nSize: 1 kB\nRss:   {residentKib} kB\nAnonHugePages:   {hugeKib} kB\nVmFlags: rd wr\n";
}
