using Storage.Coding;
using Storage.Monitor.Notifications;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>A notice in words, as one receiver gets it.</summary>
/// <param name="Notice">The notice.</param>
/// <param name="Cluster">The cluster's UUID.</param>
/// <param name="Label">What the receiver calls the cluster; empty for the beginning of its UUID.</param>
public sealed record NoticeText(Notice Notice, Guid Cluster, string Label)
{
    private const int BriefCharacters = 300;
    private const int BriefDaemons = 20;

    /// <summary>What messages call the cluster.</summary>
    public string ClusterName => Label.Length > 0 ? Label : $"Storage {Cluster.ToString()[..8]}";

    /// <summary>The same in all messages about one cause, from its beginning to its end.</summary>
    public string Thread => $"{Cluster:N}.{Notice.BeganUnixMs}.{Checksum(Notice.Cause.Id)}";

    /// <summary>The same only if a message is sent twice.</summary>
    public string Id =>
        Notice switch
        {
            { Kind: NoticeKind.Began } => Thread,
            { Kind: NoticeKind.Test } => $"{Thread}.{Event}{Checksum(Notice.Cause.What)}", // which names the monitor
            { Sequence: 0, Kind: not NoticeKind.Ended } => $"{Thread}.{Event}{Notice.TimeUnixMs}",
            _ => $"{Thread}.{Event}{Notice.Sequence}",
        };

    /// <summary><c>began</c>, <c>worse</c>, <c>better</c>, <c>reminder</c>, <c>ended</c>, <c>replaced</c> or
    /// <c>test</c>.</summary>
    public string Event => Notice.Kind.ToString().ToLowerInvariant();

    /// <summary>Whether the cause is over, or goes on under another name.</summary>
    public bool IsOver => Notice.Kind is NoticeKind.Ended or NoticeKind.Replaced;

    /// <summary>One line.</summary>
    public string Title =>
        $"[{ClusterName}] "
        + Notice.Kind switch
        {
            NoticeKind.Began => $"{Urgency}: {Notice.Cause.Sentence}",
            NoticeKind.Worse => $"WORSE: {Notice.Cause.Sentence}",
            NoticeKind.Better => $"BETTER: {Notice.Cause.Sentence}",
            NoticeKind.Reminder => $"STILL {Urgency}: {Notice.Cause.Sentence}",
            NoticeKind.Test => $"TEST: {Notice.Cause.What}",
            _ => $"{(Notice.GivenUp ? "GIVEN UP" : "RESOLVED")}: {Notice.Cause.What}",
        };

    /// <summary>What follows the title.</summary>
    public string Body =>
        Notice.Kind == NoticeKind.Test ? "Nothing is wrong."
        : !IsOver ? $"What to do: {Notice.Cause.NextStep}.{Duration}{Details}"
        : (
            Notice.GivenUp
                ? "Its OSDs are still down, but an operator has marked them out."
                : $"This has ended after {Length}."
        ) + (Notice.Headline.Length == 0 ? "\nThe cluster is healthy." : $"\nHealth now says: {Notice.Headline}.");

    private string Urgency => IsCritical(Notice.Cause) ? "CRITICAL" : "WARNING";

    private string Duration => Notice.Kind == NoticeKind.Reminder ? $"\nThis has lasted {Length}." : "";

    // Only a leader knows of health. What a monitor tells without one has no number.
    private string Details => Notice.Sequence > 0 ? "\n'storage health --detail' has all details." : "";

    private string Length =>
        Durations.Rough(TimeSpan.FromMilliseconds(Math.Max(0, Notice.TimeUnixMs - Notice.BeganUnixMs)));

    /// <inheritdoc cref="ReceiverRules.IsCritical"/>
    public static bool IsCritical(HealthCause cause) => ReceiverRules.IsCritical(cause);

    /// <summary>The same for a receiver that refuses long messages. The remedy stays whole, and so does the end of the
    /// description, where a quoted error has its own. Returns an equal text if nothing is long.</summary>
    public NoticeText InBrief()
    {
        var brief = new HealthCause(Notice.Cause)
        {
            What = Shorten(Notice.Cause.What),
            Effect = Shorten(Notice.Cause.Effect),
        };
        brief.Daemons.Clear();
        brief.Daemons.Add(Notice.Cause.Daemons.Take(BriefDaemons));
        return this with { Notice = new Notice(Notice) { Cause = brief } };

        static string Shorten(string text) =>
            text.EnumerateRunes().ToArray() is { Length: > BriefCharacters } all
                ? $"{string.Concat(all[..(BriefCharacters / 2)])} … {string.Concat(all[^(BriefCharacters / 2)..])}"
                : text;
    }

    private static string Checksum(string text) => $"{Crc32C.Compute(System.Text.Encoding.UTF8.GetBytes(text)):x8}";
}
