namespace Storage.Cluster;

/// <summary>The one setting that scales all times of tiering: how fast heat decays, how long a moved object stays, and
/// how long the monitors wait before they remove an empty tier. Tests and benchmarks shorten them all alike.</summary>
public static class TierTime
{
    /// <summary>The setting's name. It is set for <c>global</c> or <c>mon</c>, and OSDs read the same value.</summary>
    public const string Setting = "tier_time_scale";

    /// <summary>The smallest value: an hour becomes 36 ms.</summary>
    public const double LeastScale = 0.00001;

    /// <summary>The largest value.</summary>
    public const double MostScale = 100;

    /// <summary>How long a tier stays after it is empty, so that repeated writes still find its log. Clients rely on
    /// it, so the scale shortens it only to what a busy machine can keep.</summary>
    /// <param name="map">The map that has the setting.</param>
    public static TimeSpan GraceIn(ClusterMap map) => TimeSpan.FromSeconds(Math.Max(60 * ScaleOf(map), 2));

    /// <summary>The factor by which the times of tiering are multiplied.</summary>
    /// <param name="map">The map that has the setting.</param>
    /// <returns>1 if nothing is set, or a value outside of the limits.</returns>
    public static double ScaleOf(ClusterMap map)
    {
        ArgumentNullException.ThrowIfNull(map);
        return KnownSettings.TierTimeScale.In(map);
    }
}
