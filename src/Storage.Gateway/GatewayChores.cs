using System.Diagnostics.CodeAnalysis;
using Storage.Block;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What a gateway does beside serving clients: it takes up the volumes of its last run, writes usage to the
/// ledgers, and tidies up for the whole cluster. Used on the core's loop; the chores end with
/// <see cref="FinishAsync"/>.</summary>
/// <param name="core">The gateway.</param>
/// <param name="inform">Takes a line for the log about something that was done.</param>
[SuppressMessage("Design", "CA1001", Justification = "Its source has no timer.")]
public sealed class GatewayChores(GatewayCore core, Action<string> inform)
{
    private const string Metering = "the writing of usage";
    private static readonly TimeSpan s_betweenLedgers = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_betweenTidying = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_lastLedger = TimeSpan.FromSeconds(1);

    private readonly ChoreRunner _chores = new(core.Store.Time, (line, _) => core.Options.Warn(line));
    private readonly CancellationTokenSource _ending = new();
    private readonly VolumeUpkeep _upkeep = new(core.Store, inform);

    /// <inheritdoc cref="ChoreRunner.Failing"/>
    public IReadOnlyList<string> Failing => _chores.Failing;

    /// <inheritdoc cref="VolumeUpkeep.Problems"/>
    public IReadOnlyList<string> UnfinishedVolumes => _upkeep.Problems;

    private TimeProvider Time => core.Store.Time;

    /// <summary>Starts the chores. Clients are served meanwhile.</summary>
    public void Start()
    {
        ResumeAsync().Watch();
        StartMetering();
        if (core.Options.ClientIdentity is null)
        {
            // Every gateway does this. A volume that another one is just removing is left to that one.
            _chores.RepeatAsync("the emptying of the trash", s_betweenTidying, PurgeAsync, _ending.Token).Watch();
            _chores.RepeatAsync("the making of object maps", s_betweenTidying, MapAsync, _ending.Token).Watch();
            _chores.RepeatAsync("the upkeep of volumes", () => _upkeep.Pause, KeepUpAsync, _ending.Token).Watch();
        }
    }

    /// <summary>Starts only the writing of usage, for a process that serves volumes to its own machine.</summary>
    public void StartMetering() =>
        _chores.RepeatAsync(Metering, s_betweenLedgers, () => WriteUsageAsync(s_betweenLedgers), _ending.Token).Watch();

    /// <summary>After <see cref="GatewayCore.Stop"/> and the end of all connections: waits for the volumes to close,
    /// and writes the last usage.</summary>
    /// <param name="patience">How long the volumes may take.</param>
    public async Task FinishAsync(TimeSpan patience)
    {
        try
        {
            await core.WhenIdleAsync().WaitAsync(patience, Time);
        }
        catch (TimeoutException)
        {
            int open = core.Loop?.All.Volumes ?? core.OpenVolumes;
            core.Options.Warn(
                $"writes to {open} volumes did not end within {patience.TotalSeconds} s; the next start "
                    + "takes over their locks"
            );
        }

#pragma warning disable CA1849 // CancelAsync would leave the loop
        _ending.Cancel();
#pragma warning restore CA1849
        await _chores.TryAsync(Metering, CancellationToken.None, () => WriteUsageAsync(s_lastLedger));
    }

    private async Task ResumeAsync()
    {
        try
        {
            await core.ResumeAsync();
        }
#pragma warning disable CA1031 // logged: guests are served, and only commands that remove volumes know less
        catch (Exception e) when (e is not OperationCanceledException)
#pragma warning restore CA1031
        {
            core.Options.Warn(
                $"who had volumes open before the start is not known, look before you remove one: {e.Message}"
            );
        }
    }

    private Task WriteUsageAsync(TimeSpan patience) => core.Meters.WriteUsageAsync().WaitAsync(patience, Time);

    private Task PurgeAsync() =>
        TidyAsync(async skip =>
        {
            foreach (TrashedVolume volume in await core.Store.Trash.PurgeExpiredAsync(skip))
            {
                inform($"volume {volume.Name} has expired in the trash and is gone");
            }
        });

    private Task KeepUpAsync() => TidyAsync(skip => _upkeep.RunAsync(skip, _ending.Token));

    private Task MapAsync() =>
        TidyAsync(async skip =>
        {
            foreach (VolumeName volume in await core.Store.Maps.CompleteMapsAsync(skip))
            {
                inform($"volume {volume} has an object map now");
            }
        });

    // The store goes on after a volume that fails. The round has failed all the same.
    private static async Task TidyAsync(Func<Action<string>, Task> tidy)
    {
        List<string> skipped = [];
        await tidy(skipped.Add);
        if (skipped.Count > 0)
        {
            throw new IOException(string.Join("; ", skipped));
        }
    }
}
