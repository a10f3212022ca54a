using Storage.Wire;

namespace Storage.Messaging;

/// <summary>How a disk has lost writes that it had confirmed. Where several apply, the last one is reported.</summary>
public enum DiskLoss : byte
{
    /// <summary>No loss is known.</summary>
    None,

    /// <summary>Data in its journal was destroyed.</summary>
    JournalData,

    /// <summary>The cluster has seen a newer state of the disk.</summary>
    OlderState,

    /// <summary>A transaction in its journal was destroyed, so the later ones could not be applied either.</summary>
    JournalCut,
}

/// <summary>What an OSD's disk has confirmed, and whether it has kept that.</summary>
/// <param name="Transactions">Those that the disk has made durable in all; 0 while the OSD is not up.</param>
/// <param name="Loss">The loss after which the disk has not been compared with the other copies yet.</param>
public readonly record struct DiskDurability(ulong Transactions, DiskLoss Loss)
{
    /// <summary>Explains a loss to an operator.</summary>
    /// <param name="loss">The loss.</param>
    /// <returns>A clause about the OSD.</returns>
    public static string Describe(DiskLoss loss) =>
        loss switch
        {
            DiskLoss.JournalData => "data in its journal is damaged or missing",
            DiskLoss.JournalCut => "its journal is damaged, and was cut off before the damage",
            _ => "it came back with an older state, as from a backup or from a disk with a volatile write cache",
        };

    internal static DiskDurability Decode(ref WireReader reader) =>
        new(reader.ReadUInt64(), (DiskLoss)reader.ReadByte());

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt64(Transactions);
        writer.WriteByte((byte)Loss);
    }
}
