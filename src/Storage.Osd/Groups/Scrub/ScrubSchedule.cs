using Storage.Cluster;

namespace Storage.Osd;

/// <summary>When scrubs are due that nobody asked for.</summary>
/// <param name="host">For the intervals.</param>
/// <param name="state">The group's.</param>
internal sealed class ScrubSchedule(IGroupEnvironment host, GroupState state)
{
    public bool IsDeepDue(long now) =>
        (state.Map.Flags & ClusterFlags.NoDeepScrub) == 0
        && host.IsScrubTime
        && IsSlotPast(state.Info.LastDeepScrub, now, host.Options.DeepScrubInterval);

    public bool IsShallowDue(long now) =>
        (state.Map.Flags & ClusterFlags.NoScrub) == 0
        && host.IsScrubTime
        && IsSlotPast(state.Info.LastScrub, now, host.Options.ScrubInterval);

    // Each PG has a moment of its own in every interval, so that PGs that were made together do not stay together.
    private bool IsSlotPast(long last, long now, TimeSpan interval)
    {
        long length = (long)interval.TotalMilliseconds;
        if (length <= 0 || last > now)
        {
            // A date that a wrong clock has put far into the future must not keep the PG from being scrubbed.
            return length > 0 && last - now > ClusterClock.Tolerance.TotalMilliseconds;
        }

        uint mixed = ((uint)state.Id.Pool * 0x9E3779B1u) ^ (state.Id.Seed * 0x85EBCA77u);
        mixed ^= mixed >> 15;
        mixed *= 0x2C1B3C6Du;
        mixed ^= mixed >> 13;
        long slot = (long)(mixed / (double)uint.MaxValue * length);
        return (now - slot) / length > (last - slot) / length || now - last >= length * 3 / 2;
    }
}
