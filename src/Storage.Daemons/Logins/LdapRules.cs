using System.Globalization;
using System.Text;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Logins;

/// <summary>Says how people and their groups are found in a directory, and which accounts are disabled.</summary>
internal static class LdapRules
{
    private const string UsualUsers = "(|(uid={user})(sAMAccountName={user})(userPrincipalName={user}))";
    private const string UsualGroups = "(|(member={dn})(uniqueMember={dn})(memberUid={user}))";
    private const long AccountDisabled = 2; // ADS_UF_ACCOUNTDISABLE

    /// <summary>The attributes that <see cref="IsDisabled"/> reads.</summary>
    public static IReadOnlyList<string> StateAttributes { get; } =
    ["userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime"];

    /// <summary>The filter for a name as it was typed. Users of Windows type DOMAIN\name.</summary>
    public static string UserFilter(LdapSettings settings, string typed) =>
        Fill(settings.UserFilter.Length > 0 ? settings.UserFilter : UsualUsers, typed.Split('\\', 2)[^1], "");

    /// <summary>The filter for a lasting id under any name. The user filter's other conditions still apply.</summary>
    public static string SubjectFilter(LdapSettings settings, string subject)
    {
        byte[] id = Convert.FromHexString(subject);
        string attribute = id.Length switch
        {
            16 => "objectGUID",
            35 => "nsUniqueId",
            _ => "entryUUID",
        };
        string users = settings.UserFilter.Replace("{user}", "*", StringComparison.Ordinal);
        return $"(&({attribute}={string.Concat(id.Select(b => $"\\{b:x2}"))}){users})";
    }

    public static string GroupFilter(LdapSettings settings, string user, string dn) =>
        Fill(settings.GroupFilter.Length > 0 ? settings.GroupFilter : UsualGroups, user, dn);

    /// <summary>Whether an administrator of Active Directory, 389 Directory Server or OpenLDAP has closed an account.
    /// A lock after wrong passwords does not count, because anybody can cause one.</summary>
    public static bool IsDisabled(Func<string, string?> attribute, DateTimeOffset now) =>
        (NumberOf(attribute("userAccountControl")) & AccountDisabled) != 0
        || (NumberOf(attribute("accountExpires")) is > 0 and var ends && ends <= now.ToFileTime())
        || string.Equals(attribute("nsAccountLock"), "true", StringComparison.OrdinalIgnoreCase)
        || attribute("pwdAccountLockedTime") == "000001010000Z";

    private static long NumberOf(string? text) =>
        long.TryParse(text, CultureInfo.InvariantCulture, out long number) ? number : 0;

    private static string Fill(string filter, string user, string dn) =>
        filter
            .Replace("{user}", Escape(user), StringComparison.Ordinal)
            .Replace("{dn}", Escape(dn), StringComparison.Ordinal);

    // RFC 4515 §3 lets any byte be escaped. Braces are too, so a value is never taken for a blank.
    private static string Escape(string value) =>
        string.Concat(
            Encoding.UTF8.GetBytes(value).Select(b => char.IsAsciiLetterOrDigit((char)b) ? $"{(char)b}" : $"\\{b:x2}")
        );
}
