using System.Buffers.Binary;
using System.Numerics;
using System.Text;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.ObjectStore.Metadata;

/// <summary>
/// Checks the files in which RocksDB lists its table files: <c>CURRENT</c> names the manifest, and that is a log.
/// <code>
/// log      { page of 32 KiB }
/// page     { masked CRC-32C of the rest(4) length(2) kind(1) bytes } up to 6 zeroes
/// </code>
/// </summary>
internal static class ManifestCheck
{
    private const int PageBytes = 32 << 10;
    private const int HeaderBytes = 7;
    private const uint Mask = 0xA282EAD8;

    /// <summary>Reads them from the disk. Blocking.</summary>
    /// <returns>What is wrong; null if nothing is.</returns>
    /// <exception cref="IOException">They cannot be read.</exception>
    public static string? FindDamage(string databasePath)
    {
        string current = Encoding.ASCII.GetString(UncachedFile.ReadAll(Path.Combine(databasePath, "CURRENT")));
        if (current.Split('-') is not ["MANIFEST", [_, .., '\n'] number] || !number[..^1].All(char.IsAsciiDigit))
        {
            return "CURRENT names no manifest";
        }

        byte[] manifest = UncachedFile.ReadAll(Path.Combine(databasePath, current[..^1]));
        return manifest.Length == 0 ? "it is empty" : FindDamage(manifest);
    }

    /// <summary>Says what is wrong with a log; null if nothing is.</summary>
    public static string? FindDamage(ReadOnlySpan<byte> log)
    {
        for (int at = 0; at < log.Length; )
        {
            int left = PageBytes - (at % PageBytes);
            if (left < HeaderBytes)
            {
                at += left;
                continue;
            }

            ReadOnlySpan<byte> rest = log.Slice(at, Math.Min(left, log.Length - at));
            int length =
                HeaderBytes + (rest.Length < HeaderBytes ? 0 : BinaryPrimitives.ReadUInt16LittleEndian(rest[4..]));
            if (
                length > rest.Length
                || BitOperations.RotateRight(Crc32C.Compute(rest[(HeaderBytes - 1)..length]), 15) + Mask
                    != BinaryPrimitives.ReadUInt32LittleEndian(rest)
            )
            {
                return $"the record at byte {at} has a wrong checksum";
            }

            at += length;
        }

        return null;
    }
}
