using System.Runtime.CompilerServices;
using Google.Protobuf;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Events of the cluster, found by looking every second: log lines, map epochs, changes of health and
/// quorum.</summary>
/// <param name="answer">Answers requests of the admin API.</param>
/// <param name="time">Paces the looking.</param>
internal sealed class ClusterEvents(
    Func<AdminRequest, CancellationToken, ValueTask<ReadOnlyMemory<byte>>> answer,
    TimeProvider time
)
{
    private const int MostLogEntries = 1000;
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    /// <summary>Follows the cluster until the caller leaves.</summary>
    /// <param name="request">The encoded <see cref="WatchRequest"/>.</param>
    /// <param name="cancellation">The caller has left.</param>
    /// <exception cref="RefusedException">The request is wrong, or there is no quorum.</exception>
    public async IAsyncEnumerable<Event> FollowAsync(
        ReadOnlyMemory<byte> request,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        RequestCheck.RequireKnown("Watch", request);
        WatchRequest watch = WatchRequest.Parser.ParseFrom(request.Span);
        LogLastReply log = await AskAsync("LogLast", new LogLastRequest { Count = 1 }, LogLastReply.Parser);
        var seen = new Seen(log.Entries.LastOrDefault()?.Sequence ?? 0, watch.SinceEpoch, "", "");
        while (true)
        {
            StatusReply status = await AskAsync("Status", new StatusRequest(), StatusReply.Parser);
            log = await AskAsync("LogLast", new LogLastRequest { Count = MostLogEntries }, LogLastReply.Parser);
            (List<Event> news, seen) = Compare(seen, status, log);
            foreach (Event found in news.Where(found => watch.Kinds.Count == 0 || watch.Kinds.Contains(found.Kind)))
            {
                yield return found;
            }

            await Task.Delay(s_interval, time, cancellation);
        }

        async Task<T> AskAsync<T>(string method, IMessage message, MessageParser<T> parser)
            where T : IMessage<T> =>
            parser.ParseFrom((await answer(new AdminRequest(method, message.ToByteArray()), cancellation)).Span);
    }

    private (List<Event> News, Seen Now) Compare(Seen before, StatusReply status, LogLastReply log)
    {
        long now = time.GetUtcNow().ToUnixTimeMilliseconds();
        var news = new List<Event>();
        foreach (LogEntry entry in log.Entries.Where(entry => entry.Sequence > before.LogSequence))
        {
            Event line = Add(EventKind.Log, entry.Message);
            line.TimeUnixMs = entry.TimeUnixMs;
            line.Log = entry;
        }

        if (status.Epoch > before.Epoch)
        {
            Add(EventKind.Map, $"map epoch {status.Epoch}");
        }

        string health =
            $"{status.Health} {string.Join("; ", status.Checks.Select(check => check.Code + " " + check.Summary))}";
        if (health != before.Health)
        {
            Add(EventKind.Health, health).Health = status.ToHealth();
        }

        string quorum = $"leader {status.Quorum.Leader}, quorum {string.Join(',', status.Quorum.InQuorum)}";
        if (quorum != before.Quorum)
        {
            Add(EventKind.Quorum, quorum).Quorum = status.Quorum;
        }

        Add(EventKind.Status, health).Status = status;
        ulong last = Math.Max(before.LogSequence, log.Entries.LastOrDefault()?.Sequence ?? 0);
        return (news, new Seen(last, Math.Max(before.Epoch, status.Epoch), health, quorum));

        Event Add(EventKind kind, string summary)
        {
            var found = new Event
            {
                Kind = kind,
                Epoch = status.Epoch,
                TimeUnixMs = now,
                Summary = summary,
            };
            news.Add(found);
            return found;
        }
    }

    private readonly record struct Seen(ulong LogSequence, uint Epoch, string Health, string Quorum);
}
