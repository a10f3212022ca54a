using System.Security.Cryptography;
using System.Text;
using Storage.Backup;
using Storage.Block;
using Storage.Messaging;
using Storage.S3Client;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A raw image in a bucket, as the content of a new volume.</summary>
/// <param name="bucket">Where it is.</param>
/// <param name="image">The object, as it was found.</param>
/// <param name="sha256">Its hash in lower-case hexadecimal; empty if nobody has told it.</param>
/// <param name="progress">Told the share done, 0 to 1: filling is the first half, comparing the second.</param>
internal sealed class ObjectSource(S3Bucket bucket, ObjectRange image, string sha256, Action<double> progress)
    : IImportSource
{
    private const int PieceBytes = 2 << 20;

    public string Identity { get; } =
        "object "
        + Convert.ToHexStringLower(
            SHA256.HashData(Encoding.UTF8.GetBytes($"{image.Length} {image.ETag} {sha256} {image.Key}"))
        );

    public long Size => VolumeSizes.WholeSectors(image.Length);

    public long DataOffset => 0;

    public Task ReadAsync(long start, Func<long, ReadOnlyMemory<byte>, Task> take, CancellationToken cancellation)
    {
        var loop = new LoopCalls();
        return ForEachPieceAsync(start, DownloadAsync, TakeAsync, cancellation);

        async Task TakeAsync(long offset, byte[] data)
        {
            await loop.RunAsync(() => new ValueTask(take(offset, data)));
            progress(0.5 * offset / Size);
        }
    }

    // An ETag is no checksum at every store, and plain HTTP has none. So without a hash the image is read again.
    public async Task CompareAsync(Volume volume, CancellationToken cancellation)
    {
        var loop = new LoopCalls();
        volume.IsBulk = true;
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        await ForEachPieceAsync(0, ReadBackAsync, TakeAsync, cancellation);
        string found = Convert.ToHexStringLower(hash.GetHashAndReset());
        if (sha256.Length > 0 && found != sha256)
        {
            throw new Wire.MalformedDataException($"the image has the SHA-256 {found}, and the request says {sha256}");
        }

        async Task<byte[]> ReadBackAsync(long offset, CancellationToken stop)
        {
            var data = new byte[LengthAt(offset)];
            ResultCode result = await loop.RunAsync(async () => await volume.ReadAsync(offset, data, stop));
            if (result != ResultCode.Ok)
            {
                throw new BackupException($"volume {volume.Info.Name}: cannot read at {offset}: {result}");
            }

            return sha256.Length > 0 || (await DownloadAsync(offset, stop)).AsSpan().SequenceEqual(data)
                ? data
                : throw new Wire.MalformedDataException(
                    $"volume {volume.Info.Name} differs from the image after byte {offset}: repeat the import"
                );
        }

        Task TakeAsync(long offset, byte[] data)
        {
            hash.AppendData(sha256.Length > 0 ? data : []);
            progress(0.5 + (0.5 * offset / Size));
            return Task.CompletedTask;
        }
    }

    private int LengthAt(long offset) => (int)Math.Min(PieceBytes, image.Length - offset);

    private Task<byte[]> DownloadAsync(long offset, CancellationToken cancellation) =>
        bucket.ReadAsync(image, offset, LengthAt(offset), cancellation);

    private Task ForEachPieceAsync(
        long start,
        Func<long, CancellationToken, Task<byte[]>> read,
        Func<long, byte[], Task> take,
        CancellationToken cancellation
    )
    {
        return Task.Run(
            () => OrderedReads.RunAsync(Offsets().ToAsyncEnumerable(), read, take, cancellation),
            cancellation
        );

        IEnumerable<long> Offsets()
        {
            for (long offset = start; offset < image.Length; offset += PieceBytes)
            {
                yield return offset;
            }
        }
    }
}
