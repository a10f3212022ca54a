using Microsoft.Win32.SafeHandles;

namespace Storage.Hosting;

/// <summary>Limits the file <c>log/NAME.log</c>, to which a daemon without systemd appends its standard error. The file
/// is shortened in place, through that descriptor, because a daemon may have no right to write to the folder.</summary>
internal static class LogTrimmer
{
    /// <summary>A longer file is cut to its newest lines, which take half of this.</summary>
    internal const int MostBytes = 8 << 20;

    private const int StandardError = 2;
    private const string StandardErrorPath = "/proc/self/fd/2";
    private static readonly TimeSpan s_period = TimeSpan.FromMinutes(1);

    /// <summary>Checks the file once a minute.</summary>
    /// <returns>Ends the checks; null if standard error leads elsewhere.</returns>
    public static Timer? Start(Action<string> warn) =>
        new FileInfo(StandardErrorPath).LinkTarget?.Split('/') is [.., "log", var name]
        && name.EndsWith(".log", StringComparison.Ordinal)
            ? new Timer(_ => TrimStandardError(warn), null, s_period, s_period)
            : null;

    /// <summary>Drops the oldest lines of a file that is too long.</summary>
    /// <param name="log">The file, open for writing.</param>
    /// <param name="path">Where it can be opened for reading.</param>
    internal static void Trim(SafeFileHandle log, string path)
    {
        long length = RandomAccess.GetLength(log);
        if (length <= MostBytes)
        {
            return;
        }

        Span<byte> tail = new byte[MostBytes / 2];
        try
        {
            using SafeFileHandle source = File.OpenHandle(path, share: FileShare.ReadWrite);
            tail = tail[..RandomAccess.Read(source, tail, length - tail.Length)];
        }
        finally
        {
            RandomAccess.SetLength(log, 0); // a log that cannot be read must not fill the disk either
        }

        RandomAccess.Write(log, tail[(tail.IndexOf((byte)'\n') + 1)..], 0);
    }

    private static void TrimStandardError(Action<string> warn)
    {
        try
        {
            using var log = new SafeFileHandle(StandardError, ownsHandle: false);

            // The console's writer takes this lock for each line, so none is lost between the read and the cut.
            lock (Console.Error)
            {
                Trim(log, StandardErrorPath);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or NotSupportedException)
        {
            warn($"this log could not be cut to its newest lines: {e.Message}");
        }
    }
}
