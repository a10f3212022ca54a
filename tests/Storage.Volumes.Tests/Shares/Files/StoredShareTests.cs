using System.IO.Compression;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

public sealed class StoredShareTests
{
    // It is a SampleShare in format 1: for each block with data its number i64 and its bytes, compressed by Brotli.
    // Later releases have to read it, so it is never made again.
    private static readonly string s_image = Checkout.PathOf("tests/Storage.Volumes.Tests/Shares/Files/format-1.br");

    [Fact]
    public void AShareOfTheFirstFormatIsStillRead() => ShareBench.Run(1, async bench =>
        {
            CrashableVolume volume = bench.NewVolume(16);
            using var reader = new BinaryReader(new BrotliStream(File.OpenRead(s_image), CompressionMode.Decompress));
            while (reader.ReadBytes(sizeof(long)) is [_, ..] block)
            {
                volume.Blocks.Add(BitConverter.ToInt64(block), reader.ReadBytes(FileLimits.BlockBytes));
            }

            await bench.ExpectSoundAsync(volume);
            ShareFileSystem share = await bench.MountAsync(volume);
            Assert.Equal(
                ["folder", "second name", "link", "device"],
                (await share.ListAsync(Top)).Select(entry => Text(entry.Name))
            );
            ulong folder = await share.FindAsync(Top, "folder");
            Inode large = (await share.Attributes.GetAsync(await share.FindAsync(folder, "large"))).Ok();
            Assert.Equal(
                (0b100_111_101_000, 2u, 7u, 8u, (1L << 40) + 100, SampleShare.Time - 1, SampleShare.Time),
                (large.Mode, large.Links, large.User, large.Group, large.Size, large.Accessed, large.Modified)
            );
            Assert.Equal([.. SampleShare.Pattern(70_000, 1), 0], (await share.ReadAsync(large.Number, 0, 70_001)).Ok());
            Assert.Equal(SampleShare.Pattern(100, 2), (await share.ReadAsync(large.Number, 1L << 40)).Ok());
            Assert.Equal(
                SampleShare.Pattern(5000, 3),
                (await share.Extended.GetAsync(Root, large.Number, Name("note"))).Ok()
            );
            Assert.Equal(
                SampleShare.Pattern(5000, 4),
                (await share.ReadAsync(await share.FindAsync(folder, "renamed"))).Ok()
            );
            ulong small = await share.FindAsync(await share.FindAsync(folder, "small"), "29");
            Assert.Equal(SampleShare.Pattern(2000, 29), (await share.ReadAsync(small)).Ok());
            Assert.Equal(
                "folder/large",
                Text((await share.Attributes.ReadLinkAsync(await share.FindAsync(Top, "link"))).Ok())
            );
            Assert.Equal(
                0x8_0000_0001ul,
                (await share.Attributes.GetAsync(await share.FindAsync(Top, "device"))).Ok().Device
            );
            Assert.Equal(ClientMarks.Locks, Assert.Single(await share.Clients.ListAsync()).Marks);
            await bench.ExpectNoLeakAsync(share, volume);
        });
}
