using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Services;

/// <summary>Asks the monitors how the pools are, for the health of volumes and buckets. Callers share one answer for a
/// second, and go on without one if the monitors are silent.</summary>
internal sealed class DataHealthReader(MonitorCalls monitors, TimeProvider time)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_kept = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_silenceKept = TimeSpan.FromSeconds(10);

    private Task<DataHealth>? _last;
    private (long At, TimeSpan For) _keeps;

    /// <summary>Adds a volume's health to its description.</summary>
    public static void Describe(DataHealth? health, Contracts.Volume volume, VolumeInfo info)
    {
        if (health is not null)
        {
            volume.Health = health
                .OfVolume((info.Name with { Snapshot = null }).ToString(), info.PoolId, info.Parent?.PoolId)
                .Word();
        }
    }

    public Task<DataHealth> ReadAsync() =>
        _last is { IsCompleted: false } || (_last is not null && time.GetElapsedTime(_keeps.At) < _keeps.For)
            ? _last
            : _last = AskAsync();

    // A tenant's command may not learn the names of others' volumes, so the second question may be refused.
    private async Task<DataHealth> AskAsync()
    {
        DataHealthReply? reply = await AskAsync(new DataHealthRequest());
        if (reply?.Pools.Any(pool => pool.Damaged) == true)
        {
            reply = await AskAsync(new DataHealthRequest { NameDamage = true }) ?? reply;
        }

        _keeps = (time.GetTimestamp(), reply is null ? s_silenceKept : s_kept);
        return new DataHealth(reply);
    }

    private async Task<DataHealthReply?> AskAsync(DataHealthRequest request) =>
        await monitors.TryCallAsync("DataHealth", request.ToByteArray(), s_patience) is { } reply
            ? DataHealthReply.Parser.ParseFrom(reply)
            : null;
}
