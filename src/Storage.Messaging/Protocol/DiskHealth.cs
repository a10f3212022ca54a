using Storage.Wire;

namespace Storage.Messaging;

/// <summary>What a disk's SMART data says of its future.</summary>
public enum DiskCondition : byte
{
    /// <summary>It has no SMART data, or that cannot be read.</summary>
    Unknown = 0,

    /// <summary>Nothing speaks against it.</summary>
    Good = 1,

    /// <summary>It should be replaced.</summary>
    Failing = 2,
}

/// <summary>One physical disk under an OSD, by its SMART data.</summary>
/// <param name="Device">As in <c>/dev/sdb</c>.</param>
/// <param name="Condition">The verdict.</param>
/// <param name="Detail">Why it is failing, or why that is unknown; empty for a good disk.</param>
public sealed record DiskHealth(string Device, DiskCondition Condition, string Detail)
{
    /// <summary>Disks in one OSD's report; monitors keep no more.</summary>
    public const int MostDisks = 16;

    private const int LongestText = 400;
    private const int LeastBytes = 9;

    /// <summary>Empty if the disk does not tell.</summary>
    public string Model { get; init; } = "";

    /// <summary>Empty if the disk does not tell.</summary>
    public string Serial { get; init; } = "";

    /// <summary>Degrees Celsius, 0 to 255; null if the disk does not tell.</summary>
    public int? Temperature { get; init; }

    /// <summary>Of the writes that flash is made for, the percentage that is used, 0 to 255; null if the disk does not
    /// tell.</summary>
    public int? WearPercent { get; init; }

    internal static DiskHealth[] DecodeAll(ref WireReader reader)
    {
        var disks = new DiskHealth[reader.ReadCount(LeastBytes)];
        for (int i = 0; i < disks.Length; i++)
        {
            string device = ReadText(ref reader);
            var condition = (DiskCondition)reader.ReadByte();
            disks[i] = new DiskHealth(device, Enum.IsDefined(condition) ? condition : default, ReadText(ref reader))
            {
                Model = ReadText(ref reader),
                Serial = ReadText(ref reader),
                Temperature = ReadFigure(ref reader),
                WearPercent = ReadFigure(ref reader),
            };
        }

        return disks.Length > MostDisks ? disks[..MostDisks] : disks;
    }

    internal static void EncodeAll(WireWriter writer, IReadOnlyList<DiskHealth> disks)
    {
        writer.WriteInt32(disks.Count);
        foreach (DiskHealth disk in disks)
        {
            writer.WriteString(disk.Device);
            writer.WriteByte((byte)disk.Condition);
            writer.WriteString(disk.Detail);
            writer.WriteString(disk.Model);
            writer.WriteString(disk.Serial);
            writer.WriteInt32(disk.Temperature ?? -1);
            writer.WriteInt32(disk.WearPercent ?? -1);
        }
    }

    // A disk's firmware chooses these words, and operators' terminals show them.
    internal static string ReadText(ref WireReader reader) =>
        string.Concat(reader.ReadString().Take(LongestText).Select(c => c is >= ' ' and <= '~' ? c : '?'));

    private static int? ReadFigure(ref WireReader reader) => reader.ReadInt32() is >= 0 and <= 255 and var n ? n : null;
}
