using Storage.Luks;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>Encrypts and decrypts the sectors of a LUKS2 container, on any thread. Offsets are those of the volume that
/// holds the container. The volume's loop counts the requests that need the key.</summary>
/// <param name="header">The container's header.</param>
/// <param name="cipher">Has the data's key; it is disposed of with the last reference.</param>
internal sealed class SectorCipher(LuksHeader header, XtsCipher cipher)
{
    private const int CipherBlock = 16;

    private readonly long _dataOffset = header.DataOffset;
    private readonly ulong _firstNumber = header.FirstNumber;
    private readonly int _sector = header.SectorSize;
    private int _references = 1;

    /// <summary>Keeps the key. A volume that has failed is closed while requests are under way, and a write must not be
    /// encrypted with a key that was cleared.</summary>
    public void Retain() => _references++;

    /// <summary>Gives a reference back; the last one clears the key from memory.</summary>
    public void Release()
    {
        if (--_references == 0)
        {
            cipher.Dispose();
        }
    }

    /// <summary>Encrypts whole sectors. The target may be the source.</summary>
    public void Encrypt(long offset, ReadOnlySpan<byte> source, Span<byte> target)
    {
        for (int at = 0; at < source.Length; at += _sector)
        {
            cipher.Encrypt(NumberOf(offset + at), source.Slice(at, _sector), target[at..]);
        }
    }

    /// <summary>Decrypts what is stored from a sector's beginning on. Its last sector is filled up with zeroes.
    /// </summary>
    /// <returns>Whole sectors, with a reference for the caller; empty if the source is.</returns>
    public BufferSegment Decrypt(long offset, ReadOnlySpan<byte> source)
    {
        if (source.IsEmpty)
        {
            return default;
        }

        int length = (source.Length + _sector - 1) & -_sector;
        PageBuffer plain = BufferPool.Shared.Rent(length);
        for (int at = 0; at < length; at += _sector)
        {
            Span<byte> target = plain.Span.Slice(at, _sector);
            ReadOnlySpan<byte> data = source[at..Math.Min(at + _sector, source.Length)];
            if (!data[Math.Min(data.Length, _sector - CipherBlock)..].ContainsAnyExcept((byte)0))
            {
                // No encrypted sector ends in a block of zeroes. This is a hole, or a sector that was cut in two when
                // an older release shrank the volume.
                target.Clear();
            }
            else if (data.Length == _sector)
            {
                cipher.Decrypt(NumberOf(offset + at), data, target);
            }
            else
            {
                // The volume ends here, or the object does with zeroes that were not stored.
                data.CopyTo(target);
                target[data.Length..].Clear();
                cipher.Decrypt(NumberOf(offset + at), target, target);
            }
        }

        return plain.Slice(0, length);
    }

    private ulong NumberOf(long offset) =>
        _firstNumber + (ulong)((offset - _dataOffset) / EncryptedVolume.NumberedBytes);
}
