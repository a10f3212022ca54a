using System.Globalization;

namespace Storage.Hosting;

/// <summary>Lets a number of lines through in each minute and counts the others: what strangers do to a port must not
/// fill the disk. For any thread.</summary>
/// <param name="time">Tells when a minute is over.</param>
/// <param name="write">Writes a line.</param>
internal sealed class LogLimit(TimeProvider time, Action<string> write)
{
    /// <summary>Lines in a minute.</summary>
    public const int Most = 10;

    private static readonly TimeSpan s_period = TimeSpan.FromMinutes(1);
    private readonly Lock _lock = new();
    private long? _since;
    private int _count;

    public void Write(string text)
    {
        lock (_lock)
        {
            if (_since is not { } since || time.GetElapsedTime(since) >= s_period)
            {
                if (_count > Most)
                {
                    write(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"{_count - Most} more warnings about connections were left out"
                        )
                    );
                }

                _since = time.GetTimestamp();
                _count = 0;
            }

            _count++;
            if (_count <= Most)
            {
                write(_count < Most ? text : text + " (more such warnings are only counted for a minute)");
            }
        }
    }
}
