using System.DirectoryServices.Protocols;
using System.Formats.Asn1;
using System.Net;
using System.Net.Sockets;
using System.Security.Authentication;
using Storage.Monitor.Logins;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Logins;

/// <summary>Logs people in at a directory: it searches for the person's entry, and then binds as that entry. The
/// password is not kept; later confirmations only search.</summary>
internal sealed class LdapClient(LoginProvider provider, TimeProvider time) : ProviderClient(provider, time)
{
    private const int InvalidCredentials = 49;
    private const int LongestPassword = 1024;
    private const int MostEntries = 2000;
    private const string NoAttributes = "1.1";

    private static readonly string[] s_ids = ["objectGUID", "nsUniqueId", "entryUUID"];
    private static readonly string[] s_names = ["sAMAccountName", "uid"];
    private static readonly string[] s_passwordTimes = ["pwdLastSet", "pwdChangedTime", "krbLastPwdChange"];
    private static readonly string[] s_attributes =
    [
        .. s_ids,
        .. s_names,
        .. s_passwordTimes,
        "memberOf",
        .. LdapRules.StateAttributes,
    ];

    private LdapSettings Settings => Provider.Ldap;

    public async Task<ProviderUser> LogInAsync(
        string name,
        string password,
        PasswordGuess guess,
        CancellationToken cancellation
    )
    {
        guess.Require();

        // A bind without a password succeeds as an anonymous one (RFC 4513 §5.1.2), and libldap stops at a NUL.
        if (
            password.Length is 0 or > LongestPassword
            || password.Contains('\0')
            || name.Length is 0 or > LoginRules.LongestName
        )
        {
            throw LoginFailedException.WrongPassword(null);
        }

        SearchResultEntry proven = await RunAsync(
            LoginSlots,
            connection =>
            {
                SearchResultEntry? entry = Find(connection, name);

                // A directory takes many spellings of a name, so tries are counted for the entry.
                guess.At($"ldap {Provider.Name} {entry?.DistinguishedName ?? name}").Require();
                if (entry is null)
                {
                    throw LoginFailedException.WrongPassword(null);
                }

                return TryBind(connection, entry.DistinguishedName, password)
                    ? entry
                    : throw LoginFailedException.WrongPassword($"{NameOf(entry, name)}@{Provider.Name}");
            },
            cancellation
        );

        // The first connection is now bound as the person, who may see other groups than confirmations do.
        return await RunAsync(LoginSlots, connection => Describe(connection, proven, name), cancellation);
    }

    /// <summary>Looks a person up by its lasting id. One who is disabled or not found has no groups.</summary>
    public Task<(bool IsDisabled, IReadOnlyList<string> Groups)> LookUpAsync(
        LoginPerson person,
        CancellationToken cancellation
    )
    {
        return RunAsync(UpkeepSlots, LookUp, cancellation);

        (bool IsDisabled, IReadOnlyList<string> Groups) LookUp(LdapConnection connection)
        {
            string filter = LdapRules.SubjectFilter(Settings, person.Subject);
            if (Search(connection, Settings.UserBase, filter, s_attributes) is not [var entry])
            {
                return (false, []);
            }

            bool isDisabled = IsDisabled(entry);
            return (isDisabled, isDisabled ? [] : Describe(connection, entry, person.Name).Groups);
        }
    }

    // An entry that is not found may only have been renamed, so DirectoryReview decides about its rights.
    public override Task<IReadOnlyList<string>?> ConfirmAsync(ProviderUser user, CancellationToken cancellation) =>
        RunAsync<IReadOnlyList<string>?>(
            UpkeepSlots,
            connection =>
                Find(connection, user.Handle!) is { } entry
                && SubjectOf(entry) == user.Subject
                && PasswordTimeOf(entry) == user.PasswordTime
                    ? Describe(connection, entry, user.Handle!).Groups
                    : null,
            cancellation
        );

    public override Task<string> TestAsync(string user, CancellationToken cancellation) =>
        RunAsync(
            UpkeepSlots,
            connection =>
            {
                foreach (string place in new[] { Settings.UserBase, Settings.GroupBase }.Where(dn => dn.Length > 0))
                {
                    connection.SendRequest(new SearchRequest(place, "(objectClass=*)", SearchScope.Base, NoAttributes));
                }

                return user.Length == 0 ? $"it lets the monitor search {Settings.UserBase}"
                    : user.Length <= LoginRules.LongestName && Find(connection, user) is { } entry
                        ? $"{entry.DistinguishedName} is in these groups:\n"
                            + string.Join('\n', Describe(connection, entry, user).Groups.DefaultIfEmpty("(none)"))
                    : throw new LoginFailedException(LoginFailure.Refused, "not exactly one active user has that name");
            },
            cancellation
        );

    protected override bool IsProviderFault(Exception failure) =>
        failure is DirectoryException or SocketException or AuthenticationException or AsnContentException;

    private static bool TryBind(LdapConnection connection, string dn, string password)
    {
        try
        {
            connection.Bind(new NetworkCredential(dn, password));
            return true;
        }
        catch (DirectoryException e) when (e is LdapException { ErrorCode: InvalidCredentials })
        {
            return false;
        }
    }

    private static SearchResultEntry[] Search(LdapConnection connection, string place, string filter, string[] wanted)
    {
        var request = new SearchRequest(place, filter, SearchScope.Subtree, wanted) { SizeLimit = MostEntries };
        return [.. ((SearchResponse)connection.SendRequest(request)).Entries.Cast<SearchResultEntry>()];
    }

    private static IEnumerable<T> ValuesOf<T>(SearchResultEntry entry, params string[] attributes) =>
        attributes.SelectMany(name => entry.Attributes[name]?.GetValues(typeof(T)).Cast<T>() ?? []);

    private static string NameOf(SearchResultEntry entry, string typed) =>
        ValuesOf<string>(entry, s_names).FirstOrDefault(typed.Split('\\', 2)[^1]);

    private static string PasswordTimeOf(SearchResultEntry entry) =>
        string.Join(' ', ValuesOf<string>(entry, s_passwordTimes));

    // A name or a DN may be given to another person later.
    private static string SubjectOf(SearchResultEntry entry) =>
        Convert.ToHexString(
            ValuesOf<byte[]>(entry, s_ids).FirstOrDefault()
                ?? throw new IOException($"let the searching user read one of {string.Join(", ", s_ids)}")
        );

    private static LdapConnection Open(int port)
    {
        try
        {
            return new LdapConnection(new LdapDirectoryIdentifier("127.0.0.1", port)) { AutoBind = false };
        }
        catch (Exception e) when (e.GetBaseException() is DllNotFoundException)
        {
            throw new IOException("install OpenLDAP's libldap on the monitor's node, and restart the monitor");
        }
    }

    private SearchResultEntry? Find(LdapConnection connection, string name) =>
        Search(connection, Settings.UserBase, LdapRules.UserFilter(Settings, name), s_attributes) is [var only]
        && !IsDisabled(only)
            ? only
            : null;

    private bool IsDisabled(SearchResultEntry entry) =>
        LdapRules.IsDisabled(attribute => ValuesOf<string>(entry, attribute).FirstOrDefault(), Time.GetUtcNow());

    private ProviderUser Describe(LdapConnection connection, SearchResultEntry entry, string typed)
    {
        string name = NameOf(entry, typed);
        string filter = LdapRules.GroupFilter(Settings, name, entry.DistinguishedName);
        IEnumerable<string> groups =
            Settings.GroupBase.Length == 0
                ? ValuesOf<string>(entry, "memberOf")
                : Search(connection, Settings.GroupBase, filter, [NoAttributes]).Select(one => one.DistinguishedName);
        return new(SubjectOf(entry), name, [.. groups]) { Handle = typed, PasswordTime = PasswordTimeOf(entry) };
    }

    private Task<T> RunAsync<T>(SemaphoreSlim slots, Func<LdapConnection, T> work, CancellationToken cancellation)
    {
        var server = new Uri(Provider.Url);
        bool isPlain =
            Settings.PlainText || (server is { Scheme: "ldap", IsLoopback: true } && Provider.CaPem.Length == 0);
        return CallAsync(
            slots,
            token => LdapTunnel.RunAsync(server, isPlain ? null : NewTlsOptions(), Work, token),
            cancellation
        );

        T Work(int port)
        {
            using LdapConnection connection = Open(port);
            connection.AuthType = AuthType.Basic;
            connection.SessionOptions.ProtocolVersion = 3;

            // Active Directory refers each search of a domain to its other partitions, outside of the tunnel.
            connection.SessionOptions.ReferralChasing = ReferralChasingOptions.None;
            return Settings.BindDn.Length == 0 || TryBind(connection, Settings.BindDn, Provider.Secret)
                ? work(connection)
                : throw new IOException($"it refuses the password of {Settings.BindDn}");
        }
    }
}
