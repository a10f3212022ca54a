using System.Diagnostics;
using Storage.ObjectStore.Disk;
using Storage.Reactor;

namespace Storage.ObjectStore.Device;

/// <summary>What is on a disk.</summary>
/// <param name="What">For example <c>an XFS file system</c>; null if it begins and ends with zeroes.</param>
/// <param name="Store">The id of the OSD's store that it holds; null if it holds none.</param>
public sealed record DiskFinding(string? What, Guid? Store = null);

/// <summary>What is done with a disk before and after it is an OSD's. Blocking; all fail with an
/// <see cref="IOException"/>.</summary>
public static class RawDisk
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int Edge = 1 << 20;

    /// <summary>Looks at its first and last bytes, also while somebody uses it.</summary>
    /// <param name="path">The device.</param>
    /// <returns>What was found.</returns>
    public static DiskFinding Inspect(string path)
    {
        using BlockFile disk = BlockFile.OpenToLook(path);
        if (disk.Length < 2 * Edge)
        {
            return new DiskFinding("too little room");
        }

        using var room = new Room();
        BufferSegment start = room.Page.Slice(0, DiskContent.StartBytes),
            end = room.Page.Slice(DiskContent.StartBytes, DiskContent.EndBytes);
        DeviceResult.Check(disk.Read(0, start), start.Length, $"read of {path}");
        DeviceResult.Check(disk.Read(disk.Length - end.Length, end), end.Length, $"read of {path}");
        Guid? store = StoreOf(start.Span, disk.Length);
        bool isBlank = !room.Page.Span[..(start.Length + end.Length)].ContainsAnyExcept((byte)0);
        return new DiskFinding(
            DiskContent.Describe(start.Span, end.Span) ?? (isBlank ? null : "data of an unknown kind"),
            store
        );
    }

    /// <summary>Writes zeroes over its first and last MiB, where all marks of other content are. The rest is not
    /// erased.</summary>
    /// <param name="path">A device that nobody uses.</param>
    public static void Wipe(string path)
    {
        using BlockFile disk = BlockFile.Open(path);
        using var room = new Room();
        room.Page.Span.Clear();
        foreach (long offset in (long[])[0, disk.Length - Edge])
        {
            DeviceResult.Check(disk.Write(offset, room.Page.Slice(0, Edge), durable: true), Edge, $"wiping of {path}");
        }
    }

    /// <summary>Measures synced writes of 4 KiB for a fraction of a second, with the bytes that are there.</summary>
    /// <param name="path">A device that nobody uses.</param>
    /// <returns>The median.</returns>
    public static TimeSpan MeasureSync(string path)
    {
        using BlockFile disk = BlockFile.Open(path);
        using var room = new Room();
        DeviceResult.Check(
            disk.Read(0, room.Page.Slice(0, DiskContent.StartBytes)),
            DiskContent.StartBytes,
            $"read of {path}"
        );
        var times = new List<TimeSpan>();
        var all = Stopwatch.StartNew();
        for (int at = 0; at == 0 || (at < DiskContent.StartBytes && all.ElapsedMilliseconds < 300); at += BlockSize)
        {
            TimeSpan before = all.Elapsed;
            DeviceResult.Check(
                disk.Write(at, room.Page.Slice(at, BlockSize), durable: true),
                BlockSize,
                $"write to {path}"
            );
            times.Add(all.Elapsed - before);
        }

        return times.Order().ElementAt(times.Count / 2);
    }

    private static Guid? StoreOf(ReadOnlySpan<byte> start, long length)
    {
        try
        {
            return Superblock.HasMagic(start) || Superblock.HasMagic(start[BlockSize..])
                ? Superblock.ReadEither(start, length).Store
                : null;
        }
        catch (Exception e) when (e is IOException or InvalidDataException or Wire.MalformedDataException)
        {
            return null; // a store, but whose cannot be told
        }
    }

    private sealed class Room : IDisposable
    {
        public PageBuffer Page { get; } = BufferPool.Shared.Rent(Edge);

        public void Dispose() => Page.Release();
    }
}
