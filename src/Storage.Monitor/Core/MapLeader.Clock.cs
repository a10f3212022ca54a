using Storage.Cluster;

namespace Storage.Monitor.Core;

// The time that counts: how long OSDs are down, and how long fences and mutes hold. It passes as the leader's loop
// measures it, on from where its predecessor's last entry put it. Wall clocks are set, and may be a month ahead: then
// every fence would end at once, and whoever comes back from the dead could write.
public sealed partial class MapLeader
{
    // Without changes of the map nobody else would learn how much time has passed; a new leader may lose so much of it.
    private static readonly TimeSpan s_clockInterval = TimeSpan.FromMinutes(1);
    private TimeSpan _clock;
    private long _wallMilliseconds;

    /// <summary>The clock that monitors keep in common, now.</summary>
    public long ClockMilliseconds => Math.Max((long)_clock.TotalMilliseconds, _state.ClockMilliseconds);

    /// <summary>What the wall clock will say, or said, when the common one says something.</summary>
    /// <param name="clockMilliseconds">By the common clock; 0, never, stays 0.</param>
    /// <returns>Milliseconds since 1970 UTC.</returns>
    public long ToWallClock(long clockMilliseconds) =>
        clockMilliseconds == 0 || _wallMilliseconds == 0
            ? clockMilliseconds
            : clockMilliseconds - ClockMilliseconds + _wallMilliseconds;

    private void RunClock(TimeSpan passed, long wallMilliseconds)
    {
        var agreed = TimeSpan.FromMilliseconds(_state.ClockMilliseconds);
        _clock = _clock + passed > agreed ? _clock + passed : agreed;
        _wallMilliseconds = wallMilliseconds;
    }

    private bool IsClockDue(ClusterMap map) =>
        _clock - TimeSpan.FromMilliseconds(_state.ClockMilliseconds) >= s_clockInterval
        && (
            map.Blocklist.Values.Any(fence => fence.Ends != 0)
            || map.Osds.Any(osd => !osd.IsUp && osd.IsIn)
            || map.TrashedPools.Any()
            || Status.HealthMutes.CodesOf(map).Any()
            || Mutes.OfCauses.All.Any(mute => mute.End != 0)
        );

    private void EndFences(ClusterMap map)
    {
        foreach ((ulong client, Fence fence) in map.Blocklist)
        {
            if (IsOver(fence))
            {
                Request(
                    new MapChange(
                        (draft, _) =>
                        {
                            if (draft.FindFence(client) is not { } present || !IsOver(present))
                            {
                                return Verdict.NoChange; // ended, or prolonged
                            }

                            draft.SetFence(client, null);
                            return Verdict.Drafted;
                        }
                    ),
                    ("unblock", client)
                );
            }
        }
    }

    private bool IsOver(Fence fence) => fence.Ends != 0 && fence.Ends <= ClockMilliseconds;
}
