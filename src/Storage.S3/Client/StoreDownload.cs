using Storage.S3Client.Transfer;

namespace Storage.S3Client;

/// <summary>A successful answer whose body has not been read yet. It holds a connection until it is disposed of.
/// </summary>
public sealed class StoreDownload : IDisposable
{
    private readonly Exchange _exchange;

    internal StoreDownload(Exchange exchange) => _exchange = exchange;

    /// <summary>Its status and headers.</summary>
    public HttpResponseMessage Message => _exchange.Message;

    /// <summary>Passes the body on, as fast as the destination takes it.</summary>
    /// <exception cref="StoreException">The body was cut or has stalled.</exception>
    public async Task CopyToAsync(Stream destination, CancellationToken cancellation)
    {
        byte[] buffer = new byte[64 << 10];
        int count;
        while ((count = await _exchange.ReadAsync(buffer, cancellation)) > 0)
        {
            await destination.WriteAsync(buffer.AsMemory(0, count), cancellation);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _exchange.Dispose();
}
