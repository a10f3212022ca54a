using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Limits the repairs that reads set off in a PG. If the same copy is found damaged again and again, repairs
/// do not hold on its disk. Clients' reads then go past that disk's damage for a while, and leave it to scrubs.
/// Recovery, which has to read the primary's copy, tries only once in a tick.</summary>
/// <param name="host">For time.</param>
internal sealed class RepairLimit(IGroupEnvironment host)
{
    /// <summary>Repairs of one copy within <see cref="Period"/>.</summary>
    public const int MostRepairs = 2;

    /// <summary>How long repairs are counted, and how long an OSD gets none after one too many.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromMinutes(10);

    private const int MostCounted = 1024;

    private readonly Dictionary<(OsdId Osd, ObjectId Id), int> _repairs = [];
    private readonly Dictionary<OsdId, TimeSpan> _pausedUntil = [];
    private TimeSpan _countedSince;

    /// <summary>Counts the repair of an OSD's copy or shard, unless it is to be left out.</summary>
    public bool TryBegin(OsdId osd, ObjectId id)
    {
        if (_pausedUntil.TryGetValue(osd, out TimeSpan until) && host.Now < until)
        {
            return false;
        }

        if (host.Now - _countedSince >= Period || _repairs.Count >= MostCounted)
        {
            _repairs.Clear();
            _countedSince = host.Now;
        }

        int before = _repairs.GetValueOrDefault((osd, id));
        if (before == MostRepairs)
        {
            host.Reached(RarePath.RepairsPaused);
            _pausedUntil[osd] = host.Now + Period;
            return false;
        }

        _repairs[(osd, id)] = before + 1;
        return true;
    }
}
