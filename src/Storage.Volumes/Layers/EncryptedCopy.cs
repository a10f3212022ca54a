using Storage.Block;
using Storage.Client;
using Storage.Luks;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Copies a volume's data into a new LUKS2 container: the way to another key for the data itself.</summary>
public static class EncryptedCopy
{
    private const int Piece = 4 << 20;
    private const int ExtentsAtOnce = 4096;

    /// <summary>Makes the copy. Nobody can open it before it is whole. On the client's loop.</summary>
    /// <param name="store">The volumes.</param>
    /// <param name="source">The data as clients see it; it does not change.</param>
    /// <param name="target">The copy, which does not exist, or whose making was interrupted.</param>
    /// <param name="container">The copy's header.</param>
    /// <param name="key">The key of its data.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="sparse">Holes of a plain source stay holes. Gateways read them as zeroes, but dm-crypt decrypts
    /// them to noise, so they are encrypted as zeroes otherwise. Holes of an encrypted source always stay: they were
    /// noise for dm-crypt before.</param>
    /// <returns>The copy.</returns>
    /// <exception cref="VolumeException">The name is taken.</exception>
    public static async Task<VolumeInfo> MakeAsync(
        VolumeStore store,
        IVolume source,
        VolumeName target,
        LuksChange container,
        byte[] key,
        Action<double>? progress,
        CancellationToken cancellation,
        bool sparse = false
    )
    {
        bool keepsHoles = sparse || source.Info.DataOffset > 0;
        LuksHeader header = container.Header;
        int sector = header.SectorSize;
        using var cipher = new XtsCipher(key);
        var buffer = new byte[Piece];
        return await store.Import.MakeOfPiecesAsync(
            target,
            header.DataOffset + Up(source.Size),
            header.DataOffset,
            FillAsync,
            source.Info.IsShare,
            cancellation
        );

        async Task FillAsync(Func<long, ReadOnlyMemory<byte>, Task> take)
        {
            foreach ((long offset, byte[] data) in container.Writes)
            {
                await take(offset, data);
            }

            for (long listed = 0, at = 0; listed < source.Size; )
            {
                var extents = new List<VolumeExtent>();
                Expect(
                    await source.ListExtentsAsync(listed, source.Size - listed, extents, ExtentsAtOnce, cancellation)
                );
                foreach (VolumeExtent extent in extents)
                {
                    listed = extent.Offset + extent.Length;
                    bool isCopied = extent.IsAllocated || !keepsHoles;
                    for (at = Math.Max(at, extent.Offset & -sector); isCopied && at < listed; )
                    {
                        int length = (int)Math.Min(Piece, Up(listed) - at);
                        await EncryptAsync(at, length);
                        await take(header.DataOffset + at, buffer.AsMemory(0, length));
                        at += length;
                        progress?.Invoke(Math.Min(1, (double)at / source.Size));
                    }
                }
            }
        }

        async Task EncryptAsync(long offset, int length)
        {
            var read = new VolumeRead();
            int there = (int)Math.Min(length, source.Size - offset);
            Expect(await source.ReadAsync(offset, there, read, cancellation));
            read.CopyTo(buffer);
            read.Clear();
            buffer.AsSpan(there..length).Clear();
            for (int at = 0; at < length; at += sector)
            {
                Span<byte> data = buffer.AsSpan(at, sector);
                cipher.Encrypt(header.FirstNumber + (ulong)((offset + at) / EncryptedVolume.NumberedBytes), data, data);
            }
        }

        long Up(long offset) => (offset + sector - 1) & -sector;

        void Expect(ResultCode result)
        {
            if (result != ResultCode.Ok)
            {
                throw new ObjectOperationException(result, $"cannot read volume {source.Info.Name}: {result}");
            }
        }
    }
}
