using System.Buffers.Binary;
using Storage.Coding;

namespace Storage.Security.Nvme;

/// <summary>The text form that NVMe's keys share: <c>PREFIX:HH:BASE64:</c>. HH names a hash function, and BASE64 holds
/// the secret followed by its CRC-32.</summary>
internal static class KeyText
{
    private const int LongestSecret = 64;

    public static string Write(string prefix, NvmeHash hash, ReadOnlySpan<byte> secret)
    {
        Span<byte> bytes = stackalloc byte[secret.Length + sizeof(uint)];
        secret.CopyTo(bytes);
        BinaryPrimitives.WriteUInt32LittleEndian(bytes[secret.Length..], (uint)ReflectedCrc.Crc32.Compute(secret));
        return $"{prefix}:{(int)hash:00}:{Convert.ToBase64String(bytes)}:";
    }

    /// <summary>Reads a key. No error repeats the text, because errors end up in logs.</summary>
    /// <param name="text">The key; white space around it is ignored.</param>
    /// <param name="prefix">What it must begin with.</param>
    /// <param name="strongest">The last hash function that this kind of key may name.</param>
    /// <param name="maker">The command that makes such a key, for errors.</param>
    /// <exception cref="FormatException">The text is no such key, or a part of it is missing or changed.</exception>
    public static (NvmeHash Hash, byte[] Secret) Read(string text, string prefix, NvmeHash strongest, string maker)
    {
        if (
            text.Trim().Split(':', 5) is not [var first, ['0', var digit], var encoded, ""]
            || first != prefix
            || digit < '0'
            || digit > '0' + (int)strongest
        )
        {
            throw new FormatException(
                $"the key must have the form {prefix}:HH:BASE64: with HH from 00 to {(int)strongest:00} "
                    + $"and a colon at the end; '{maker}' makes one"
            );
        }

        var hash = (NvmeHash)(digit - '0');
        Span<byte> bytes = stackalloc byte[LongestSecret + sizeof(uint)];
        int length = Convert.TryFromBase64String(encoded, bytes, out int written) ? written - sizeof(uint) : 0;
        if (
            length is not (32 or 48 or 64)
            || (uint)ReflectedCrc.Crc32.Compute(bytes[..length])
                != BinaryPrimitives.ReadUInt32LittleEndian(bytes[length..])
        )
        {
            throw new FormatException($"the {prefix} key is incomplete or fails its checksum; copy it again");
        }

        if (hash == NvmeHash.None ? length > strongest.Length() : length != hash.Length())
        {
            throw new FormatException(
                $"a {prefix} key of type {(int)hash:00} cannot have {length} bytes; '{maker}' makes a valid one"
            );
        }

        return (hash, bytes[..length].ToArray());
    }
}
