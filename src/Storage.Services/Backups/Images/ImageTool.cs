using System.ComponentModel;
using System.Diagnostics;
using Storage.Coding;

namespace Storage.Services;

/// <summary>
/// A running program that unpacks or converts an image. Disposing it ends the program, and so does the death of this
/// process. An image may come from anybody and the machine may be a monitor's, so the program has limits on its memory
/// and its processor time.
/// </summary>
internal sealed class ImageTool : IDisposable
{
    private const int LongestComplaint = 500;
    private const long MostMemory = 1L << 30;
    private const int NotFound = 127; // the exit code of prlimit
    private const int Killed = 128 + 9;

    private readonly Process _process;
    private readonly Task<string> _complaint;
    private readonly string _whenMissing;
    private readonly long _seconds;
    private readonly TaskCompletionSource _disposed;
    private Task _feeding = Task.CompletedTask;

    private ImageTool(Process process, string whenMissing, long seconds, TaskCompletionSource disposed)
    {
        (_process, _whenMissing, _seconds, _disposed) = (process, whenMissing, seconds, disposed);
        _complaint = ReadComplaintAsync(process.StandardError);
    }

    /// <summary>What it prints.</summary>
    public StreamReader Output => _process.StandardOutput;

    /// <summary>The processor time for work on so many bytes: several times what the slowest format takes.</summary>
    public static TimeSpan TimeFor(long bytes) => TimeSpan.FromSeconds(60 + (bytes / (4 << 20)));

    /// <summary>Starts a program.</summary>
    /// <param name="program">Its name.</param>
    /// <param name="arguments">Its arguments.</param>
    /// <param name="time">The processor time after which it is ended, in whole seconds.</param>
    /// <param name="whenMissing">The error of <see cref="EndAsync"/> if it is not installed.</param>
    /// <exception cref="OperatorException">The limits cannot be set.</exception>
    public static ImageTool Start(string program, string[] arguments, TimeSpan time, string whenMissing)
    {
        long seconds = (long)time.TotalSeconds;
        string[] limits = [$"--data={MostMemory}", $"--cpu={seconds}", "--core=0"];
        var start = new ProcessStartInfo(
            "setpriv",
            ["--pdeathsig", "KILL", "--", "prlimit", .. limits, "--", program, .. arguments]
        )
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        try
        {
            var disposed = new TaskCompletionSource();
            return new ImageTool(StartOnOwnThread(start, disposed.Task), whenMissing, seconds, disposed);
        }
        catch (Win32Exception e)
        {
            throw new OperatorException($"{program} runs under setpriv, which is missing: install util-linux.", e);
        }
    }

    /// <summary>Begins to copy a stream to the program's input.</summary>
    public void Feed(Stream input, CancellationToken cancellation) => _feeding = FeedAsync(input, cancellation);

    /// <summary>Waits for its end.</summary>
    /// <param name="failure">What it means if the program fails; its own words are appended.</param>
    /// <param name="alsoGood">An exit code beside 0 that is no failure.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">It has failed, or is not installed.</exception>
    public async Task EndAsync(string failure, int alsoGood, CancellationToken cancellation)
    {
        await _process.WaitForExitAsync(cancellation);
        if (_process.ExitCode != 0 && _process.ExitCode != alsoGood)
        {
            throw new OperatorException(
                _process.ExitCode switch
                {
                    NotFound => _whenMissing,
                    Killed => $"{failure}: the program was killed; it may take {_seconds} s of processor time",
                    _ => $"{failure}: {await _complaint}",
                }
            );
        }

        await _feeding;
    }

    public void Dispose()
    {
        _process.Kill();
        _process.Dispose();
        _disposed.TrySetResult();
    }

    // Linux sends the signal of a parent's death when the starting thread ends, and an idle thread of the pool does.
    private static Process StartOnOwnThread(ProcessStartInfo start, Task disposed)
    {
        var starting = new Task<Process>(() => Process.Start(start)!);
        new Thread(() =>
        {
            starting.RunSynchronously(TaskScheduler.Default);
            if (starting.IsCompletedSuccessfully)
            {
                disposed.Wait();
            }
        })
        {
            IsBackground = true,
            Name = "image tool",
        }.Start();
        return starting.GetAwaiter().GetResult();
    }

    // A damaged image can make the program print a line for each cluster: the first ones are kept.
    private static async Task<string> ReadComplaintAsync(StreamReader errors)
    {
        var text = new char[LongestComplaint];
        int length = await errors.ReadBlockAsync(text);
        await errors.BaseStream.CopyToAsync(Stream.Null);
        return string.Concat(new string(text, 0, length).Trim().Select(c => char.IsControl(c) ? ' ' : c));
    }

    private async Task FeedAsync(Stream input, CancellationToken cancellation)
    {
        using Stream pipe = _process.StandardInput.BaseStream;
        await input.CopyToAsync(pipe, 1 << 20, cancellation);
    }
}
