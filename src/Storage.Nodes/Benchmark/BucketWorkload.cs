using System.Buffers;
using System.Diagnostics;
using Storage.S3Client;
using Storage.Services;

namespace Storage.Nodes.Benchmark;

/// <summary>Loads a scratch bucket through S3 gateways, and compares each object that it reads with what it has
/// written. It runs on the thread pool.</summary>
/// <param name="gateways">A client of the bucket for each gateway; at least one.</param>
/// <param name="plan">Says how much may be written.</param>
/// <param name="data">What is written.</param>
internal sealed class BucketWorkload(IReadOnlyList<StoreClient> gateways, BenchPlan plan, BenchData data)
{
    // Further small PUTs replace these objects, so that their removal takes only seconds however long the load was.
    private const int SmallObjectsOfJob = 2000;

    // The objects that the last load of PUTs has made, numbered from 0.
    private long _objects;

    /// <summary>Runs a load until the tally says that it is over, or a finite load has written all. GETs follow the
    /// PUTs of their size.</summary>
    /// <exception cref="StoreException">A request has failed.</exception>
    /// <exception cref="ServiceException">An object is not what was written.</exception>
    public async Task RunAsync(BenchLoad load, LoadTally tally)
    {
        bool reads = load.ReadPercent > 0;
        long most = load.IsFinite ? plan.Size * plan.Jobs / load.Bytes : SmallObjectsOfJob * plan.Jobs;
        long begun = 0;
        await tally.RunAsync(load.Jobs * load.Depth, worker => Task.Run(async () =>
            {
                StoreClient gateway = gateways[worker % gateways.Count];
                do
                {
                    long number = Interlocked.Increment(ref begun) - 1;
                    if (load.IsFinite && number >= most)
                    {
                        return;
                    }

                    number %= reads ? _objects : most;
                    (string key, ReadOnlyMemory<byte> content) = (
                        $"{load.Bytes}-{number}",
                        data.OfObject(number, load.Bytes)
                    );
                    long began = Stopwatch.GetTimestamp();
                    await (reads ? GetAsync(gateway, key, content) : PutAsync(gateway, key, content));
                    tally.Count(worker % load.Jobs, began, reads ? load.Bytes : 0);
                } while (!tally.IsOver);
            }));
        _objects = reads ? _objects : Math.Min(begun, most);
    }

    // No request is cancelled: the data of a PUT that was cut off would stay for a day.
    private static async Task PutAsync(StoreClient gateway, string key, ReadOnlyMemory<byte> content) =>
        await gateway.SendAsync(
            new StoreRequest(HttpMethod.Put, key) { Content = () => new ReadOnlyMemoryContent(content) },
            CancellationToken.None
        );

    private static async Task GetAsync(StoreClient gateway, string key, ReadOnlyMemory<byte> expected)
    {
        await using Stream body = await gateway.OpenAsync(
            new ObjectRange(key, null, "", 0, expected.Length),
            CancellationToken.None
        );
        byte[] buffer = ArrayPool<byte>.Shared.Rent(Math.Min(expected.Length, 256 << 10));
        try
        {
            while (
                await body.ReadAsync(buffer) is > 0 and int count && expected.Span.StartsWith(buffer.AsSpan(0, count))
            )
            {
                expected = expected[count..];
            }
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }

        if (!expected.IsEmpty)
        {
            throw new ServiceException(
                ErrorCode.Damaged,
                $"{gateway.Store} has returned other data for the scratch object {key} than was written. Do not trust "
                    + "this hardware before you know why; see 'storage health --detail'."
            );
        }
    }
}
