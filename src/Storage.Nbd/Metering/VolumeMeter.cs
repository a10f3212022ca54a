using Storage.Block;
using Storage.Client;

namespace Storage.Nbd;

/// <summary>What clients have asked of a volume and its snapshots at this gateway; outlives their
/// connections.</summary>
internal sealed class VolumeMeter(VolumeMeters all, long pool, VolumeName name)
{
    private long _reads,
        _writes,
        _discards,
        _readBytes,
        _writeBytes;

    public long Pool => pool;

    public VolumeName Name => name;

    public UsageCounts Counts => new(_reads, _writes, 0, _discards, _writeBytes, _readBytes);

    /// <summary>The part of <see cref="Counts"/> that the ledger has.</summary>
    public UsageCounts Entered { get; set; }

    public TimeSpan ReadTime { get; private set; }

    public TimeSpan WriteTime { get; private set; }

    public long Errors { get; private set; }

    public int Clients { get; set; }

    /// <summary>The last hour in which it had a client.</summary>
    public long UsedIn { get; set; }

    public void Note(NbdRequest request, NbdError error, TimeSpan took)
    {
        switch (request.Command)
        {
            case var _ when error != NbdError.None:
                Errors += error == NbdError.NotSupported ? 0 : 1; // asking for fast zeroes is no failure
                break;
            case NbdCommand.Read:
                _reads++;
                _readBytes += request.Length;
                ReadTime += took;
                all.Reading.Add(took);
                break;
            case NbdCommand.Write:
                _writes++;
                _writeBytes += request.Length;
                WriteTime += took;
                all.Writing.Add(took);
                break;
            case NbdCommand.Trim or NbdCommand.WriteZeroes:
                _discards++;
                break;
            default:
                break;
        }
    }
}
