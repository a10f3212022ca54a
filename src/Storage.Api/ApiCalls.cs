using Grpc.Core;
using Storage.Services;

namespace Storage.Api;

/// <summary>Takes the API's calls to the services, on their loop and in the caller's name.</summary>
internal sealed class ApiCalls(ClusterServices services, Func<Func<Task>, Task> onLoop)
{
    /// <summary>Runs a call that has one result.</summary>
    public async Task<TReply> RunAsync<TRequest, TReply>(
        TRequest request,
        ServerCallContext call,
        Func<ClusterServices, Func<TRequest, Caller, CancellationToken, Task<TReply>>> method
    )
    {
        Caller caller = CallerOf(call);
        TReply reply = default!;
        await onLoop(async () => reply = await method(services)(request, caller, call.CancellationToken));
        return reply;
    }

    /// <summary>Runs a call whose results come one by one. The next is made when the caller has taken the last.
    /// </summary>
    public async Task StreamAsync<TRequest, TReply>(
        TRequest request,
        IServerStreamWriter<TReply> replies,
        ServerCallContext call,
        Func<ClusterServices, Func<TRequest, Caller, CancellationToken, IAsyncEnumerable<TReply>>> method
    )
    {
        Caller caller = CallerOf(call);
        await onLoop(async () =>
        {
            await foreach (TReply reply in method(services)(request, caller, call.CancellationToken))
            {
                await Task.Run(() => replies.WriteAsync(reply));
            }
        });
    }

    private static Caller CallerOf(ServerCallContext call) => call.GetHttpContext().Features.Get<Caller>()!;
}
