using System.Collections.Immutable;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>What a file should hold. It never changes, so that earlier states can be kept.</summary>
internal sealed record ModelFile(FileType Type, int Mode, uint Links)
{
    private const int BlockBytes = FileLimits.BlockBytes;

    private static readonly byte[] s_hole = new byte[BlockBytes];

    /// <summary>The bytes of a regular file.</summary>
    public long Size { get; init; }

    /// <summary>A link's target, a device's number or a directory's parent, as text.</summary>
    public string Detail { get; init; } = "";

    public ImmutableDictionary<long, byte[]> Blocks { get; init; } = [];

    public ImmutableSortedDictionary<string, byte[]> Attributes { get; init; } =
        ImmutableSortedDictionary.Create<string, byte[]>(StringComparer.Ordinal);

    public ImmutableSortedDictionary<string, ulong> Entries { get; init; } =
        ImmutableSortedDictionary.Create<string, ulong>(StringComparer.Ordinal);

    public bool IsDirectory => Type == FileType.Directory;

    /// <summary>Reads a directory and all below it.</summary>
    public static async Task<Dictionary<ulong, ModelFile>> LoadTreeAsync(ShareFileSystem share, ulong top)
    {
        var files = new Dictionary<ulong, ModelFile>();
        for (var next = new Stack<ulong>([top]); next.TryPop(out ulong number); )
        {
            if (!files.ContainsKey(number))
            {
                files[number] = await LoadAsync(share, number);
                files[number].Entries.Values.ToList().ForEach(next.Push);
            }
        }

        return files;
    }

    public static async Task<ModelFile> LoadAsync(ShareFileSystem share, ulong number)
    {
        Inode inode = (await share.Attributes.GetAsync(number)).Ok();
        var file = new ModelFile(inode.Type, inode.Mode, inode.Links)
        {
            Detail =
                inode.Type == FileType.SymbolicLink
                    ? Text((await share.Attributes.ReadLinkAsync(number)).Ok())
                    : $"{inode.Parent + inode.Device}",
        };
        foreach (byte[] name in (await share.Extended.ListAsync(number)).Ok())
        {
            byte[] value = (await share.Extended.GetAsync(Root, number, name)).Ok();
            file = file with { Attributes = file.Attributes.Add(Text(name), value) };
        }

        foreach (ListedFile entry in inode.IsDirectory ? await share.ListAsync(number) : [])
        {
            file = file with { Entries = file.Entries.Add(Text(entry.Name), entry.File.Number) };
        }

        // Only what a seek calls data is read, so a seek that skips data makes the comparison fail.
        for (long at = 0; inode.Type == FileType.Regular && at < inode.Size; )
        {
            long from = (await share.Reads.SeekAsync(Use(number), at, wantsData: true)).Ok().Offset;
            long hole = (await share.Reads.SeekAsync(Use(number), from, wantsData: false)).Ok().Offset;
            Assert.True(hole > from || from == inode.Size);
            at = Math.Min(hole, from + FileLimits.LongestTransfer);
            file = file.Write(from, (await share.ReadAsync(number, from, (int)(at - from))).Ok());
        }

        return inode.Type == FileType.Regular ? file with { Size = inode.Size } : file;
    }

    public ModelFile Write(long offset, byte[] data)
    {
        var blocks = Blocks.ToBuilder();
        for (int done = 0, count; done < data.Length; done += count)
        {
            (long block, long within) = Math.DivRem(offset + done, BlockBytes);
            count = Math.Min(data.Length - done, BlockBytes - (int)within);
            byte[] bytes = blocks[block] = [.. BlockAt(block)];
            data.AsSpan(done, count).CopyTo(bytes.AsSpan((int)within));
        }

        return this with
        {
            Blocks = blocks.ToImmutable(),
            Size = data.Length == 0 ? Size : Math.Max(Size, offset + data.Length),
        };
    }

    public ModelFile Punch(long offset, long end)
    {
        var blocks = Blocks.ToBuilder();
        foreach ((long block, byte[] old) in Blocks)
        {
            int from = (int)Math.Clamp(offset - (block * BlockBytes), 0, BlockBytes);
            int to = (int)Math.Clamp(end - (block * BlockBytes), 0, BlockBytes);
            if (to - from == BlockBytes)
            {
                blocks.Remove(block);
            }
            else if (to > from)
            {
                (blocks[block] = [.. old]).AsSpan(from..to).Clear();
            }
        }

        return this with
        {
            Blocks = blocks.ToImmutable(),
        };
    }

    public ModelFile Resize(long size) => Punch(size, long.MaxValue) with { Size = size };

    /// <summary>Reads a range; what lies beyond the end reads as zeroes.</summary>
    public byte[] Read(long offset, int length)
    {
        var data = new byte[length];
        for (int done = 0, count; done < length; done += count)
        {
            (long block, long within) = Math.DivRem(offset + done, BlockBytes);
            count = Math.Min(length - done, BlockBytes - (int)within);
            BlockAt(block).AsSpan((int)within, count).CopyTo(data.AsSpan(done));
        }

        return data;
    }

    /// <summary>Says how another file differs; null if it does not.</summary>
    public string? DifferenceTo(ModelFile? other) =>
        other is null ? "existence"
        : (Type, Mode, Links, Size, Detail) != (other.Type, other.Mode, other.Links, other.Size, other.Detail)
            ? $"{(Type, Mode, Links, Size, Detail)} against {(other.Type, other.Mode, other.Links, other.Size)}"
        : !Entries.SequenceEqual(other.Entries) ? "entries"
        : !Attributes.Keys.SequenceEqual(other.Attributes.Keys)
        || Attributes.Any(pair => !pair.Value.AsSpan().SequenceEqual(other.Attributes[pair.Key]))
            ? "extended attributes"
        : Blocks
            .Keys.Union(other.Blocks.Keys)
            .Where(block => !BlockAt(block).AsSpan().SequenceEqual(other.BlockAt(block)))
            .Select(block =>
                $"block {block} from byte {BlockAt(block).AsSpan().CommonPrefixLength(other.BlockAt(block))}"
            )
            .FirstOrDefault();

    /// <summary>Whether this is what an overwrite, a punch or an allocation may leave when it is cut off.</summary>
    public bool LiesBetween(ModelFile before, ModelFile after) =>
        (ReferenceEquals(before.Blocks, after.Blocks) ? Size >= before.Size && Size <= after.Size : Size == before.Size)
        && (this with { Blocks = before.Blocks, Size = before.Size }).DifferenceTo(before) is null
        && Blocks
            .Keys.Union(before.Blocks.Keys)
            .All(block =>
                BlockAt(block).AsSpan().SequenceEqual(before.BlockAt(block))
                || BlockAt(block)
                    .Zip(before.BlockAt(block), after.BlockAt(block))
                    .All(bytes => bytes.First == bytes.Second || bytes.First == bytes.Third)
            );

    private byte[] BlockAt(long block) => Blocks.GetValueOrDefault(block, s_hole);
}
