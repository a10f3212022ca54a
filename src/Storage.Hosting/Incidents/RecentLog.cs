using Microsoft.Extensions.Logging;
using Storage.Hosting.Flight;

namespace Storage.Hosting.Incidents;

/// <summary>Keeps a process's newest log lines in memory. Under systemd a daemon may not read the journal, so this is
/// the only log that it can give to another machine.</summary>
public sealed class RecentLog : ILoggerProvider, ILogger
{
    private readonly Queue<(long Time, string Text, bool IsWarning)> _lines = new(); // locked while it is used

    /// <summary>The lines from a time on, in microseconds since the Unix epoch.</summary>
    public IEnumerable<LogLine> Since(long unixMicroseconds)
    {
        lock (_lines)
        {
            return _lines
                .ToArray()
                .Where(line => line.Time >= unixMicroseconds)
                .Select(line => LogExcerpt.LineOf(line.Time, line.Text, line.IsWarning));
        }
    }

    /// <inheritdoc/>
    public ILogger CreateLogger(string categoryName) => this;

    /// <inheritdoc/>
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    /// <inheritdoc/>
    public bool IsEnabled(LogLevel logLevel) => logLevel is >= LogLevel.Information and < LogLevel.None;

    /// <inheritdoc/>
    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        if (!IsEnabled(logLevel))
        {
            return;
        }

        string text = LogExcerpt.Shorten(formatter(state, exception) + (exception is null ? "" : $": {exception}"));
        lock (_lines)
        {
            if (_lines.Count == LogExcerpt.MostLines)
            {
                _lines.Dequeue();
            }

            _lines.Enqueue((FlightRecord.Now, text, logLevel >= LogLevel.Warning));
        }
    }

    /// <inheritdoc/>
    public void Dispose() { }
}
