using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Machine.Smart;

/// <summary>Keeps the SMART verdicts of an OSD's disks and the list of its machine's empty disks current, away from
/// the OSD's loop.</summary>
public sealed class SmartWatch : IAsyncDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _running;
    private volatile DiskHealth[] _disks = [];
    private volatile EmptyDisk[] _empty = [];

    /// <summary>Begins at once.</summary>
    /// <param name="disks">The kernel's names of whole disks.</param>
    /// <param name="source">Where their data comes from.</param>
    /// <param name="asksItself">Run smartctl, which needs root; else read the saved documents.</param>
    /// <param name="interval">Between two readings.</param>
    /// <param name="warn">Takes a line about a reading that has failed.</param>
    public SmartWatch(string[] disks, SmartSource source, bool asksItself, TimeSpan interval, Action<string> warn)
    {
        var chores = new ChoreRunner(TimeProvider.System, (line, _) => warn(line));
        _running = Task.Run(() =>
            chores.RepeatAsync(
                "the reading of SMART data",
                interval,
                () => ReadAsync(disks, source, asksItself),
                _stop.Token,
                beginsAtOnce: true
            )
        );
    }

    /// <summary>The newest verdicts. Any thread.</summary>
    public IReadOnlyList<DiskHealth> Disks => _disks;

    /// <summary>The machine's empty disks, as <see cref="EmptyDiskFile"/> has them. Any thread.</summary>
    public IReadOnlyList<EmptyDisk> EmptyDisks => _empty;

    /// <summary>Watches the disks of the OSD in a folder.</summary>
    public static SmartWatch Of(string folder, Action<string> warn) =>
        new(
            PhysicalDisks.OfOsd(folder),
            SmartSource.Installed,
            Environment.IsPrivilegedProcess,
            Environment.IsPrivilegedProcess ? TimeSpan.FromMinutes(10) : TimeSpan.FromSeconds(20),
            warn
        );

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
        _stop.Dispose();
    }

    private async Task ReadAsync(string[] names, SmartSource source, bool asksItself)
    {
        var found = new DiskHealth[names.Length];
        for (int i = 0; i < names.Length; i++)
        {
            found[i] = asksItself
                ? await source.AskAsync(names[i], saves: false, _stop.Token).ConfigureAwait(false)
                : source.ReadSaved(names[i]);

            // A failing disk that no longer answers has not got better.
            if (
                found[i].Condition == DiskCondition.Unknown
                && _disks.ElementAtOrDefault(i) is { Condition: DiskCondition.Failing } before
            )
            {
                found[i] = before;
            }
        }

        _disks = found;
        _empty = new EmptyDiskFile(source.Folder).Read();
    }
}
