using System.DirectoryServices.Protocols;
using System.Formats.Asn1;
using System.Net.Sockets;
using System.Security.Authentication;
using Storage.Monitor.Logins;
using Storage.Rpc.Admin;
using Storage.Security.Names;

namespace Storage.Daemons.Logins;

/// <summary>Logs people in at a directory: it searches for the person's entry, and then binds as that entry. The
/// password is not kept; later confirmations only search.</summary>
/// <param name="provider">The directory.</param>
/// <param name="mappedGroups">Gives those of its groups that have mappings now.</param>
/// <param name="time">For time limits, and for accounts that expire.</param>
internal sealed class LdapClient(LoginProvider provider, Func<IEnumerable<string>> mappedGroups, TimeProvider time)
    : ProviderClient(provider, time)
{
    private const int LongestPassword = 1024;
    private const string UserOptions = "--user-base, --user-filter and --bind-dn";

    private readonly string[] _servers = [provider.Url, .. provider.Ldap.OtherUrls];

    // The server that is asked first. So one that hangs delays only the calls that find it out.
    private volatile int _preferred;

    private delegate Task<T> Call<T>(Stream server, CancellationToken cancellation);

    private LdapSettings Settings => Provider.Ldap;

    public async Task<ProviderUser> LogInAsync(
        string name,
        string password,
        PasswordGuess guess,
        CancellationToken cancellation
    )
    {
        guess.Require();

        // A bind without a password succeeds as an anonymous one (RFC 4513 §5.1.2), and servers stop at a NUL.
        if (
            password.Length is 0 or > LongestPassword
            || password.Contains('\0')
            || name.Length is 0 or > LoginRules.LongestName
        )
        {
            throw LoginFailedException.WrongPassword(null);
        }

        LdapEntry? entry = await SearchAsync(LoginSlots, search => Find(search, name), cancellation);

        // A directory takes many spellings of a name, so tries are counted for the entry. Those of an unknown name are
        // counted together too, or the throttle would tell who exists.
        string key = entry is null
            ? CaselessName.KeyOf(LdapRules.WithoutDomain(name))
            : DistinguishedName.KeyOf(entry.Dn);
        await guess.CountForAsync($"ldap {Provider.Name} {key}");
        guess.Require();
        if (entry is null)
        {
            throw LoginFailedException.WrongPassword(null);
        }

        return await CallAnyAsync(LoginSlots, ProveAsync, cancellation)
            ? await SearchAsync(LoginSlots, search => Describe(search, entry, name), cancellation)
            : throw LoginFailedException.WrongPassword($"{NameOf(entry, name)}@{Provider.Name}");

        async Task<bool> ProveAsync(Stream server, CancellationToken token)
        {
            LdapResult result = await LdapExchange.BindAsync(server, entry.Dn, password, token);
            return result.Code == 0 || result.RefusesAccount
                ? result.Code == 0
                : throw new IOException($"it does not check the password of {entry.Dn} ({result})");
        }
    }

    /// <summary>Looks a person up by its lasting id. One who is disabled or not found is null.</summary>
    public Task<(bool IsDisabled, ProviderUser? User)> LookUpAsync(LoginPerson person, CancellationToken cancellation)
    {
        return SearchAsync(UpkeepSlots, LookUp, cancellation);

        (bool IsDisabled, ProviderUser? User) LookUp(LdapSearch search)
        {
            if (FindPeople(search, LdapRules.SubjectFilter(Settings, person.Subject)) is not [var entry])
            {
                return (false, null);
            }

            bool isDisabled = entry.IsDisabled(Time.GetUtcNow());
            return (isDisabled, isDisabled ? null : Describe(search, entry, person.Name));
        }
    }

    /// <summary>Looks a person up by its entry. Null unless that is somebody who could log in.</summary>
    public Task<ProviderUser?> FindAsync(string dn, CancellationToken cancellation)
    {
        return SearchAsync(UpkeepSlots, LookUp, cancellation);

        ProviderUser? LookUp(LdapSearch search)
        {
            DistinguishedName? name = DistinguishedName.TryParse(dn);
            if (name is null || !LdapRules.IsWithin(name, Settings.UserBases()))
            {
                return null;
            }

            LdapFindings found = search.At(name.ToString(), LdapRules.PeopleFilter(Settings), LdapEntry.OfPerson);
            return !found.HasNoPlace && found.Require(UserOptions) is [var entry] && !entry.IsDisabled(Time.GetUtcNow())
                ? Describe(search, entry, entry.Name ?? name.First.Value)
                : null;
        }
    }

    /// <summary>How the directory spells a DN; the given text if it shows no such entry.</summary>
    public Task<string> SpellAsync(string dn, CancellationToken cancellation) =>
        SearchAsync(
            UpkeepSlots,
            search =>
                DistinguishedName.TryParse(dn) is { } name
                && search.At(name.ToString(), LdapSearch.Anything, []) is { HasNoPlace: false } found
                && found.Require("--bind-dn") is [var entry]
                    ? entry.Dn
                    : dn,
            cancellation
        );

    // An entry that is not found may only have been renamed, so DirectoryReview decides about its rights.
    public override Task<IReadOnlyList<string>?> ConfirmAsync(ProviderUser user, CancellationToken cancellation) =>
        SearchAsync<IReadOnlyList<string>?>(
            UpkeepSlots,
            search =>
                Find(search, user.Handle!) is { } entry
                && SubjectOf(entry) == user.Subject
                && entry.PasswordTime == user.PasswordTime
                    ? Describe(search, entry, user.Handle!).GroupsAndSelf
                    : null,
            cancellation
        );

    // All servers are tried, so that one is missed before it is needed, and the first is used again once it is back.
    public override async Task<string> TestAsync(string user, CancellationToken cancellation)
    {
        (string? Text, string? Problem)[] results = await Task.WhenAll(_servers.Select(TryAsync));
        string problems = string.Join("; ", results.Select(result => result.Problem).OfType<string>());
        FailingServers = user.Length == 0 ? problems : FailingServers;
        int first = Array.FindIndex(results, result => result.Text is not null);
        _preferred = first >= 0 ? first : throw new LoginFailedException(LoginFailure.Unavailable, problems);
        return results[first].Text + (problems.Length > 0 ? $"\nBut not all its servers work. {problems}" : "");

        async Task<(string?, string?)> TryAsync(string url)
        {
            try
            {
                return (
                    await CallOneAsync(url, UpkeepSlots, Searching(search => Test(search, user)), cancellation),
                    null
                );
            }
            catch (LoginFailedException e) when (e.Failure == LoginFailure.Unavailable)
            {
                return (null, ProblemOf(url, e));
            }
        }
    }

    protected override bool IsProviderFault(Exception failure) =>
        failure is DirectoryException or SocketException or AuthenticationException or AsnContentException;

    private static string NameOf(LdapEntry entry, string typed) => entry.Name ?? LdapRules.WithoutDomain(typed);

    private static string SubjectOf(LdapEntry entry) => entry.Subject ?? throw new IOException(LdapEntry.NoSubject);

    // FreeIPA shows each person a second time for old clients, without a lasting id.
    private static bool IsCopy(LdapEntry entry) =>
        entry.Subject is null && entry.Dn.Contains(",cn=compat,", StringComparison.OrdinalIgnoreCase);

    private string Test(LdapSearch search, string user)
    {
        foreach (string place in Settings.UserBases())
        {
            search.At(place, LdapSearch.Anything, []).Require("--user-base and --bind-dn");
        }

        foreach (string place in Settings.GroupBases())
        {
            search.At(place, LdapSearch.Anything, []).Require("--group-base and --bind-dn");
        }

        if (user.Length == 0)
        {
            // A filter of the administrator's may not take a wildcard for the name.
            return
                Settings.UserFilter.Length == 0
                && Settings.UserBases().Any(place => ShowsOnlyPeopleWithoutIds(search, place))
                ? throw new IOException(LdapEntry.NoSubject)
                : $"it lets the monitor search {string.Join(" and ", Settings.UserBases())}";
        }

        LdapEntry[] found =
            user.Length <= LoginRules.LongestName ? FindPeople(search, LdapRules.UserFilter(Settings, user)) : [];
        if (found is not [var entry] || entry.IsDisabled(Time.GetUtcNow()))
        {
            string why = found switch
            {
                [] => $"none is found; check {UserOptions}",
                [var closed] => $"{closed.Dn} is disabled or has expired",
                [var one, var other, ..] => $"there are {one.Dn} and {other.Dn}; narrow --user-base or --user-filter",
            };
            throw new LoginFailedException(LoginFailure.Refused, $"not exactly one active user has that name: {why}");
        }

        _ = SubjectOf(entry);
        var groups = new LdapGroups(search, Settings, mappedGroups());
        return $"{entry.Dn} is in these groups:\n"
            + string.Join('\n', groups.Of(entry, NameOf(entry, user), wantsAll: true).DefaultIfEmpty("(none)"))
            + (groups.IsCut ? "\n(and maybe in more, which the directory's limits leave out)" : "");
    }

    private bool ShowsOnlyPeopleWithoutIds(LdapSearch search, string place)
    {
        string people = LdapRules.PeopleFilter(Settings);
        LdapFindings withIds = search.Below(place, $"(&{people}{LdapEntry.SubjectIsThere})", [], most: 1);
        return withIds is { Result.Code: 0, Entries: [] }
            && search.Below(place, people, LdapEntry.OfPerson, most: 1).Entries is [{ Subject: null }];
    }

    // An entry without a lasting id cannot log in, so it is no namesake of one that can.
    private LdapEntry[] FindPeople(LdapSearch search, string filter)
    {
        LdapEntry[] all =
        [
            .. Settings
                .UserBases()
                .SelectMany(place => search.Below(place, filter, LdapEntry.OfPerson).Require(UserOptions))
                .DistinctBy(entry => entry.Dn),
        ];
        bool hasIds = all.Any(entry => entry.Subject is not null);
        return all.Length == 1 ? all : [.. all.Where(entry => hasIds ? entry.Subject is not null : !IsCopy(entry))];
    }

    private LdapEntry? Find(LdapSearch search, string name) =>
        FindPeople(search, LdapRules.UserFilter(Settings, name)) is [var only] && !only.IsDisabled(Time.GetUtcNow())
            ? only
            : null;

    private ProviderUser Describe(LdapSearch search, LdapEntry entry, string typed)
    {
        string name = NameOf(entry, typed);
        IReadOnlyList<string> groups = new LdapGroups(search, Settings, mappedGroups()).Of(
            entry,
            name,
            wantsAll: false
        );
        return new(SubjectOf(entry), name, groups)
        {
            Handle = typed,
            PasswordTime = entry.PasswordTime,
            Dn = entry.Dn,
        };
    }

    private Task<T> SearchAsync<T>(SemaphoreSlim slots, Func<LdapSearch, T> work, CancellationToken cancellation) =>
        CallAnyAsync(slots, Searching(work), cancellation);

    private Call<T> Searching<T>(Func<LdapSearch, T> work) =>
        async (server, cancellation) =>
        {
            if (
                Settings.BindDn.Length > 0
                && await LdapExchange.BindAsync(server, Settings.BindDn, Provider.Secret, cancellation)
                    is { Code: not 0 } result
            )
            {
                throw new IOException(
                    result.RefusesAccount
                        ? $"it refuses the password of {Settings.BindDn} ({result}); check --bind-dn and --secret-file"
                        : $"it does not let {Settings.BindDn} bind ({result}); check --bind-dn and TLS"
                );
            }

            return await LdapTunnel.ServeAsync(
                server,
                port =>
                {
                    using var search = new LdapSearch(port);
                    return work(search);
                },
                cancellation
            );
        };

    // A failure without a cause is that of the queue, which all servers share.
    private async Task<T> CallAnyAsync<T>(SemaphoreSlim slots, Call<T> call, CancellationToken cancellation)
    {
        List<string> problems = [];
        int first = _preferred;
        foreach (int index in Enumerable.Range(first, _servers.Length).Select(next => next % _servers.Length))
        {
            try
            {
                T result = await CallOneAsync(_servers[index], slots, call, cancellation);
                _preferred = index == first ? _preferred : index;
                return result;
            }
            catch (LoginFailedException e) when (e is { Failure: LoginFailure.Unavailable, InnerException: not null })
            {
                problems.Add(ProblemOf(_servers[index], e));
            }
        }

        throw new LoginFailedException(LoginFailure.Unavailable, string.Join("; ", problems));
    }

    private string ProblemOf(string url, LoginFailedException failure) =>
        _servers.Length > 1 ? $"{url}: {failure.Message}" : failure.Message;

    private Task<T> CallOneAsync<T>(string url, SemaphoreSlim slots, Call<T> call, CancellationToken cancellation)
    {
        var server = new Uri(url);
        bool isPlain =
            server.Scheme == "ldap" && (Settings.PlainText || (server.IsLoopback && Provider.CaPem.Length == 0));
        return CallAsync(
            slots,
            token =>
                LdapTunnel.ConnectAsync(server, isPlain ? null : NewTlsOptions(), stream => call(stream, token), token),
            cancellation
        );
    }
}
