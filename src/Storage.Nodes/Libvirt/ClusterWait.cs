using Storage.Coding;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Repeats work until the cluster and the gateway have answered, or a limit is reached.</summary>
/// <param name="connect">Reaches the cluster.</param>
/// <param name="time">The clock.</param>
/// <param name="log">Is told what the work waits for.</param>
internal sealed class ClusterWait(WithVolumes connect, TimeProvider time, Action<string> log)
{
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longWait = TimeSpan.FromSeconds(20);

    /// <summary>Runs work that may be repeated. Its refusals pass through.</summary>
    /// <param name="who">Who waits, for the log.</param>
    /// <param name="limit">How long all tries may take.</param>
    /// <param name="work">Gets a token that ends at the limit.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The limit was reached.</exception>
    public async Task RunAsync(
        string who,
        TimeSpan limit,
        Func<GuestVolumes, CancellationToken, Task> work,
        CancellationToken cancellation
    )
    {
        const string Silent = "the cluster does not answer";
        string? reason = null;
        using var end = new CancellationTokenSource(limit, time);
        using var limited = CancellationTokenSource.CreateLinkedTokenSource(cancellation, end.Token);
        CancellationToken token = limited.Token;
        using ITimer notice = time.CreateTimer(_ => Tell(reason ?? Silent), null, s_longWait, Timeout.InfiniteTimeSpan);
        try
        {
            while (true)
            {
                try
                {
                    await connect(volumes => work(volumes, token), token).WaitAsync(token);
                    return;
                }
                catch (Exception e) when (ServiceException.CodeOf(e) == ErrorCode.Unavailable)
                {
                    Tell(Failures.Describe(e) ?? e.Message);
                }

                await Task.Delay(s_pause, time, token);
            }
        }
        catch (OperationCanceledException) when (end.IsCancellationRequested)
        {
            throw new OperatorException(
                $"gave up after {Durations.Words(limit)}: {(reason ?? Silent).TrimEnd('.')}. "
                    + "'storage health --detail' says what is down."
            );
        }

        void Tell(string why)
        {
            if (why != reason)
            {
                reason = why;
                log($"{who} waits for up to {Durations.Words(limit)}: {why}");
            }
        }
    }
}
