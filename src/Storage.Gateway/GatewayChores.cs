using Storage.Block;
using Storage.Invariants;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What a gateway does beside serving clients: it takes up the volumes of its last run, writes usage to the
/// ledgers, and tidies up for the whole cluster. Used on the core's loop; the chores end with that loop.</summary>
/// <param name="core">The gateway.</param>
/// <param name="inform">Takes a line for the log about something that was done.</param>
public sealed class GatewayChores(GatewayCore core, Action<string> inform)
{
    private static readonly TimeSpan s_betweenLedgers = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_betweenTidying = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_lastLedger = TimeSpan.FromSeconds(1);

    private bool _ledgerFails;

    private TimeProvider Time => core.Store.Time;

    /// <summary>Starts the chores. Clients are served meanwhile.</summary>
    public void Start()
    {
        ResumeAsync().Watch();
        MeterAsync().Watch();
        if (core.Options.ClientIdentity is null)
        {
            TidyAsync().Watch();
        }
    }

    /// <summary>Starts only the writing of usage, for a process that serves volumes to its own machine.</summary>
    public void StartMetering() => MeterAsync().Watch();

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

        await WriteUsageAsync(s_lastLedger);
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

    private async Task MeterAsync()
    {
        while (true)
        {
            await Task.Delay(s_betweenLedgers, Time);
            await WriteUsageAsync(s_betweenLedgers);
        }
    }

    private async Task WriteUsageAsync(TimeSpan patience)
    {
        try
        {
            await core.Meters.WriteUsageAsync().WaitAsync(patience, Time);
            _ledgerFails = false;
        }
#pragma warning disable CA1031 // logged: guests are served, and the next turn tries again
        catch (Exception e) when (e is not (InvariantException or ObjectDisposedException))
#pragma warning restore CA1031
        {
            if (!_ledgerFails)
            {
                _ledgerFails = true;
                core.Options.Warn($"usage was not written: {e.Message}");
            }
        }
    }

    // Every gateway does this. A volume that another one is just removing is left to that one.
    private async Task TidyAsync()
    {
        while (true)
        {
            await Task.Delay(s_betweenTidying, Time);
            try
            {
                foreach (TrashedVolume volume in await core.Store.Trash.PurgeExpiredAsync(Warn))
                {
                    inform($"volume {volume.Name} has expired in the trash and is gone");
                }

                foreach (VolumeName volume in await core.Store.Maps.CompleteMapsAsync(Warn))
                {
                    inform($"volume {volume} has an object map now");
                }
            }
            catch (Exception e) when (e is ObjectDisposedException or OperationCanceledException)
            {
                return; // the gateway ends
            }
#pragma warning disable CA1031 // logged: it is tried again in an hour
            catch (Exception e)
#pragma warning restore CA1031
            {
                Warn(e.Message);
            }
        }

        void Warn(string reason) => core.Options.Warn($"volumes were not tidied up: {reason}");
    }
}
