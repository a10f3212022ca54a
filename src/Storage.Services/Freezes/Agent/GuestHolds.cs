namespace Storage.Services;

/// <summary>An agent's <see cref="GuestHold"/> processes. It gives each guest to one call at a time, lets it rest in
/// between, and replaces a process that has died or hangs. None of that needs the cluster.</summary>
internal sealed class GuestHolds(IHypervisor hypervisor, TimeProvider time, FreezeOptions options, Action<string> log)
{
    // However many calls a guest's tenant or its operator makes, it runs for two thirds of the time.
    private const int RestFactor = 2;

    private readonly Dictionary<Guid, Line> _lines = [];

    /// <summary>Runs a call after the guest's earlier ones, once no process holds the guest and it has rested.
    /// </summary>
    public async Task InTurnAsync(Guid guest, Func<Task> call, CancellationToken cancellation)
    {
        Line line = LineOf(guest);
        var turn = new object();
        line.Waiting.Add(turn);
        try
        {
            while (line.Waiting[0] != turn || !IsRested(line))
            {
                await Task.Delay(options.Poll, time, cancellation);
            }

            await call();
        }
        finally
        {
            line.Waiting.Remove(turn);
        }
    }

    /// <summary>Starts the process that freezes a guest, in a call's turn; null if another one has it.</summary>
    public IHoldProcess? TryFreeze(Guid guest) =>
        LineOf(guest) is { IsHeld: false } line ? Start(guest, line, true) : null;

    /// <summary>Kills the processes that are overdue. The next survey finds the marks that they leave.</summary>
    public void KillOverdue()
    {
        foreach ((Guid guest, Line line) in _lines.ToArray())
        {
            if (
                line is { IsHeld: true, Freezes: true, Process.Thawed.IsCompleted: false }
                && time.GetElapsedTime(line.Began)
                    > (line.Process.Frozen.IsCompleted ? line.Flushing + options.LongestHold : options.UntilFrozen)
                        + (2 * options.Answer)
            )
            {
                log($"the process that has frozen guest {guest} hangs, and is replaced");
                line.Process.Kill();
            }
            else if (line.Waiting.Count == 0 && IsRested(line))
            {
                _lines.Remove(guest);
            }
        }
    }

    /// <summary>Thaws a guest that has a mark, unless a process is at it.</summary>
    public void Recover(HostedGuest guest)
    {
        if (guest is { IsMarked: true, IsRunning: true } && LineOf(guest.Uuid) is { IsHeld: false } line)
        {
            Start(guest.Uuid, line, freezes: false);
        }
    }

    private Line LineOf(Guid guest) => _lines[guest] = _lines.GetValueOrDefault(guest) ?? new Line();

    private bool IsRested(Line line) => !line.IsHeld && time.GetElapsedTime(line.Ended) >= line.Rest;

    private IHoldProcess Start(Guid guest, Line line, bool freezes)
    {
        line.Process = hypervisor.Start(guest, freezes);
        (line.Began, line.Freezes) = (time.GetTimestamp(), freezes);
        line.Watching = WatchAsync(line, line.Process);
        return line.Process;
    }

    private async Task WatchAsync(Line line, IHoldProcess process)
    {
        await process.Frozen;
        line.Flushing = time.GetElapsedTime(line.Began);
        await process.Ended;
        TimeSpan held = line.Freezes ? time.GetElapsedTime(line.Began) : TimeSpan.Zero;
        (line.Ended, line.Rest) = (
            time.GetTimestamp(),
            RestFactor * (held < options.LongestHold ? held : options.LongestHold)
        );
    }

    private sealed class Line
    {
        public List<object> Waiting { get; } = [];

        public IHoldProcess? Process { get; set; }

        public Task Watching { get; set; } = Task.CompletedTask;

        public bool IsHeld => !Watching.IsCompleted;

        public bool Freezes { get; set; }

        public long Began { get; set; }

        /// <summary>How long the process has taken to freeze the guest.</summary>
        public TimeSpan Flushing { get; set; }

        public long Ended { get; set; }

        public TimeSpan Rest { get; set; }
    }
}
