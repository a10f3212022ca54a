using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Where a PG's log ended when an interval started. A copy from before that interval which knows a later write to be
/// acknowledged proves that the other disks had forgotten it. The log itself cannot show that once it is trimmed.
/// </summary>
/// <param name="Interval">The interval's first epoch.</param>
/// <param name="From">The end of the log with which it started.</param>
/// <param name="IsSure">Every member of the intervals before was heard, or one that had not restarted since.</param>
/// <param name="Settled">The forgotten writes up to this one have been adopted or named; Zero for none.</param>
internal readonly record struct Resumption(Epoch Interval, PgVersion From, bool IsSure, PgVersion Settled)
{
    public const int Length = 29;

    // Sure ones give way first, so it takes so many restarts of all members to push an unsure one out.
    private const int MostKept = 16;

    /// <summary>The PG accounts for the earlier intervals' writes up to this one.</summary>
    public PgVersion Known => From > Settled ? From : Settled;

    public static Resumption Decode(ref WireReader reader) =>
        new(reader.ReadEpoch(), reader.ReadPgVersion(), reader.ReadBoolean(), reader.ReadPgVersion());

    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Interval.Value);
        writer.WriteVersion(From);
        writer.WriteBoolean(IsSure);
        writer.WriteVersion(Settled);
    }

    /// <summary>What two lists say together, oldest first.</summary>
    public static Resumption[] Unite(Resumption[] some, Resumption[] others)
    {
        List<Resumption> all =
        [
            .. some.Concat(others)
                .GroupBy(one => one.Interval)
                .Select(same => same.MaxBy(one => one.Settled))
                .OrderBy(one => one.Interval),
        ];
        for (int i = all.Count - 2; i >= 0; i--)
        {
            if (all[i + 1].Replaces(all[i]))
            {
                all.RemoveAt(i);
            }
        }

        while (all.Count > MostKept)
        {
            all.RemoveAt(Math.Max(0, all.FindIndex(0, all.Count - 1, one => one.IsSure)));
        }

        return [.. all];
    }

    // Nothing was written between the two, so this one exposes every copy that the earlier one does.
    private bool Replaces(Resumption earlier) =>
        From == earlier.From && Settled == earlier.Settled && (earlier.IsSure || !IsSure);
}
