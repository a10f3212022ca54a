using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Measures what a pool does of the dearest operation that a guarantee covers: random writes of 16
/// KiB.</summary>
public static class PoolProbe
{
    private const int Writers = 64;
    private const int PlacesPerObject = 64;

    /// <summary>Writes to objects of its own, 64 MiB at most, and removes them. On the client's loop.</summary>
    /// <param name="store">Has the client and the clock.</param>
    /// <param name="pool">The pool's id.</param>
    /// <param name="length">How long it writes.</param>
    /// <param name="random">For places and content.</param>
    /// <param name="cancellation">Gives up; the next measurement removes what is left.</param>
    /// <returns>Operations a second, beside whatever else the pool did.</returns>
    /// <exception cref="ObjectOperationException">The pool refuses.</exception>
    public static async Task<double> MeasureAsync(
        VolumeStore store,
        long pool,
        TimeSpan length,
        Random random,
        CancellationToken cancellation
    )
    {
        var data = new byte[Guarantees.OperationBytes];
        random.NextBytes(data);
        long began = store.Time.GetTimestamp();
        long done = 0;
        await Task.WhenAll(Enumerable.Range(0, Writers).Select(writer => WriteAsync($"volume_probe.{writer}")));
        return done / store.Time.GetElapsedTime(began).TotalSeconds;

        async Task WriteAsync(string name)
        {
            do
            {
                await RunAsync(
                    name,
                    new ObjectOperation().AddData(OperationCode.Write, random.Next(PlacesPerObject) * data.Length, data)
                );
                done++;
            } while (store.Time.GetElapsedTime(began) < length);

            await RunAsync(name, new ObjectOperation().Add(OperationCode.Remove));
        }

        async ValueTask RunAsync(string name, ObjectOperation operation)
        {
            using OperationResult result = await store.Client.ExecuteAsync(pool, name, operation, cancellation);
            operation.Clear();
            if (result.Result != ResultCode.NotFound) // somebody else measures too, and has removed it
            {
                result.ThrowIfFailed("measure the pool");
            }
        }
    }
}
