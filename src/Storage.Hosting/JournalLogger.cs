using System.Globalization;
using System.Net.Sockets;
using System.Text;
using System.Threading.Channels;
using Microsoft.Extensions.Logging;
using Storage.Wire;

namespace Storage.Hosting;

/// <summary>Writes to systemd's journal in its own protocol, so that what a line is about can be searched for:
/// <c>{Osd}</c> becomes the field <c>STORAGE_OSD</c>. A slow journal holds up no loop.</summary>
internal sealed class JournalLogger : ILoggerProvider, ILogger
{
    public const string SocketPath = "/run/systemd/journal/socket";

    private const int LongestValue = 8000;

    private readonly Channel<byte[]> _entries = Channel.CreateBounded<byte[]>(
        new BoundedChannelOptions(4096) { FullMode = BoundedChannelFullMode.DropOldest }
    );
    private readonly Task _writing;

    public JournalLogger(string socket = SocketPath) =>
        _writing = Task.Run(() => WriteAsync(new UnixDomainSocketEndPoint(socket)));

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel != LogLevel.None;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter
    )
    {
        var entry = new WireWriter();
        Add(entry, "MESSAGE", formatter(state, exception) + (exception is null ? "" : $": {exception}"));
        Add(entry, "PRIORITY", "776432".Substring((int)logLevel, 1));
        Add(entry, "SYSLOG_IDENTIFIER", "storage");
        foreach ((string name, object? value) in state as IEnumerable<KeyValuePair<string, object?>> ?? [])
        {
            if (name.All(char.IsAsciiLetterOrDigit))
            {
                Add(
                    entry,
                    "STORAGE_" + name.ToUpperInvariant(),
                    Convert.ToString(value, CultureInfo.InvariantCulture) ?? ""
                );
            }
        }

        _entries.Writer.TryWrite(entry.ToArray());
    }

    /// <summary>Writes out what is queued.</summary>
    public void Dispose()
    {
        _entries.Writer.TryComplete();
        _writing.Wait(TimeSpan.FromSeconds(2));
    }

    // The form with a length: a line break in a value makes no field.
    private static void Add(WireWriter entry, string name, string value)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(value, 0, Math.Min(value.Length, LongestValue));
        entry.WriteRaw(Encoding.ASCII.GetBytes(name + "\n"));
        entry.WriteInt64(bytes.Length);
        entry.WriteRaw(bytes);
        entry.WriteByte((byte)'\n');
    }

    private async Task WriteAsync(UnixDomainSocketEndPoint journal)
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        await foreach (byte[] entry in _entries.Reader.ReadAllAsync())
        {
            try
            {
                socket.SendTo(entry, journal);
            }
            catch (SocketException)
            {
                await Console.Error.WriteAsync(Encoding.UTF8.GetString(entry));
            }
        }
    }
}
