using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Storage.Reactor.Files;

namespace Storage.Machine.Disks;

/// <summary>
/// Checks the LUKS2 headers of an OSD's partitions, which nothing reads between two starts of the machine. Only root
/// may read them, so <c>storage node smart</c> does, and leaves its verdict for the OSD. A header has a checksum. A key
/// slot has none, so it is compared with what it held when its header was first seen.
/// </summary>
/// <param name="folder">The folder of the SMART data.</param>
public sealed class KeyHeaders(string folder)
{
    private const int CopyBytes = 16 << 10; // of each of the two headers, as CryptDevices makes them
    private const int JsonAt = 4096;
    private const int ChecksumAt = 448;
    private const int ChecksumField = 64;

    /// <summary>Checks the encrypted partitions of an OSD, and saves the verdict. Blocking.</summary>
    /// <param name="store">The OSD's uuid.</param>
    /// <param name="partitions">Each with the file of its disk.</param>
    /// <exception cref="IOException">The verdict cannot be saved.</exception>
    public void Check(Guid store, IEnumerable<(string Disk, Partition Partition)> partitions)
    {
        Directory.CreateDirectory(folder);
        var findings = new FileFindings();
        foreach ((string disk, Partition partition) in partitions)
        {
            findings.Check($"the key header of partition {partition.Number} of {disk}", () =>
                FindDamage(disk, partition)
            );
        }

        WholeFile.Replace(PathOf(store), Encoding.UTF8.GetBytes(string.Join('\n', findings.Damaged)));
    }

    /// <summary>What the last <see cref="Check"/> has found; nothing if there was none. Blocking.</summary>
    /// <exception cref="IOException">The verdict cannot be read.</exception>
    public string[] ReadDamage(Guid store) =>
        File.Exists(PathOf(store)) ? ReadSaved(PathOf(store)).Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];

    private static string ReadSaved(string path) => Encoding.UTF8.GetString(File.ReadAllBytes(path));

    private static bool HasChecksum(ReadOnlySpan<byte> header)
    {
        byte[] cleared = header.ToArray();
        cleared.AsSpan(ChecksumAt, ChecksumField).Clear();
        return BinaryPrimitives.ReadInt64BigEndian(header[8..]) == CopyBytes
            && header[ChecksumAt..].StartsWith(SHA256.HashData(cleared));
    }

    private static string HashOfSlots(ReadOnlySpan<byte> headers)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        using JsonDocument json = JsonDocument.Parse(headers[JsonAt..CopyBytes].TrimEnd((byte)0).ToArray());
        foreach (JsonProperty slot in json.RootElement.GetProperty("keyslots").EnumerateObject())
        {
            JsonElement area = slot.Value.GetProperty("area");
            hash.AppendData(headers.Slice(Number(area, "offset"), Number(area, "size")));
        }

        return Convert.ToHexStringLower(hash.GetHashAndReset());

        static int Number(JsonElement area, string name) =>
            int.Parse(area.GetProperty(name).GetString()!, CultureInfo.InvariantCulture);
    }

    private string? FindDamage(string disk, Partition partition)
    {
        using var device = new UncachedFile(disk);
        ReadOnlySpan<byte> headers = device.Read(partition.Start, (int)CryptDevices.HeaderBytes);
        if (!HasChecksum(headers[..CopyBytes]) || !HasChecksum(headers.Slice(CopyBytes, CopyBytes)))
        {
            return "one of its two copies has a wrong checksum";
        }

        // A header's checksum changes with every change of its key slots.
        string path = Path.Combine(folder, $"slots.{Convert.ToHexStringLower(headers.Slice(ChecksumAt, 16))}"),
            slots = HashOfSlots(headers);
        if (!File.Exists(path))
        {
            WholeFile.Replace(path, Encoding.UTF8.GetBytes(slots));
        }

        return ReadSaved(path) == slots ? null : "a key slot has changed by itself";
    }

    private string PathOf(Guid store) => Path.Combine(folder, $"keys.{store:N}");
}
