using Storage.Cluster;

namespace Storage.Services;

/// <summary>Who has asked for an operation, and how to keep them informed while it runs.</summary>
/// <param name="Principal">The identity whose capabilities decide.</param>
public sealed record Caller(Principal Principal)
{
    /// <summary>The process itself, such as a command. OSDs and monitors judge it by its own identity.</summary>
    public static Caller Self { get; } = new(Principal.Inside);

    /// <summary>The stored submitter whose work this process does, so that the jobs which it starts have the same one
    /// on every gateway; null for a request.</summary>
    internal string? ActsFor { get; init; }

    /// <summary>Takes a sentence about something that does not stop the operation; called on any thread.</summary>
    public Action<string> Warn { get; init; } = static _ => { };

    /// <summary>Takes the name of each backup that the request has removed, for the log; called on any thread.
    /// </summary>
    public Action<string> Removed { get; init; } = static _ => { };

    /// <summary>Is told before an operation stops clients, and calls the operation off by throwing. Null if nobody
    /// would read it, as in a schedule; nobody is looked for then.</summary>
    public Func<Outage, Task>? Announce { get; init; }

    /// <summary>Takes the share of long work that is done, from 0 to 1; called on any thread.</summary>
    public Action<double> Progress { get; init; } = static _ => { };

    /// <summary>Takes the failure that the work is trying to get past, and null when it has; called on any thread.
    /// </summary>
    internal Action<string?> Retrying { get; init; } = static _ => { };

    /// <summary>Looks for clients that the next step would stop, and tells <see cref="Announce"/> of them.</summary>
    /// <param name="time">The clock.</param>
    /// <param name="find">Gives one of <see cref="Outage.Effects"/>, or null.</param>
    /// <param name="cancellation">Gives up.</param>
    internal async Task AnnounceAsync(
        TimeProvider time,
        Func<CancellationToken, Task<string?>> find,
        CancellationToken cancellation
    )
    {
        if (Announce is not null)
        {
            await Announce(await Outage.FindAsync(SearchAsync, time, cancellation));
        }

        async Task SearchAsync(Action<string> found, CancellationToken patience)
        {
            if (await find(patience) is { } effect)
            {
                found(effect);
            }
        }
    }
}
