namespace Storage.Wire;

/// <summary>
/// Records that later releases may extend at their end: length (u32, of what follows), version (u8), the oldest version
/// whose readers understand the record (u8), fields. A reader skips fields that it does not know, and refuses a record
/// that needs a later one.
/// </summary>
public static class GrowingRecord
{
    /// <summary>Begins a record.</summary>
    /// <param name="writer">Where to.</param>
    /// <param name="version">The version that its fields make.</param>
    /// <param name="needs">The oldest version whose readers do right when they skip the rest.</param>
    /// <returns>To be given to <see cref="End"/> after the fields.</returns>
    public static int Begin(WireWriter writer, byte version, byte needs)
    {
        int start = writer.Length;
        writer.WriteInt32(0);
        writer.WriteByte(version);
        writer.WriteByte(needs);
        return start;
    }

    /// <summary>Ends a record.</summary>
    /// <param name="writer">Where to.</param>
    /// <param name="start">What <see cref="Begin"/> returned.</param>
    public static void End(WireWriter writer, int start) =>
        writer.PatchInt32(start, writer.Length - start - sizeof(int));

    /// <summary>Reads a record's head.</summary>
    /// <param name="reader">Stands behind the record afterwards.</param>
    /// <param name="newest">The newest version understood.</param>
    /// <param name="what">What is being read, for the message.</param>
    /// <param name="version">Its version, or <paramref name="newest"/> if it has more fields.</param>
    /// <returns>Reads the record's fields; what is left of them is of later versions.</returns>
    /// <exception cref="MalformedDataException">The record needs a later release, or is no record.</exception>
    public static WireReader Read(ref WireReader reader, byte newest, string what, out byte version)
    {
        var record = new WireReader(reader.ReadBytes());
        byte written = record.ReadByte();
        byte needs = record.ReadByte();
        if (needs > newest || needs == 0 || written < needs)
        {
            throw new MalformedDataException(
                $"{what} has format version {written} and needs {needs}; this build knows 1 to {newest}"
            );
        }

        version = Math.Min(written, newest);
        return record;
    }
}
