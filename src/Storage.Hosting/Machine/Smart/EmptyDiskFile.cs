using Storage.Messaging;
using Storage.Reactor.Files;
using Storage.Wire;

namespace Storage.Machine.Smart;

/// <summary>The list of this machine's empty disks. Only root may look into a disk, so <c>storage node smart</c> saves
/// the list beside the SMART data, and OSDs pass it on to the monitors. The file has a version byte, and then the list
/// as <see cref="EmptyDisk.EncodeAll"/> writes it.</summary>
/// <param name="folder">The folder of the SMART data.</param>
public sealed class EmptyDiskFile(string folder)
{
    private const byte FormatVersion = 1;

    private readonly string _path = Path.Combine(folder, "empty-disks");

    /// <summary>Replaces the list with the first <see cref="EmptyDisk.MostDisks"/> of some disks.</summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public void Save(IEnumerable<EmptyDisk> disks)
    {
        var writer = new WireWriter(4096);
        writer.WriteByte(FormatVersion);
        EmptyDisk.EncodeAll(writer, [.. disks.Take(EmptyDisk.MostDisks)]);
        Directory.CreateDirectory(folder);
        WholeFile.Replace(_path, writer.WrittenSpan);
    }

    /// <summary>Reads the list; blocking. A list that is missing, damaged or older than an hour names no disk, because
    /// a disk that is wrongly called empty does more harm than one that is left out.</summary>
    public EmptyDisk[] Read()
    {
        try
        {
            if (DateTime.UtcNow - File.GetLastWriteTimeUtc(_path) > SmartSource.Oldest)
            {
                return [];
            }

            var reader = new WireReader(File.ReadAllBytes(_path));
            reader.ReadVersion(FormatVersion, "list of empty disks");
            return EmptyDisk.DecodeAll(ref reader);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or MalformedDataException)
        {
            return [];
        }
    }
}
