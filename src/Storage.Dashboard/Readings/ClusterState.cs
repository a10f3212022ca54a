using Storage.Observability;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>What every page knows of the cluster.</summary>
/// <param name="Picture">The last known state; null if this monitor has had no answer since its start.</param>
/// <param name="HasQuorum">Whether this monitor knows of a leader.</param>
/// <param name="Problem">Why the picture is old although there is a leader; null if it is not.</param>
internal sealed record ClusterState(ClusterPicture? Picture, bool HasQuorum, string? Problem)
{
    /// <summary>Whether the picture shows the cluster as it is now.</summary>
    public bool IsCurrent => this is { HasQuorum: true, Problem: null, Picture: not null };

    /// <summary>What is wrong and not muted, the most pressing first.</summary>
    public Alert[] Alerts { get; } =
    [.. Alert.Of(Picture?.Status.Causes ?? [], Picture?.Status.Checks ?? []).Where(alert => !alert.IsMuted)];

    /// <summary>The most pressing causes and who suffers. A leader of release 1.4 tells only of checks.</summary>
    public string Headline =>
        Picture?.Status.Headline is [_, ..] told
            ? told
            : string.Join("; ", Alerts.Take(3).Select(alert => alert.Cause.What));

    /// <summary>The colour of the cluster's health, and a word for it.</summary>
    public (string Tone, string Text) Verdict =>
        !HasQuorum ? ("bad", "No quorum")
        : !IsCurrent ? ("warn", "Unknown")
        : Picture!.Status.Health switch
        {
            HealthStatus.Ok
                when Alert.Of(Picture.Status.Causes, Picture.Status.Checks).Count(alert => alert.IsMuted)
                    is > 0
                        and var muted => ("", $"Healthy, {muted} muted"),
            HealthStatus.Ok => ("good", "Healthy"),
            HealthStatus.Warn when Picture.Status.Causes.Any(cause => !cause.Muted && NoticeText.IsCritical(cause)) => (
                "bad",
                "Critical"
            ),
            HealthStatus.Warn => ("warn", "Warning"),
            _ => ("bad", "Error"),
        };

    /// <summary>The colour of an OSD and a few words for it. One that works is not green while an alert names it.
    /// </summary>
    public (string Tone, string Text) Judge(OsdInfo osd) =>
        Show.JudgeOsd(osd) is var own && own.Tone == "good" && Alerts.Any(alert => alert.IsAbout("", [$"osd.{osd.Id}"]))
            ? ("warn", $"{own.Text}, see alerts")
            : own;

    /// <summary>The picture, for a page that has nothing to show without one.</summary>
    /// <exception cref="TimeoutException">There is none.</exception>
    public ClusterPicture RequirePicture() =>
        Picture ?? throw new TimeoutException("This monitor has not learnt the state of the cluster since its start.");
}
