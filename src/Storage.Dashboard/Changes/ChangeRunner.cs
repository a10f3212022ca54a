using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Storage.Coding;
using Storage.Daemons.Monitors;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>Carries out users' changes in the monitor's process, and no operator's before the cluster's log says who
/// has asked for it. Whatever the work throws ends only that change.</summary>
internal sealed class ChangeRunner(ClusterObserver view)
{
    private const int MostKept = 100;
    private const int MostKeptOfTenants = 1000;
    private const int LongestNote = 1000;

    private readonly ConcurrentQueue<ChangeRun> _runs = new();
    private readonly ConcurrentQueue<ChangeRun> _tenantRuns = new(); // apart, so that they push out no operator's

    public WorkLimits Limits { get; } = new();

    // What a run has printed may be a secret, so it is hidden from a user who has lost the right to it.
    public ChangeRun? Find(string id, Visitor? user) =>
        _runs
            .Concat(_tenantRuns)
            .FirstOrDefault(run => run.Id == id && run.User.Name == user?.Name && user.May(run.Change, view.Map));

    /// <summary>Starts a change; <see cref="ChangeRun.Ended"/> tells of its end.</summary>
    /// <param name="run">The change.</param>
    /// <param name="kind">The limit that it counts against.</param>
    /// <param name="work">Does it, and returns the text to show.</param>
    /// <param name="patience">Ends the wait for the cluster's log.</param>
    /// <exception cref="UnauthorizedAccessException">The user may not ask for it.</exception>
    /// <exception cref="OperatorException">Too much work of its kind is running.</exception>
    public async Task StartAsync(
        ChangeRun run,
        WorkKind kind,
        Func<ChangeRun, Task<string>> work,
        CancellationToken patience
    )
    {
        Require(run);
        IDisposable slot = Limits.Enter(kind);
        try
        {
            await NoteAsync(run.User, run.Change.Steps[0].ToPublicString(), patience);
        }
        catch
        {
            slot.Dispose();
            throw;
        }

        run.Ended = Task.Run(() => RunAsync(run, work, slot), CancellationToken.None);
        var (runs, most) = run.User.SeesCluster ? (_runs, MostKept) : (_tenantRuns, MostKeptOfTenants);
        runs.Enqueue(run);
        if (runs.Count > most)
        {
            runs.TryDequeue(out _);
        }
    }

    /// <exception cref="UnauthorizedAccessException">The user may not ask for the change.</exception>
    public void Require(ChangeRun run)
    {
        foreach (Change step in run.Change.Steps)
        {
            try
            {
                run.User.Require(step, view.Map);
            }
            catch (UnauthorizedAccessException e)
            {
                Audit(run.User, step, AuditResults.Refused, e.Message);
                throw;
            }
        }
    }

    /// <summary>Writes a line into the cluster's log, and waits until a majority of the monitors has it. Tenants
    /// could flood that log, so their changes go only into the audit log, which counts repeated failures.</summary>
    public async Task NoteAsync(Visitor user, string what, CancellationToken patience)
    {
        if (!user.SeesCluster)
        {
            return;
        }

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

    private async Task<bool> RunAsync(ChangeRun run, Func<ChangeRun, Task<string>> work, IDisposable slot)
    {
        using (slot)
        {
            if (run.Change.Steps.Count == 1)
            {
                return await RunStepAsync(run, work);
            }

            // A step that fails does not stop the others: each is about another row.
            bool isDone = true;
            foreach ((int index, Change step) in run.Change.Steps.Index())
            {
                var part = new ChangeRun(view, run.User, step, run.Back);
                isDone &= await RunStepAsync(part, index == 0 ? work : NoteAndWorkAsync);
                run.Print(part.Output);
            }

            return isDone;
        }

        async Task<string> NoteAndWorkAsync(ChangeRun part)
        {
            using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(10));
            await NoteAsync(part.User, part.Change.ToPublicString(), patience.Token);
            return await work(part);
        }
    }

    private async Task<bool> RunStepAsync(ChangeRun run, Func<ChangeRun, Task<string>> work)
    {
        try
        {
            run.Print(await work(run));
            Audit(run.User, run.Change, AuditResults.Ok, "");
            return true;
        }
        catch (Exception failure)
        {
            string reason = Explain(run, failure);
            run.Print($"storage: {reason}");
            Audit(run.User, run.Change, AuditResults.Failed, reason);
        }

        try
        {
            using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(10));
            await NoteAsync(run.User, $"exit code 1 of {run.Change.ToPublicString()}", patience.Token);
        }
        catch (Exception e)
        {
            run.Print($"(the cluster's log does not have this failure: {e.Message})");
        }

        return false;
    }

    private void Audit(Visitor user, Change change, string result, string reason) =>
        view.Context.Audit.Add(
            new AuditEntry
            {
                Face = "dashboard",
                Who = user.Name,
                From = user.Address,
                Action = string.Join(' ', change.Verb),
                Subject = change.ShownArguments.FirstOrDefault(""),
                Details = string.Join(' ', change.ShownArguments.Skip(1)),
                Result = result,
                Reason = reason,
            }
        );

    private string Explain(ChangeRun run, Exception failure)
    {
        if ((failure is OperationCanceledException ? "it was interrupted." : Failures.Describe(failure)) is { } text)
        {
            return text;
        }

        view.Context.Log.LogError(failure, "the dashboard's '{Verb}' has failed", string.Join(' ', run.Change.Verb));
        return $"a fault of the program: {failure.Message}. The log of {view.Context.Name} has the details.";
    }
}
