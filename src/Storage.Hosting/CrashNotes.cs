using Google.Protobuf;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;

namespace Storage.Hosting;

/// <summary>
/// Notes in a daemon's folder that its process runs, and takes the note back when the process is told to stop. So a
/// note that a later process finds is a crash, and it stays there until the monitors have it. The file is a
/// <see cref="CrashListReply"/>. A daemon that cannot write it goes on. Any thread may use this class.
/// </summary>
public sealed class CrashNotes
{
    private const string FileName = "crashes";

    private readonly Lock _gate = new();
    private readonly string _path;
    private readonly TimeProvider _time;
    private readonly Action<string> _warn;
    private readonly List<Crash> _earlier = [];
    private Crash? _own;

    /// <summary>Reads what earlier processes have left, and notes that this one runs.</summary>
    /// <param name="folder">The daemon's folder, which this process has for itself.</param>
    /// <param name="host">The name of its node or machine.</param>
    /// <param name="time">The machine's clock.</param>
    /// <param name="warn">Is told if the file cannot be read or written.</param>
    public CrashNotes(string folder, string host, TimeProvider time, Action<string> warn)
    {
        (_path, _time, _warn) = (Path.Combine(folder, FileName), time, warn);
        try
        {
            _earlier.AddRange(Read(_path).TakeLast(Crash.MostReported));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            warn($"earlier crashes of this daemon cannot be read from {_path}: {e.Message}");
        }

        _earlier.FindAll(crash => crash.RestartedUnixMs == 0).ForEach(crash => crash.RestartedUnixMs = Now);
        _own = new Crash
        {
            Host = host,
            Life = ClientSession.RandomId() >> 11, // exact also for readers of JSON that have only doubles
            Build = ProgramBuild.Own,
        };
        Change(() => { });
    }

    private long Now => _time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Takes back the note of a process that was ended on purpose. Earlier crashes stay.</summary>
    /// <param name="folder">The folder of a daemon that does not run.</param>
    /// <exception cref="IOException">The file is damaged, or cannot be read or written.</exception>
    public static void Excuse(string folder)
    {
        string path = Path.Combine(folder, FileName);
        if (File.Exists(path))
        {
            Write(path, [.. Read(path).Where(crash => crash.RestartedUnixMs != 0)]);
        }
    }

    /// <summary>What the monitors do not have yet; null if there is nothing.</summary>
    /// <param name="daemon">The daemon's name in the cluster.</param>
    public CrashReportRequest? MakeReport(string daemon)
    {
        lock (_gate)
        {
            return _earlier.Count == 0
                ? null
                : new CrashReportRequest
                {
                    Daemon = daemon,
                    Crashes = { _earlier },
                    NowUnixMs = Now,
                };
        }
    }

    /// <summary>The monitors have taken the report.</summary>
    public void NoteReported() => Change(_earlier.Clear);

    /// <summary>This process ends because it was told to, however that end goes.</summary>
    public void NotePlannedEnd() => Change(() => _own = null);

    /// <summary>This process is about to end because of a failure. Returns within a second, also if the folder's disk
    /// hangs.</summary>
    public void NoteFailure(string reason)
    {
        string kept = string.Concat(reason.EnumerateRunes().Take(Crash.LongestReason));
        var writer = new Thread(() => Change(() => _own?.Reason = kept)) { IsBackground = true };
        writer.Start();
        writer.Join(TimeSpan.FromSeconds(1));
    }

    private static Crash[] Read(string path) =>
        File.Exists(path) ? [.. CrashListReply.Parser.ParseFrom(File.ReadAllBytes(path)).Crashes] : [];

    private static void Write(string path, Crash[] notes)
    {
        if (notes.Length == 0)
        {
            File.Delete(path); // takes no room on a full disk
        }
        else
        {
            WholeFile.Replace(path, new CrashListReply { Crashes = { notes } }.ToByteArray());
        }
    }

    private void Change(Action change)
    {
        lock (_gate)
        {
            change();
            try
            {
                Write(_path, _own is null ? [.. _earlier] : [.. _earlier, _own]);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                _warn($"health may miscount the crashes of this daemon: {e.Message}");
            }
        }
    }
}
