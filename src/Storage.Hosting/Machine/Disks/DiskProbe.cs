using Storage.ObjectStore.Device;

namespace Storage.Machine.Disks;

/// <summary>Finds out what one disk holds, and changes nothing. Of an OSD's disk it reads only what names the OSD, and
/// one sound copy of that is enough. Any other disk counts as unread after a single error.</summary>
/// <param name="disk">The disk.</param>
/// <param name="read">Reads whole sectors at an offset, or throws an <see cref="IOException"/>.</param>
internal sealed class DiskProbe(Disk disk, Func<long, int, byte[]> read)
{
    private const string OsdContent = "an OSD's store";

    private readonly long _diskBytes = disk.Bytes;
    private readonly int _sectorBytes = disk.SectorBytes;
    private byte[] _start = [];
    private string? _error;

    /// <summary>Reads the disk.</summary>
    /// <param name="namesContent">Also tell what a disk without an OSD holds, which takes two more reads.</param>
    public SurveyedDisk Run(bool namesContent)
    {
        if (_diskBytes < RawDisk.SmallestBytes)
        {
            return new SurveyedDisk(disk, new DiskFinding("too little room"), null);
        }

        _start = ReadStart();
        Guid? store = RawDisk.StoreOf(_start, _diskBytes);

        // Whatever has overwritten the start of a disk may have left an old table at its end.
        bool mayHaveTable = GptFormat.IsAnnounced(_start, _sectorBytes) || (_error is not null && store is null);
        if (
            mayHaveTable
            && (ReadTable(isBackup: false) ?? ReadTable(isBackup: true)) is { } table
            && table.Stores.Any()
        )
        {
            return new SurveyedDisk(disk, new DiskFinding(OsdContent), table);
        }

        if (store is not null)
        {
            return new SurveyedDisk(disk, new DiskFinding(OsdContent, store), null);
        }

        try
        {
            return _error is null
                ? new SurveyedDisk(disk, namesContent ? RawDisk.Inspect(_diskBytes, read) : new("no OSD"), null)
                : SurveyedDisk.Unread(disk, _error);
        }
        catch (IOException e)
        {
            return SurveyedDisk.Unread(disk, e.Message);
        }
    }

    private PartitionTable? ReadTable(bool isBackup) =>
        GptFormat.Decode(ReadOrZeroes, _diskBytes, _sectorBytes, isBackup);

    // After an error it reads the first two blocks one by one, since each may be a superblock of a store.
    private byte[] ReadStart()
    {
        int block = Math.Max(4096, _sectorBytes);
        byte[] whole = ReadOrZeroes(0, Math.Max(GptFormat.CopyBytes, 2 * block));
        return _error is null ? whole : [.. ReadOrZeroes(0, block), .. ReadOrZeroes(block, block)];
    }

    // Checksums tell the callers whether they needed the bytes that are missing.
    private byte[] ReadOrZeroes(long offset, int length)
    {
        try
        {
            return offset + length <= _start.Length
                ? _start.AsSpan((int)offset, length).ToArray()
                : read(offset, length);
        }
        catch (IOException e)
        {
            _error ??= e.Message;
            return new byte[length];
        }
    }
}
