using Storage.Files;
using Storage.Nfs;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Shares;

/// <summary>Sends one call to a share's server, on a connection of its own.</summary>
public static class SingleCall
{
    /// <summary>Sends it, and returns the reply; on a loop.</summary>
    /// <param name="dial">Gives a handler a stream to the server, or throws an <see cref="IOException"/>.</param>
    /// <param name="call">The call, without the mark of its record.</param>
    /// <param name="cancellation">Ends the connection.</param>
    /// <exception cref="IOException">The connection has ended without a reply.</exception>
    public static async Task<byte[]> RunAsync(
        Func<IStreamHandler, Task> dial,
        byte[] call,
        CancellationToken cancellation
    )
    {
        var caller = new RpcCaller(static () => { });
        await dial(caller);
        using var reply = new XdrWriter();
        PageBuffer buffer = BufferPool.Shared.Rent(call.Length);
        try
        {
            call.CopyTo(buffer.Span);
            Task answered = caller.CallAsync(buffer.Slice(0, call.Length), reply).AsTask();
            await answered
                .WaitAsync(cancellation)
                .ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
            await Task.Yield(); // the connection must not end within a delivery
            caller.Close();
            await answered;
            return reply.ToArray();
        }
        catch (ShareStoppedException e)
        {
            throw new IOException(cancellation.IsCancellationRequested ? "it takes too long" : e.Message, e);
        }
        finally
        {
            buffer.Release();
        }
    }
}
