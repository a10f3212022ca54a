using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>What a transaction's record in the journal says of a large write: where it lies.</summary>
internal static class DirectFormat
{
    // Beside the number of blocks: runs say whether they are blobs, and take less than the room whose length stands
    // before them; or units are named with 64 bits instead of 32.
    public const int HasBlobs = 1 << 30;
    public const int HasRoom = 1 << 29;
    public const int HasWideUnits = 1 << 28;

    // From format level 6 on: the data was not durable yet when this record was written.
    public const int IsSideWrite = 1 << 27;

    /// <summary>True if 32 bits cannot name every unit.</summary>
    public static bool IsWide(ReadOnlySpan<DirectRun> runs)
    {
        foreach (ref readonly DirectRun run in runs)
        {
            if (run.Start > uint.MaxValue)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Room in the record of a write for all that may have to be said of it once it is compressed.</summary>
    public static int PackedLength(int blocks, int runs, bool isWide)
    {
        const int Head = 12;
        int unit = isWide ? sizeof(long) : sizeof(uint);
        int run = 5 + unit;
        int blobHead = 15 + unit;
        int parts = (blocks / Blob.MostBlocks) + 2;
        return Head + (sizeof(uint) * blocks) + (run * (runs + (2 * parts) + 1)) + (blobHead * parts);
    }

    /// <summary>Writes the first block, the runs, and the checksums of the blocks that are not compressed.</summary>
    public static void WriteRuns(
        WireWriter meta,
        long first,
        ReadOnlySpan<DirectRun> runs,
        ReadOnlySpan<uint> checksums,
        bool mayBeBlobs,
        bool isWide
    )
    {
        meta.WriteInt64(first);
        meta.WriteInt32(runs.Length);
        foreach (ref readonly DirectRun run in runs)
        {
            UnitFormat.Write(meta, run.Start, isWide);
            meta.WriteUInt32(run.Count);
            if (mayBeBlobs)
            {
                meta.WriteBoolean(run.Blob is not null);
                run.Blob?.Write(meta, isWide);
            }
        }

        foreach (uint checksum in checksums)
        {
            meta.WriteUInt32(checksum);
        }
    }
}
