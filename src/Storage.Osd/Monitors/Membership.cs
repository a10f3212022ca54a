using Microsoft.Extensions.Logging;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Whether the cluster counts this process as the OSD. One that it will never let in ends, and says why,
/// instead of asking for ever.</summary>
/// <param name="state">The OSD's.</param>
/// <param name="fail">Ends it.</param>
internal sealed partial class Membership(OsdState state, Action<Exception> fail)
{
    // A monitor that has just been reached may lag behind the one that has this OSD in its map.
    private static readonly TimeSpan s_strangerPatience = TimeSpan.FromSeconds(2);

    // This process skipped maps while it was up, up to this one: only a life that begins afterwards serves.
    private Epoch _livesAfter;

    /// <summary>Since when this process was up when it was up last; none if it never was.</summary>
    public Epoch UpFrom { get; private set; }

    /// <summary>The map still shows the life that ended when maps were skipped.</summary>
    public bool MustLeave => FindLife(state.Map) is { } self && self.UpFrom <= _livesAfter;

    /// <summary>A map comes that does not follow the one that is here.</summary>
    public void OnGap(ClusterMap whole)
    {
        if (state.Map is { } map && FindLife(whole) is { } self && self.UpFrom < whole.Epoch)
        {
            // Intervals began and ended that we took part in without knowing. Only a new life makes that safe: we serve
            // nothing until the map has shown us down and up again, so that others know a beginning of it that they
            // know too.
            state.RarePaths.Reached(RarePath.LifeEndedAtGap);
            Log.LifeEnded(state.Logger, state.Id, map.Epoch, whole.Epoch);
            _livesAfter = whole.Epoch;
        }
    }

    /// <summary>Finds out whether the newest map shows this process up.</summary>
    /// <returns>False if the OSD has ended.</returns>
    public bool FollowMap()
    {
        OsdInfo? life = FindLife(state.Map);
        state.IsInMap = life is not null && life.UpFrom > _livesAfter;
        if (!state.IsInMap)
        {
            return !EndIfDoubled();
        }

        UpFrom = life!.UpFrom;
        return true;
    }

    /// <summary>Ends an OSD that its monitor does not know, or knows with another disk.</summary>
    /// <param name="connected">How long the monitor has been there to send newer maps.</param>
    public void EndIfStranger(TimeSpan connected)
    {
        if (state.IsStopping || connected < s_strangerPatience || state.Map is not { } map)
        {
            return;
        }

        if (map.FindOsd(state.Id) is not { } self)
        {
            fail(
                new OsdExcludedException(
                    $"{state.Id} is not in the cluster map (epoch {map.Epoch}): it was purged, or never created. To "
                        + "use its disk again, make a new OSD on it (osd mkfs)"
                )
            );
        }
        else if (self.Uuid != state.Identity!.Uuid)
        {
            fail(
                new OsdExcludedException(
                    $"the cluster map (epoch {map.Epoch}) has {state.Id} on disk {self.Uuid}, and this is disk "
                        + $"{state.Identity.Uuid}: it was replaced. To use it again, make a new OSD on it (osd mkfs)"
                )
            );
        }
    }

    /// <summary>A monitor has found that the OSD which the map shows up still answers.</summary>
    /// <param name="first">Its address.</param>
    public void EndAsClone(string first)
    {
        if (!state.IsInMap)
        {
            fail(
                new OsdExcludedException(
                    $"{state.Id} runs already, at {first}, and this is a copy of its disk: remove the copy"
                )
            );
        }
    }

    // Both processes on copies of one disk would take the other's writes for lost. A boot message of a process before
    // this one is never taken after this one was up: whoever came up later lives.
    private bool EndIfDoubled()
    {
        if (
            UpFrom == Epoch.None
            || state.Map!.FindOsd(state.Id) is not { IsUp: true } other
            || other.Instance == state.Options.Instance
            || other.UpFrom <= UpFrom
        )
        {
            return false;
        }

        fail(
            new InvalidOperationException(
                $"{state.Id} runs a second time, at {other.Address}, with a copy of this disk: keep one of them and "
                    + "remove the other's folder"
            )
        );
        return true;
    }

    // This process, if a map shows it up.
    private OsdInfo? FindLife(ClusterMap? map) =>
        map?.FindOsd(state.Id) is { IsUp: true } self && self.Instance == state.Options.Instance ? self : null;

    private static partial class Log
    {
        [LoggerMessage(
            6,
            LogLevel.Warning,
            "{Osd} has map {Have}, the cluster has {Newest} and no longer keeps those between: it serves nothing "
                + "until it was marked down and booted again"
        )]
        public static partial void LifeEnded(ILogger logger, OsdId osd, Epoch have, Epoch newest);
    }
}
