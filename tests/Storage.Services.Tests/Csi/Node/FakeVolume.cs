using Storage.Contracts;
using Storage.Csi.Node;

namespace Storage.Csi.Tests.Node;

/// <summary>A volume of the cluster, as far as a node can tell.</summary>
internal sealed class FakeVolume
{
    public const long Gibibyte = 1L << 30;

    public VolumeId Id { get; } = new(Guid.NewGuid());

    public long Size { get; set; } = Gibibyte;

    public string? Passphrase { get; init; }

    /// <summary>What blkid finds.</summary>
    public DiskContent? Content { get; set; }

    /// <summary>Blocks that were written, and whether they hold anything but zeroes.</summary>
    public SortedDictionary<long, bool> Blocks { get; } = [];

    public long FileSystemSize { get; set; }

    public bool IsFormatting { get; set; }

    public bool HasDirtyJournal { get; set; }

    public bool HasErrors { get; set; }

    public bool CanGrow { get; set; } = true;

    public bool IsUnreadable { get; set; }

    public int Formats { get; set; }

    public int Checks { get; set; }

    /// <summary>It was mounted once, so it holds a user's files.</summary>
    public bool HasFiles { get; set; }

    public static FakeVolume With(string fileSystem) =>
        new()
        {
            Content = new(fileSystem),
            Blocks = { [0] = true },
            FileSystemSize = Gibibyte,
            HasFiles = true,
        };

    /// <summary>One range at a time, so that a caller has to ask again.</summary>
    public RangeBatch AllocatedFrom(long offset) =>
        Blocks.Keys.FirstOrDefault(block => block >= offset, -1) is var next and >= 0
            ? new()
            {
                Ranges =
                {
                    new ByteRange { Offset = next, Length = 4096 },
                },
                NextOffset = next + 4096,
                Size = Size,
            }
            : new() { NextOffset = Size, Size = Size };
}
