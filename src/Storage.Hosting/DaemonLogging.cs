using System.Globalization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Console;

namespace Storage.Hosting;

/// <summary>Sets up a daemon's log.</summary>
/// <param name="Level">The least severe level that is written.</param>
/// <param name="Json">One JSON object per line instead of text.</param>
public sealed record DaemonLogging(LogLevel Level, bool Json)
{
    private const string JournalVariable = "JOURNAL_STREAM";

    /// <summary>Everything goes to standard error: standard output belongs to results.</summary>
    public void Apply(ILoggingBuilder logging)
    {
        logging.SetMinimumLevel(Level);
        logging.AddFilter("Microsoft", LogLevel.Warning);
        // Why a daemon did not start is told once, by DaemonHost.
        logging.AddFilter("Microsoft.Extensions.Hosting", LogLevel.None);
        logging.AddFilter("System", LogLevel.Warning);
        logging.AddFilter("Grpc", LogLevel.Warning); // it would repeat every refusal that a caller gets
        if (Json)
        {
            logging.AddJsonConsole(options =>
            {
                options.UseUtcTimestamp = true;
                options.TimestampFormat = "yyyy-MM-ddTHH:mm:ss.fffZ";
            });
        }
        else if (
            IsJournal(
                Environment.GetEnvironmentVariable(JournalVariable),
                File.ResolveLinkTarget("/proc/self/fd/2", returnFinalTarget: false)?.Name
            )
        )
        {
            if (File.Exists(JournalLogger.SocketPath))
            {
                logging.Services.AddSingleton<ILoggerProvider>(_ => new JournalLogger());
            }
            else
            {
                // Each line begins with its level, which the journal takes off and keeps, as it does with the time.
                logging.AddSystemdConsole();
            }
        }
        else
        {
            logging.AddSimpleConsole(options =>
            {
                options.SingleLine = true;
                options.UseUtcTimestamp = true;
                options.TimestampFormat = "yyyy-MM-ddTHH:mm:ss.fffZ ";
                options.ColorBehavior = LoggerColorBehavior.Default;
            });
        }

        logging.Services.Configure<ConsoleLoggerOptions>(options =>
            options.LogToStandardErrorThreshold = LogLevel.Trace
        );
    }

    /// <summary>Whether standard error is systemd's journal. The variable alone does not say so: whoever redirects the
    /// output hands it down.</summary>
    /// <param name="variable">What <c>JOURNAL_STREAM</c> holds: a device and an inode, as in <c>8:1234</c>; null
    /// without it.</param>
    /// <param name="target">Where the descriptor leads, as in <c>socket:[1234]</c>.</param>
    internal static bool IsJournal(string? variable, string? target) =>
        variable?.Split(':') is [_, var inode]
        && target == string.Create(CultureInfo.InvariantCulture, $"socket:[{inode}]");
}
