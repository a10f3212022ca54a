namespace Storage.Hosting;

/// <summary>What the command lines of all daemons have in common.</summary>
/// <param name="Logging">How it logs.</param>
/// <param name="StopLimit">How long a stop in order may take.</param>
/// <param name="Home">Where its identity is.</param>
public sealed record DaemonSettings(DaemonLogging Logging, TimeSpan StopLimit, DaemonHome Home)
{
    /// <summary>Where nothing else is asked for; systemd waits for 90 s.</summary>
    public static readonly TimeSpan DefaultStopLimit = TimeSpan.FromSeconds(60);

    /// <summary>The loops that a gateway may use where nothing else is asked for: one for each core that the process
    /// may use, up to 16.</summary>
    public static int DefaultLoops => Math.Min(Environment.ProcessorCount, 16);

    /// <summary>The most that may be asked for.</summary>
    public static readonly TimeSpan LongestStopLimit = TimeSpan.FromDays(1);
}
