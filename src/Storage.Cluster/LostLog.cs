using Storage.Wire;

namespace Storage.Cluster;

/// <summary>How far a PG has come with a <see cref="LostLog"/>. It never goes back to an earlier stage.</summary>
public enum LostLogStage : byte
{
    /// <summary>The PG has never lost its log.</summary>
    None,

    /// <summary>An older copy is left, and an operator has to say whether volumes may show its data.</summary>
    Undecided,

    /// <summary>Objects that should exist and are absent are being marked as lost.</summary>
    MarksAbsent,

    /// <summary>So are the objects of the older copy.</summary>
    MarksOlder,

    /// <summary>All that was lost is marked.</summary>
    Closed,
}

/// <summary>
/// A PG went on although every OSD that had logged some of its writes was given up. It cannot know which objects those
/// writes made or changed. Volumes' object maps and buckets' indexes do, so an inventory of them has to follow.
/// </summary>
/// <param name="Before">The interval in which the PG went on.</param>
/// <param name="Stage">What has been done since.</param>
public readonly record struct LostLog(Epoch Before, LostLogStage Stage)
{
    /// <summary>Whether the PG cannot tell lost objects from others yet.</summary>
    public bool IsOpen => Stage is not (LostLogStage.None or LostLogStage.Closed);

    /// <summary>Whether nothing but the inventory is left to do.</summary>
    public bool AwaitsInventory => Stage is LostLogStage.MarksAbsent or LostLogStage.MarksOlder;

    /// <summary>Whether an object's data is in doubt if its version is older than the loss.</summary>
    public bool DoubtsOlderData => Stage is LostLogStage.Undecided or LostLogStage.MarksOlder;

    /// <summary>Reads what <see cref="Encode"/> wrote.</summary>
    /// <exception cref="MalformedDataException">The stage is unknown.</exception>
    public static LostLog Decode(ref WireReader reader)
    {
        var loss = new LostLog(new Epoch(reader.ReadUInt32()), (LostLogStage)reader.ReadByte());
        return loss.Stage <= LostLogStage.Closed
            ? loss
            : throw new MalformedDataException($"a lost log in the unknown stage {loss.Stage}");
    }

    /// <summary>Writes the epoch and the stage.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Before.Value);
        writer.WriteByte((byte)Stage);
    }

    /// <summary>Whether this is a later loss than another, or a later stage of the same.</summary>
    public bool Supersedes(LostLog other) => Before == other.Before ? Stage > other.Stage : Before > other.Before;
}
