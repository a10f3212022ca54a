using System.Collections.Concurrent;
using System.Diagnostics;
using Grpc.Core;
using Storage.Coding;
using Storage.Daemons.Monitors;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>Runs operators' commands, each in a process of its own, and none before the cluster's log says who has
/// asked for it.</summary>
internal sealed class Jobs(ClusterObserver view)
{
    private const int MostRunning = 8;
    private const int MostKept = 100;
    private const int LongestNote = 1000;

    private readonly ConcurrentQueue<Job> _jobs = new();
    private int _running;

    // What a job has printed may be a secret, so it is hidden from a user who has lost the right to it.
    public Job? Find(string id, Visitor? user) =>
        _jobs.FirstOrDefault(job => job.Id == id && job.User.Name == user?.Name && user.Has(job.Change.Needs));

    /// <summary>Starts a command.</summary>
    /// <param name="job">The command.</param>
    /// <param name="input">What it reads; null for nothing.</param>
    /// <param name="output">Takes its standard output in place of the job.</param>
    /// <param name="patience">For the log.</param>
    /// <param name="gone">The other end of those streams has left.</param>
    /// <exception cref="UnauthorizedAccessException">The job's user may not have it run.</exception>
    public async Task StartAsync(
        Job job,
        Stream? input,
        Stream? output,
        CancellationToken patience,
        CancellationToken gone
    )
    {
        job.User.Require(job.Change, view.Map);
        if (_running >= MostRunning)
        {
            throw new OperatorException($"{MostRunning} commands are running; wait for one of them.");
        }

        await NoteAsync(job.User, job.Change.ToString(), patience);
        var start = new ProcessStartInfo(
            NextProgram.Path!,
            ["--data", FindFolder(), .. job.Change.Verb, .. job.Change.Arguments]
        )
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment.Remove(ReadySocket.Variable);
        Array.ForEach(DaemonProcess.MonitorRuntime, setting => start.Environment.Remove(setting.Name));
        job.Ended = FollowAsync(job, Process.Start(start)!, input, output, gone);
        _jobs.Enqueue(job);
        if (_jobs.Count > MostKept)
        {
            _jobs.TryDequeue(out _);
        }
    }

    /// <summary>Writes a line into the cluster's log, and waits until a majority of the monitors has it.</summary>
    public async Task NoteAsync(Visitor user, string what, CancellationToken patience)
    {
        string line = string.Concat(
            $"{user.Name} in the dashboard: {what}"
                .EnumerateRunes()
                .Take(LongestNote / 2)
                .Select(rune => System.Text.Rune.IsControl(rune) ? "?" : rune.ToString())
        );
        ulong before = (await ReadAsync(1)).Max(entry => (ulong?)entry.Sequence) ?? 0;
        await view.Admin.LogNoteAsync(new LogNoteRequest { Text = line }, cancellationToken: patience);
        while (!(await ReadAsync(1000)).Any(entry => entry.Sequence > before && entry.Message == line))
        {
            await Task.Delay(20, patience);
        }

        async Task<IEnumerable<LogEntry>> ReadAsync(uint count) =>
            (await view.Admin.LogLastAsync(new LogLastRequest { Count = count }, cancellationToken: patience)).Entries;
    }

    private static async Task PrintAsync(StreamReader lines, Job job)
    {
        using (lines)
        {
            while (await lines.ReadLineAsync() is { } line)
            {
                job.Print(line);
            }
        }
    }

    private static async Task PassDataAsync(Process process, Stream? input, Stream? output, CancellationToken gone)
    {
        try
        {
            await (input?.CopyToAsync(process.StandardInput.BaseStream, gone) ?? Task.CompletedTask);
            process.StandardInput.Close();
            await (output is null ? Task.CompletedTask : process.StandardOutput.BaseStream.CopyToAsync(output, gone));
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            process.Kill(); // it has refused, or the browser has gone: its exit code tells
        }
    }

    private async Task<bool> FollowAsync(
        Job job,
        Process process,
        Stream? input,
        Stream? output,
        CancellationToken gone
    )
    {
        Interlocked.Increment(ref _running);
        try
        {
            Task printed = Task.WhenAll(
                PrintAsync(process.StandardError, job),
                output is null ? PrintAsync(process.StandardOutput, job) : Task.CompletedTask
            );
            await PassDataAsync(process, input, output, gone);
            await process.WaitForExitAsync(CancellationToken.None);
            await Task.WhenAny(printed, Task.Delay(TimeSpan.FromSeconds(1), gone)); // a child may hold its pipes
            if (process.ExitCode != 0)
            {
                using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(10));
                await NoteAsync(job.User, $"exit code {process.ExitCode} of {job.Change}", patience.Token);
            }

            return process.ExitCode == 0;
        }
        catch (Exception e) when (e is RpcException or OperationCanceledException)
        {
            job.Print($"(the cluster's log does not have this failure: {e.Message})");
            return false;
        }
        finally
        {
            Interlocked.Decrement(ref _running);
            process.Dispose();
        }
    }

    // A monitor that was made by hand may have no description of its cluster at hand.
    private string FindFolder()
    {
        if (ClusterFile.TryRead(view.Context.Home.Folder) is { } known)
        {
            return known.Folder;
        }

        ClusterFile own = view.Cluster with
        {
            Folder = Directory.CreateDirectory(Path.Combine(view.Folder, "client")).FullName,
        };
        return own.Change(_ => own).Folder;
    }
}
