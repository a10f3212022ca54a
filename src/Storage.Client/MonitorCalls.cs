using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>Calls the few methods of the admin API that monitors take over a client's own session. It is used on the
/// client's loop.</summary>
[Experimental(NoPromise.Id)]
public sealed class MonitorCalls
{
    private readonly ObjectClient _client;
    private readonly SortedDictionary<ulong, (byte[] Message, TaskCompletionSource<byte[]?> Answer)> _open = [];
    private ulong _last;

    internal MonitorCalls(ObjectClient client) => _client = client;

    /// <summary>The calls of a client.</summary>
    public static MonitorCalls Of(ObjectClient client) => client.MonitorLink.Calls;

    /// <summary>Calls a method. It is sent again to each new monitor, so it must be harmless to repeat.</summary>
    /// <param name="method">Its name.</param>
    /// <param name="request">The encoded request.</param>
    /// <param name="patience">How long to wait for the answer.</param>
    /// <returns>The encoded reply; null if the monitors refuse, stay silent, or are of a release that takes no such
    /// calls.</returns>
    public async Task<byte[]?> TryCallAsync(string method, ReadOnlyMemory<byte> request, TimeSpan patience)
    {
        var call = new MonitorCall(++_last, method, request);
        var answer = new TaskCompletionSource<byte[]?>();
        _open.Add(call.Number, (call.Encode(), answer));
        Reactor.ILoopTimer limit = _client.Loop.Schedule(patience, _ => End(call.Number, null), null);
        Send(call.Number);
        byte[]? reply = await answer.Task;
        limit.Cancel();
        return reply;
    }

    internal void OnOpened() => Array.ForEach([.. _open.Keys], Send);

    internal void OnReply(MonitorCall reply) =>
        End(reply.Number, reply.Method.Length > 0 ? reply.Body.ToArray() : null);

    private void Send(ulong number)
    {
        if (_client.MonitorLink.Level is not { } level || !_open.TryGetValue(number, out var call))
        {
            return;
        }

        if (level < FormatLevel.MonitorCalls)
        {
            End(number, null);
        }
        else
        {
            _client.MonitorLink.Send(MessageType.MonitorCall, call.Message);
        }
    }

    private void End(ulong number, byte[]? reply)
    {
        if (_open.Remove(number, out var call))
        {
            call.Answer.SetResult(reply);
        }
    }
}
