using System.Collections;
using System.Globalization;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace Storage.Rpc.Admin;

/// <summary>The words of the audit log. All faces describe their requests here, so that one rule keeps secrets out.
/// </summary>
public static partial class AuditText
{
    /// <summary>Stands in place of a secret.</summary>
    public const string Hidden = "(hidden)";

    /// <summary>The action of a refused login.</summary>
    public const string Login = "login";

    /// <summary>The face of the program <c>storage</c>.</summary>
    public const string CommandFace = "command";

    private const int LongestValue = 200;
    private const int MostItems = 20;

    /// <summary>The fields that name what a request of the API is about, the most telling first. None holds a secret.
    /// </summary>
    public static readonly IReadOnlyList<string> SubjectFields =
    [
        "schedule",
        "volume",
        "snapshot",
        "source",
        "group",
        "bucket",
        "user",
        "name",
        "id",
        "namespace",
        "peer",
        "pool",
        "target",
    ];

    private static readonly string[] s_subjects = [.. SubjectFields, "flag", "code", "osds", "key"];

    /// <summary>Whether a field, an option or an argument of this name holds a secret. So does a user's note.</summary>
    public static bool IsSecret(string name) => SecretName().IsMatch(name);

    /// <summary>Makes an entry of a request's fields. Bytes are never shown.</summary>
    public static AuditEntry Describe(string face, string action, IMessage request)
    {
        IList<FieldDescriptor> fields = request.Descriptor.Fields.InFieldNumberOrder();
        FieldDescriptor? subject = s_subjects
            .Select(request.Descriptor.FindFieldByName)
            .FirstOrDefault(field => field is not null && ValueOf(request, field) is not null);
        return new AuditEntry
        {
            Face = face,
            Action = action,
            Subject = subject is null ? "" : ValueOf(request, subject),
            Details = Join(request, fields.Where(field => field != subject)),
        };
    }

    /// <summary>Makes an entry fit for the log: its texts short and on one line, and URLs without what may be a
    /// password or a signature.</summary>
    public static AuditEntry Clean(AuditEntry entry) =>
        new(entry)
        {
            Who = Clean(entry.Who, 200),
            From = Clean(entry.From, 100),
            Face = Clean(entry.Face, 20),
            Action = Clean(entry.Action, 100),
            Subject = Clean(entry.Subject, 300),
            Details = Clean(entry.Details, 600),
            Result = Clean(entry.Result, 20),
            Reason = Clean(entry.Reason, 300),
            Login = Clean(entry.Login, 64),
            Command = Clean(entry.Command, 300),
        };

    /// <summary>The same entry with only the fields of release 1.5. The login stands in its details.</summary>
    public static AuditEntry WithoutCommand(AuditEntry entry) =>
        new(entry)
        {
            Details = entry.Login.Length > 0 ? $"{entry.Details} (login {entry.Login})".TrimStart() : entry.Details,
            Login = "",
            Command = "",
            CommandId = 0,
        };

    /// <summary>An entry's action with its arguments.</summary>
    public static string DeedOf(AuditEntry entry) =>
        string.Join(' ', new[] { entry.Action, entry.Subject, entry.Details }.Where(part => part.Length > 0));

    /// <summary>An entry's result with its reason.</summary>
    public static string OutcomeOf(AuditEntry entry) =>
        entry.Result
        + (entry.Count > 1 ? $" {entry.Count} times" : "")
        + (entry.Reason.Length > 0 ? ": " + entry.Reason : "");

    /// <summary>An IP address without its port; empty for any other end of a connection.</summary>
    public static string AddressOf(System.Net.EndPoint? remote) =>
        AddressOf((remote as System.Net.IPEndPoint)?.Address);

    /// <summary>An IP address, as IPv4 if it is one; empty for none.</summary>
    public static string AddressOf(System.Net.IPAddress? address) =>
        (address is { IsIPv4MappedToIPv6: true } ? address.MapToIPv4() : address)?.ToString() ?? "";

    private static string Clean(string text, int longest)
    {
        string safe = UrlSecrets().Replace(text[..Math.Min(text.Length, 8 * longest)], "$1$2");
        string line = string.Concat(
            safe.EnumerateRunes().Take(longest).Select(rune => System.Text.Rune.IsControl(rune) ? " " : rune.ToString())
        );
        return line.Length < safe.Length ? line + "…" : line;
    }

    private static string Join(IMessage message, IEnumerable<FieldDescriptor> fields) =>
        string.Join(
            ' ',
            from field in fields
            let value = ValueOf(message, field)
            where value is not null
            select $"{field.Name}={value}"
        );

    // Null for a field that is not set. A webhook's path is its password, and a fingerprint lets one try passwords.
    private static string? ValueOf(IMessage message, FieldDescriptor field)
    {
        object value = field.Accessor.GetValue(message);
        bool isSet = field.HasPresence
            ? field.Accessor.HasValue(message)
            : value
                is not (
                    null
                    or ""
                    or false
                    or 0
                    or 0U
                    or 0L
                    or 0UL
                    or 0.0
                    or ByteString { IsEmpty: true }
                    or ICollection { Count: 0 }
                )
                && !(value is Enum && Convert.ToInt32(value, CultureInfo.InvariantCulture) == 0);
        return !isSet ? null
            : IsSecret(field.Name) || (message, field.Name) is (Receiver, "url") or (AuthPasswordRequest, "fingerprint")
                ? Hidden
            : field.Name is "metadata" or "set" && value is IDictionary notes ? Show(notes.Keys)
            : Show(value);
    }

    private static string Show(object? value) =>
        value switch
        {
            ByteString => Hidden,
            string text => text.Length > LongestValue ? $"({text.Length} characters)" : text,
            bool flag => flag ? "true" : "false",
            IMessage inner => $"{{{Join(inner, inner.Descriptor.Fields.InFieldNumberOrder())}}}",
            IDictionary map => Show(map.Keys.Cast<object>().Select(key => $"{Show(key)}:{Show(map[key])}")),
            IEnumerable items => string.Join(
                ',',
                items.Cast<object>().Take(MostItems + 1).Select((item, at) => at < MostItems ? Show(item) : "…")
            ),
            _ => Convert.ToString(value, CultureInfo.InvariantCulture) ?? "",
        };

    [GeneratedRegex(
        "^-*((.*[-_])?(secret|secret.key|password|passphrase|token|tls.key|pem)|webhook|heartbeat)$",
        RegexOptions.IgnoreCase
    )]
    private static partial Regex SecretName();

    [GeneratedRegex(@"(://)(?:\S*@)?([^?\s]*)(?:\?\S*)?")]
    private static partial Regex UrlSecrets();
}

/// <summary>The results of audited requests.</summary>
public static class AuditResults
{
    /// <summary>The change was made.</summary>
    public const string Ok = "ok";

    /// <summary>All was as the request wanted it.</summary>
    public const string Unchanged = "unchanged";

    /// <summary>The caller lacks the right, or has not proved who it is.</summary>
    public const string Refused = "refused";

    /// <summary>It was not done for another reason, or not to its end.</summary>
    public const string Failed = "failed";

    /// <summary>The monitors have seen calls of a command, but not its end. No stored entry has this result.</summary>
    public const string Unfinished = "unfinished";

    /// <summary>All that an entry may be stored with.</summary>
    public static IReadOnlyList<string> All { get; } = [Ok, Unchanged, Refused, Failed];
}
