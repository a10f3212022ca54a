using System.Globalization;
using System.Text;
using Storage.Coding;

namespace Storage.Machine.Disks;

/// <summary>A disk's GPT, which <c>sfdisk</c> writes. It is always written whole, so that a crash leaves the old
/// table or the new one.</summary>
/// <param name="Id">The table's id, which tells one device from another.</param>
/// <param name="DiskBytes">The size of the disk.</param>
/// <param name="Partitions">Its entries.</param>
public sealed record PartitionTable(Guid Id, long DiskBytes, IReadOnlyList<Partition> Partitions)
{
    /// <summary>Partitions begin and end at multiples of this. As much stays free at each end of the disk.</summary>
    public const long Grain = 1 << 20;

    private const int MostPartitions = 128;

    /// <summary>Bytes that partitions may take.</summary>
    public long UsableBytes => End - Grain;

    /// <summary>The end of the last possible partition.</summary>
    public long End => (DiskBytes / Grain - 1) * Grain;

    /// <summary>The OSDs that have a partition here.</summary>
    public IEnumerable<Guid> Stores => Partitions.Select(one => one.Store).OfType<Guid>().Distinct();

    /// <summary>A table without partitions and with a new id, for a disk of this many bytes.</summary>
    public static PartitionTable Empty(long diskBytes) => new(Guid.NewGuid(), diskBytes, []);

    /// <summary>With one more partition, in the first gap that holds it; null if none does.</summary>
    public PartitionTable? With(Partition added)
    {
        long start = Grain;
        foreach (Partition next in Partitions.OrderBy(one => one.Start))
        {
            if (next.Start - start >= added.Bytes)
            {
                break;
            }

            start = Math.Max(start, (next.End + Grain - 1) / Grain * Grain);
        }

        int number = Enumerable.Range(1, MostPartitions).Except(Partitions.Select(one => one.Number)).FirstOrDefault();
        return added.Bytes > End - start || number == 0
            ? null
            : this with
            {
                Partitions = [.. Partitions, added with { Number = number, Start = start }],
            };
    }

    /// <summary>A copy of the table that lacks some partitions. The disk is not changed.</summary>
    public PartitionTable Without(Func<Partition, bool> goes) =>
        this with
        {
            Partitions = [.. Partitions.Where(one => !goes(one))],
        };

    /// <summary>Writes it in place of the table that is there. The kernel is not told.</summary>
    /// <param name="path">A device or a file.</param>
    /// <param name="sectorBytes">Its logical sector size.</param>
    internal void Write(string path, int sectorBytes)
    {
        var script = new StringBuilder($"label: gpt\nlabel-id: {Id}\n");

        // Else sfdisk begins at the optimal I/O size, which on a wide RAID lies beyond the first partition's start.
        script.Append(CultureInfo.InvariantCulture, $"first-lba: {Grain / sectorBytes}\n");
        foreach (Partition one in Partitions.OrderBy(one => one.Number))
        {
            string name = string.Concat(
                Encoding
                    .UTF8.GetBytes(one.Name)
                    .Select(b => b < 0x80 && char.IsAsciiLetterOrDigit((char)b) ? $"{(char)b}" : $"\\x{b:x2}")
            );
            script.Append(
                CultureInfo.InvariantCulture,
                $"{one.Number} : start={one.Start / sectorBytes}, size={one.Bytes / sectorBytes}, type={one.Type}, "
            );
            script.Append(CultureInfo.InvariantCulture, $"uuid={one.Id}, name=\"{name}\"");
            script.Append(one.Attributes.Length > 0 ? $", attrs=\"{one.Attributes}\"\n" : "\n");
        }

        SystemTool.RunWithInput(
            script.ToString(),
            "sfdisk",
            ["--quiet", "--lock", "--no-reread", "--no-tell-kernel", "--wipe=never", "--wipe-partitions=never", path]
        );
        var reader = new DeviceReader(CancellationToken.None);
        PartitionTable? written = GptFormat.Decode(
            (offset, length) => reader.Read(path, offset, length),
            DiskBytes,
            sectorBytes,
            isBackup: false
        );
        if (written?.Partitions.SequenceEqual(Partitions.OrderBy(one => one.Number)) != true)
        {
            throw new OperatorException($"{path} does not hold the partition table that was just written to it.");
        }
    }
}
