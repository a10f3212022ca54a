using System.Diagnostics;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Services;
using Storage.Volumes;

namespace Storage.Nodes.Benchmark;

/// <summary>Loads one scratch volume, and compares each read with what was written there last. Used on the loop of the
/// volume's client.</summary>
/// <param name="volume">The volume; its size is a multiple of 1 MiB.</param>
/// <param name="job">Its number, which is also its lane in a tally.</param>
/// <param name="data">What is written.</param>
/// <param name="random">Chooses places.</param>
internal sealed class VolumeWorkload(IVolume volume, int job, BenchData data, Random random)
{
    private const int Unit = BenchSettings.UnitBytes;
    private const int FillDepth = 8;
    private const byte UnderWay = 0x80;

    // How often each unit was written, modulo 128. The first unit of a request that is under way is marked, since two
    // requests for one place could end in either order. All requests of a load have the same size and alignment.
    private readonly byte[] _ages = new byte[volume.Size / Unit];
    private long _filled;

    /// <summary>The bytes that <see cref="FillAsync"/> has begun to write; for any thread.</summary>
    public long Filled => Volatile.Read(ref _filled);

    /// <summary>Writes the whole volume once, because a read of a hole would reach no disk.</summary>
    public Task FillAsync(LoadTally tally) => tally.RunAsync(FillDepth, async _ =>
        {
            while (_filled < volume.Size && !tally.IsOver)
            {
                long offset = Interlocked.Add(ref _filled, BenchSettings.LargeBytes) - BenchSettings.LargeBytes;
                PageBuffer buffer = Prepare(offset, BenchSettings.LargeBytes);
                try
                {
                    Expect(await volume.WriteAsync(offset, buffer.Slice(0, BenchSettings.LargeBytes)), "write", offset);
                }
                finally
                {
                    buffer.Release();
                }
            }
        });

    /// <summary>Runs a load until the tally says that it is over. Requests under way are waited for.</summary>
    /// <exception cref="ServiceException">A request has failed, or has read something else than was written.
    /// </exception>
    public Task RunAsync(BenchLoad load, LoadTally tally)
    {
        long places = volume.Size / load.Bytes;
        long next = 0;
        bool isSequential = load.Bytes == BenchSettings.LargeBytes;
        return tally.RunAsync(load.Depth, async _ =>
        {
            var read = new VolumeRead();
            byte[] copy = new byte[load.ReadPercent > 0 ? load.Bytes : 0];
            while (!tally.IsOver)
            {
                long offset = (isSequential ? next++ % places : random.NextInt64(places)) * load.Bytes;
                if ((_ages[offset / Unit] & UnderWay) != 0)
                {
                    continue;
                }

                PageBuffer? written = random.Next(100) < load.ReadPercent ? null : Prepare(offset, load.Bytes);
                _ages[offset / Unit] |= UnderWay;
                try
                {
                    long began = Stopwatch.GetTimestamp();
                    ResultCode result = written is null
                        ? await volume.ReadAsync(offset, load.Bytes, read)
                        : await volume.WriteAsync(offset, written.Slice(0, load.Bytes));
                    Expect(result, written is null ? "read" : "write", offset);
                    tally.Count(job, began, written is null ? load.Bytes : 0);
                    if (written is null)
                    {
                        read.CopyTo(copy);
                        Compare(offset, copy);
                    }
                }
                finally
                {
                    _ages[offset / Unit] ^= UnderWay;
                    written?.Release();
                    read.Clear();
                }
            }
        });
    }

    // Each write has a buffer of its own, since the client keeps the checksums of a buffer with it.
    private PageBuffer Prepare(long offset, int length)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(length);
        for (int at = 0; at < length; at += Unit)
        {
            long unit = (offset + at) / Unit;
            _ages[unit] = (byte)((_ages[unit] + 1) % UnderWay);
            data.Fill(buffer.Span.Slice(at, Unit), StampOf(unit));
        }

        return buffer;
    }

    private void Compare(long offset, ReadOnlySpan<byte> found)
    {
        for (int at = 0; at < found.Length; at += Unit)
        {
            if (!data.Matches(found.Slice(at, Unit), StampOf((offset + at) / Unit)))
            {
                throw new ServiceException(
                    ErrorCode.Damaged,
                    $"the scratch volume has returned other data at byte {offset + at} than was written there. Do not "
                        + "trust this hardware before you know why; see 'storage health --detail'."
                );
            }
        }
    }

    private long StampOf(long unit) => ((long)job << 48) | (unit << 8) | (long)(_ages[unit] % UnderWay);

    private static void Expect(ResultCode result, string request, long offset)
    {
        if (result != ResultCode.Ok)
        {
            throw new ServiceException(
                ErrorCode.Unavailable,
                $"a {request} at byte {offset} of the scratch volume has failed: {OperationResult.Describe(result)}. "
                    + "See 'storage health --detail'."
            );
        }
    }
}
