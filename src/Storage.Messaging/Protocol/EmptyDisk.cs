using Storage.Wire;

namespace Storage.Messaging;

/// <summary>A disk of an OSD's machine that holds nothing, so that it could become an OSD too.</summary>
/// <param name="Device">As in <c>/dev/sdb</c>.</param>
/// <param name="Bytes">Its size.</param>
/// <param name="Label">Its model and serial number; empty if it tells neither.</param>
public sealed record EmptyDisk(string Device, long Bytes, string Label)
{
    /// <summary>Disks in one list; readers keep no more.</summary>
    public const int MostDisks = 128;

    private const int LeastBytes = 10;

    /// <summary>Reads what <see cref="EncodeAll"/> has written.</summary>
    /// <exception cref="MalformedDataException">The list is cut short.</exception>
    public static EmptyDisk[] DecodeAll(ref WireReader reader)
    {
        var disks = new EmptyDisk[reader.ReadCount(LeastBytes)];
        for (int i = 0; i < disks.Length; i++)
        {
            disks[i] = new(DiskHealth.ReadText(ref reader), reader.ReadSize(), DiskHealth.ReadText(ref reader));
        }

        return disks.Length > MostDisks ? disks[..MostDisks] : disks;
    }

    /// <summary>Writes the number of disks, and then device, size and label of each.</summary>
    public static void EncodeAll(WireWriter writer, IReadOnlyList<EmptyDisk> disks)
    {
        writer.WriteInt32(disks.Count);
        foreach (EmptyDisk disk in disks)
        {
            writer.WriteString(disk.Device);
            writer.WriteInt64(disk.Bytes);
            writer.WriteString(disk.Label);
        }
    }
}
