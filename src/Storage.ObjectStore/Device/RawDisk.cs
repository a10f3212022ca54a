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
    /// <summary>A smaller disk can be neither inspected nor wiped.</summary>
    public const int SmallestBytes = 2 * Edge;

    private const int BlockSize = StoreLimits.BlockSize;
    private const int Edge = 1 << 20;

    /// <summary>Names what a disk holds, by its first and last bytes.</summary>
    /// <param name="length">The disk's size in bytes, at least <see cref="SmallestBytes"/>.</param>
    /// <param name="read">Reads the bytes at an offset.</param>
    /// <returns>What was found.</returns>
    public static DiskFinding Inspect(long length, Func<long, int, byte[]> read)
    {
        ReadOnlySpan<byte> start = read(0, DiskContent.StartBytes),
            end = read(length - DiskContent.EndBytes, DiskContent.EndBytes);
        bool isBlank = !start.ContainsAnyExcept((byte)0) && !end.ContainsAnyExcept((byte)0);
        return new DiskFinding(
            DiskContent.Describe(start, end) ?? (isBlank ? null : "data of an unknown kind"),
            StoreOf(start, length)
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

    /// <summary>The id of the store that begins with these bytes, of which it needs 8 KiB; null if none does.</summary>
    /// <param name="start">The first bytes of a disk.</param>
    /// <param name="length">The disk's size in bytes.</param>
    public static Guid? StoreOf(ReadOnlySpan<byte> start, long length)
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
