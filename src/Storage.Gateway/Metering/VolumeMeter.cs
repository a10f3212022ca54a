using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Gateway;

/// <summary>What clients have asked of a volume and its snapshots at this gateway; outlives their
/// connections.</summary>
internal sealed class VolumeMeter(long pool, VolumeName name, string tenure)
{
    private long _reads,
        _writes,
        _discards,
        _readBytes,
        _writeBytes;
    private int _clients;

    public long Pool => pool;

    public VolumeName Name => name;

    /// <inheritdoc cref="UsageKey.Tenure"/>
    public string Tenure => tenure;

    public UsageCounts Counts => new(_reads, _writes, 0, _discards, _writeBytes, _readBytes);

    /// <summary>The part of <see cref="Counts"/> that the ledger has.</summary>
    public UsageCounts Billed { get; set; }

    public TimeSpan ReadTime { get; private set; }

    public TimeSpan WriteTime { get; private set; }

    public long Errors { get; private set; }

    public int Clients => Volatile.Read(ref _clients);

    public void AddClients(int change) => Interlocked.Add(ref _clients, change);

    /// <summary>The last hour in which it was new or had counted something; null before the next writing of usage.
    /// </summary>
    public long? LastUsedHour { get; set; }

    /// <inheritdoc cref="VolumeSession.Count"/>
    public void Count(VolumeOperation operation, long bytes, ResultCode result, TimeSpan took)
    {
        switch (operation)
        {
            case var _ when result != ResultCode.Ok:
                Errors += result == ResultCode.NotSupported ? 0 : 1; // asking for fast zeroes is no failure
                break;
            case VolumeOperation.Read:
                _reads++;
                _readBytes += bytes;
                ReadTime += took;
                break;
            case VolumeOperation.Write:
                _writes++;
                _writeBytes += bytes;
                WriteTime += took;
                break;
            case VolumeOperation.Discard:
                _discards++;
                break;
            default:
                break;
        }
    }
}
