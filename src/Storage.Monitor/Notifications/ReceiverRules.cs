using System.Net.Mail;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Monitor.Notifications;

/// <summary>What a receiver may be, and what others may see of it.</summary>
public static class ReceiverRules
{
    /// <summary>The kind of a receiver of mail.</summary>
    public const string Mail = "mail";

    /// <summary>The kind of a URL that is called while the cluster lives.</summary>
    public const string Heartbeat = "heartbeat";

    /// <summary>The form of webhook that wants its alerts repeated.</summary>
    public const string Alertmanager = "alertmanager";

    private const int LongestText = 2000;

    /// <summary>The kinds of webhooks.</summary>
    public static IReadOnlyList<string> Forms { get; } = ["json", "slack", "teams", "ntfy", Alertmanager];

    /// <summary>The form that a webhook's host is known to want.</summary>
    public static string FormOf(string url) =>
        (Uri.TryCreate(url, UriKind.Absolute, out Uri? parsed) ? parsed.Host : "").Split('.') switch
        {
            ["hooks", "slack", "com"] => "slack",
            ["ntfy", ..] => "ntfy",
            [.., "logic", "azure", "com"] or [.., "powerplatform", "com"] or [.., "webhook", "office", "com"] =>
                "teams",
            _ => "json",
        };

    /// <summary>A receiver without its secrets. A webhook's path is one.</summary>
    public static Receiver Redact(Receiver receiver) =>
        new(receiver)
        {
            Secret = "",
            Url = Uri.TryCreate(receiver.Url, UriKind.Absolute, out Uri? url)
                ? $"{url.Scheme}://{url.Authority}/…"
                : "",
        };

    /// <summary>Where a receiver's messages go, without secrets.</summary>
    public static string TargetOf(Receiver receiver) =>
        receiver.Kind == Mail
            ? $"{string.Join(", ", receiver.MailAddresses)} through {receiver.SmtpAddress}"
            : Redact(receiver).Url;

    /// <summary>Whether a cause is an error, or harms clients.</summary>
    public static bool IsCritical(HealthCause cause) =>
        cause.Severity == HealthStatus.Err || DataStates.Parse(cause.Harm) >= DataState.Damaged;

    /// <summary>Whether a notice is for a receiver. Who wants only what is critical also hears when that is over.
    /// Alertmanager hears of every end, since it keeps the alert of a cause that has eased to a warning.</summary>
    public static bool Wants(Receiver receiver, Notice notice) =>
        (receiver.Kind == Alertmanager && notice.Kind is NoticeKind.Ended or NoticeKind.Replaced)
        || (
            notice.Kind != NoticeKind.Replaced
            && (!receiver.OnlyCritical || IsCritical(notice.Cause) || (notice.Earlier is { } was && IsCritical(was)))
        );

    /// <summary>Reads HOST:PORT; null if it is none.</summary>
    public static Uri? ParseServer(string address) =>
        Uri.TryCreate($"smtp://{address}", UriKind.Absolute, out Uri? server)
        && server is { Port: > 0, PathAndQuery: "/", UserInfo: "", Fragment: "" }
            ? server
            : null;

    /// <summary>What is wrong with a receiver; null if nothing is. The answer quotes no secret.</summary>
    internal static string? Judge(Receiver receiver)
    {
        string[] texts =
        [
            receiver.Url,
            receiver.FromAddress,
            receiver.SmtpAddress,
            receiver.SmtpUser,
            receiver.Secret,
            receiver.Label,
            receiver.Tls,
            .. receiver.MailAddresses,
        ];
        return receiver.Name.Length is 0 or > 64
            || !receiver.Name.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_')
                ? "a receiver's name has 1 to 64 letters, digits and '.-_'"
            : texts.Any(text => text.Length > LongestText || text.Any(char.IsControl)) || receiver.Label.Length > 64
                ? $"a receiver's values are lines of at most {LongestText} characters, and its label has at most 64"
            : (receiver.Kind == Heartbeat ? receiver.EverySeconds is < 5 or > 86_400 : receiver.EverySeconds != 0)
                ? "a heartbeat, and no other receiver, has an interval of 5 seconds to a day"
            : receiver is { Kind: Heartbeat, OnlyCritical: true } ? "a heartbeat has no severity"
            : receiver.Authority.Length > 0 && JudgeTrust(receiver) is { } wrong ? wrong
            : receiver.Kind == Mail ? JudgeMail(receiver)
            : receiver.Kind == Heartbeat || Forms.Contains(receiver.Kind) ? JudgeUrl(receiver)
            : $"a webhook's format is one of {string.Join(", ", Forms)}";
    }

    private static string? JudgeTrust(Receiver receiver)
    {
        if (receiver.Tls == "none" || receiver.Url.StartsWith("http:", StringComparison.OrdinalIgnoreCase))
        {
            return "--ca-file needs TLS: a URL with https://, or --tls starttls or implicit for mail";
        }

        try
        {
            // What stands around the certificates would be stored too.
            _ = OutsideTrust.Check(receiver.Authority, "--ca-file");
            return receiver.Authority.Length > 2 * OutsideTrust.LongestPem ? "--ca-file has too much text" : null;
        }
        catch (FormatException e)
        {
            return e.Message;
        }
    }

    private static string? JudgeUrl(Receiver receiver) =>
        !Uri.TryCreate(receiver.Url, UriKind.Absolute, out Uri? url) || url.Scheme is not ("http" or "https")
            ? "the URL has to begin with https:// or http://"
        : receiver is not { MailAddresses.Count: 0, FromAddress: "", SmtpAddress: "", SmtpUser: "", Tls: "" }
            ? "only a receiver of mail has addresses, a mail server and a choice of TLS"
        : !receiver.Secret.All(char.IsAscii) ? "a token consists of ASCII characters"
        : null;

    private static string? JudgeMail(Receiver receiver) =>
        receiver.Url.Length > 0 ? "a receiver of mail has no URL"
        : receiver.MailAddresses.Count is 0 or > 20 ? "mail goes to 1 to 20 addresses"
        : receiver.MailAddresses.Append(receiver.FromAddress).FirstOrDefault(IsNoAddress) is { } wrong
            ? $"'{wrong}' is no mail address such as ops@example.org"
        : ParseServer(receiver.SmtpAddress) is not { } server ? "the mail server is given as HOST:PORT"
        : receiver.Tls is not ("starttls" or "implicit" or "none") ? "TLS for mail is starttls, implicit or none"
        : (receiver.SmtpUser.Length == 0) != (receiver.Secret.Length == 0)
            ? "the mail server's user and password go together"
        : receiver is { Tls: "none", Secret.Length: > 0 } && !server.IsLoopback
            ? "a password is sent to another host only under TLS"
        : null;

    private static bool IsNoAddress(string text) =>
        !MailAddress.TryCreate(text, out MailAddress? parsed) || parsed.Address != text;
}
