using System.Diagnostics;
using Storage.Coding;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Hosting;

/// <summary>Waits at a daemon's start until the cluster has accepted or refused it, so that a refusal becomes the
/// start's error. If no monitor answers, the daemon starts all the same and keeps trying.</summary>
/// <param name="context">The daemon.</param>
/// <param name="fsid">Its cluster.</param>
public sealed class StartupAdmission(DaemonContext context, Guid fsid)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(5);
    private readonly TaskCompletionSource _over = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private string? _foreign;

    internal Guid Fsid => fsid;

    /// <summary>The daemon has ended itself: it could not start, or if it had started the process ends.</summary>
    public void Fail(Exception failure)
    {
        if (!_over.TrySetException(failure))
        {
            context.Fail(failure);
        }
    }

    /// <summary>A process that this one turned to belongs to another cluster.</summary>
    internal void OnForeign(PeerIdentity peer, Guid cluster) =>
        _foreign ??=
            $"{peer} belongs to cluster {cluster} and this daemon to {fsid}: its folder names monitors of another "
            + "cluster, or has come from there";

    /// <summary>Waits until the cluster has taken the daemon, for a few seconds at most.</summary>
    /// <param name="thread">Its loop.</param>
    /// <param name="joined">Whether it has; called on the loop.</param>
    /// <exception cref="InvalidOperationException">The cluster does not take it.</exception>
    /// <exception cref="OperatorException">It is another cluster.</exception>
    public async Task AwaitAsync(LoopThread thread, Func<bool> joined)
    {
        long start = Stopwatch.GetTimestamp();
        bool isIn = context.IsPart;
        while (!isIn && !_over.Task.IsCompleted && Stopwatch.GetElapsedTime(start) < s_patience)
        {
            await Task.Delay(s_poll).ConfigureAwait(false);
            isIn = await thread.InvokeAsync(() => Task.FromResult(joined())).ConfigureAwait(false);
        }

        if (!isIn && _foreign is { } text)
        {
            throw new OperatorException(text);
        }

        if (_over.TrySetResult() && !isIn)
        {
            context.Warn(
                "the cluster has not answered so far: no monitor can be reached, or they have no majority. It goes "
                    + "on asking"
            );
        }

        await _over.Task.ConfigureAwait(false);
    }
}
