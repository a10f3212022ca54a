using Storage.Cluster;

namespace Storage.Services;

/// <summary>Who has asked for an operation, and how to keep them informed while it runs.</summary>
/// <param name="Principal">The identity whose capabilities decide.</param>
public sealed record Caller(Principal Principal)
{
    /// <summary>The process itself, such as a command. OSDs and monitors judge it by its own identity.</summary>
    public static Caller Self { get; } = new(Principal.Inside);

    /// <summary>Takes a sentence about something that does not stop the operation; called on any thread.</summary>
    public Action<string> Warn { get; init; } = static _ => { };

    /// <summary>Takes the name of each backup that the request has removed, for the log; called on any thread.
    /// </summary>
    public Action<string> Removed { get; init; } = static _ => { };

    /// <summary>Takes the share of long work that is done, from 0 to 1; called on any thread.</summary>
    public Action<double> Progress { get; init; } = static _ => { };
}
