using System.Diagnostics;
using Grpc.Core;
using Storage.Coding;

namespace Storage.Nodes.Administration;

/// <summary>Waits for a state of the cluster by asking again and again.</summary>
public static class Polling
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_betweenLines = TimeSpan.FromSeconds(3);

    /// <summary>Asks again and again, also while the monitors elect a leader.</summary>
    /// <param name="hindrance">Tells what is still in the way; null once nothing is.</param>
    /// <param name="patience">How long it may tell nothing new.</param>
    /// <param name="report">Told the hindrance every few seconds if it has changed; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">Patience has ended; the message is the last hindrance.</exception>
    public static async Task UntilAsync(
        Func<Task<string?>> hindrance,
        TimeSpan patience,
        Action<string>? report,
        CancellationToken cancellation
    )
    {
        var seen = new HashSet<string>();
        Stopwatch sinceNews = Stopwatch.StartNew(),
            sinceLine = Stopwatch.StartNew();
        string? told = null;
        for (int round = 1; await AskAsync(hindrance) is { } text; round++)
        {
            if (seen.Add(text))
            {
                sinceNews.Restart();
            }
            else if (sinceNews.Elapsed > patience)
            {
                throw new OperatorException(text);
            }

            if (text != told && sinceLine.Elapsed > s_betweenLines)
            {
                report?.Invoke(told = text);
                sinceLine.Restart();
            }

            await Task.Delay(s_poll * Math.Min(10, 1 + (round / 10)), cancellation);
        }
    }

    /// <summary>Repeats a change while the monitors refuse it for now: they learn only from the next reports that PGs
    /// do without an OSD that has just stopped.</summary>
    internal static Task<T> WhenAllowedAsync<T>(Func<AsyncUnaryCall<T>> change, CancellationToken cancellation) =>
        WhenAllowedAsync(change, TimeSpan.FromSeconds(30), null, cancellation);

    /// <summary>Does the same with the patience and the reports of a long wait, and returns the answer.</summary>
    internal static async Task<T> WhenAllowedAsync<T>(
        Func<AsyncUnaryCall<T>> change,
        TimeSpan patience,
        Action<string>? report,
        CancellationToken cancellation
    )
    {
        T answer = default!;
        await UntilAsync(TryAsync, patience, report, cancellation);
        return answer;

        async Task<string?> TryAsync()
        {
            try
            {
                answer = await change();
                return null;
            }
            catch (RpcException e) when (e.StatusCode == StatusCode.FailedPrecondition)
            {
                return e.Status.Detail;
            }
        }
    }

    private static async Task<string?> AskAsync(Func<Task<string?>> hindrance)
    {
        try
        {
            return await hindrance();
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            return $"no monitor answers: {e.Status.Detail}";
        }
    }
}
