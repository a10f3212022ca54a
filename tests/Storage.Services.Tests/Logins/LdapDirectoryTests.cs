using System.Net;
using System.Net.Sockets;
using Storage.Daemons.Logins;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.Services.Tests.Logins.LoginWorld;

namespace Storage.Services.Tests.Logins;

/// <summary>Directories as they come: OpenLDAP without overlays, and OpenLDAP laid out as FreeIPA is.</summary>
public sealed class LdapDirectoryTests
{
    private const string People = "ou=people,o=test";
    private const string Lena = $"uid=lena,{People}";
    private const string Reader = "cn=Ben,o=test"; // the manager would pass all limits

    private const string Entries = $"""
        dn: {People}
        objectClass: organizationalUnit

        dn: ou=groups,o=test
        objectClass: organizationalUnit

        dn: {Lena}
        objectClass: account
        objectClass: extensibleObject
        userPassword: {Slapd.Password}
        """;

    private readonly SteppedClock _clock = new();
    private readonly List<string> _mapped = [];

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task EachKindOfGroupCountsWithoutMemberOfAndWithoutAGroupBase()
    {
        await using Slapd slapd = await StartAsync();
        await slapd.ChangeAsync(
            $"""
            {Group("Büro\\, Nord", Lena)}
            {Group("others", Reader)}
            {Group("unmapped", Lena)}
            dn: cn=unique,ou=groups,o=test
            objectClass: groupOfUniqueNames
            uniqueMember: {Lena}

            dn: cn=posix,o=test
            objectClass: posixGroup
            gidNumber: 1000
            memberUid: lena
            """
        );
        _mapped.AddRange([
            @"CN = BÜRO\, NORD, OU=Groups, O=Test",
            Dn("unique"),
            "cn=posix,o=test",
            Dn("others"),
            "cn=gone,ou=gone,o=test",
            "a=b,o=test",
            "no=name,",
        ]);
        foreach (LdapClient client in new[] { At(slapd.Url), At(slapd.Url, ldap => ldap.BindDn = "") })
        {
            Assert.Equal(
                [Dn(@"Büro\2C Nord"), Dn("unique"), "cn=posix,o=test", Lena],
                (await LogInAsync(client)).GroupsAndSelf
            );
            Assert.Contains(Dn("unmapped"), await client.TestAsync("lena", default), StringComparison.Ordinal);
        }

        LdapClient withBase = At(slapd.Url, ldap => ldap.GroupBase = "ou=groups,o=test");
        Assert.DoesNotContain("cn=posix,o=test", (await LogInAsync(withBase)).GroupsAndSelf);
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    [Trait("Length", "long")]
    public async Task MappedGroupsAreFoundBeyondTheServersSizeLimit()
    {
        await using Slapd slapd = await StartAsync("dbnosync");
        await slapd.ChangeAsync(string.Join('\n', Enumerable.Range(0, 502).Select(i => Group($"g{i}", Lena))));
        _mapped.AddRange([Dn("g0"), Dn("g501"), Slapd.Ops]);
        foreach (string place in new[] { "", "ou=groups,o=test" })
        {
            LdapClient client = At(slapd.Url, ldap => ldap.GroupBase = place);
            Assert.Equal([Dn("g0"), Dn("g501")], _mapped.Intersect((await LogInAsync(client)).GroupsAndSelf));
            Assert.Matches("(?s)cn=g499,.*limits leave out", await client.TestAsync("lena", default));
        }
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task GroupsOfOneNameInManyFoldersAreToldApart()
    {
        await using Slapd slapd = await StartAsync("sizelimit 3");
        string[] folders = [.. Enumerable.Range(0, 12).Select(i => $"ou=t{i},o=test")];
        await slapd.ChangeAsync(
            string.Concat(
                folders.Select(
                    (folder, i) =>
                        $"dn: {folder}\nobjectClass: organizationalUnit\n\n"
                        + $"dn: cn=admins,{folder}\nobjectClass: groupOfNames\nmember: {(i < 6 ? Lena : Reader)}\n\n"
                )
            )
        );
        _mapped.AddRange(folders[1..].Select(folder => $"cn=admins,{folder}"));
        Assert.Equal([.. _mapped[..5], Lena], (await LogInAsync(At(slapd.Url))).GroupsAndSelf);
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task SeveralBasesAreAllSearchedAndMayOverlap()
    {
        await using Slapd slapd = await StartAsync();
        await slapd.ChangeAsync(string.Join('\n', Group("one", Lena), Group("two", Lena), Group("outside", Lena)));
        LdapClient client = At(slapd.Url, ldap =>
        {
            (ldap.UserBase, ldap.GroupBase) = (Reader, Dn("one"));
            ldap.OtherUserBases.Add(People);
            ldap.OtherUserBases.Add(Lena);
            ldap.OtherGroupBases.Add(Dn("two"));
        });
        Assert.Equal([Dn("one"), Dn("two")], (await LogInAsync(client)).Groups);
        Assert.NotNull(await client.FindAsync(Lena, default));
        Assert.Null(await client.FindAsync(Slapd.Anna, default));
        await FailsAsync(LoginFailure.Unavailable, "check --user-base", () =>
            At(slapd.Url, ldap => ldap.OtherUserBases.Add("o=gone")).TestAsync("", default)
        );
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task GroupsOfGroupsCountIfThatIsWantedAlsoInACircle()
    {
        await using Slapd slapd = await StartAsync();
        await slapd.ChangeAsync(
            string.Join(
                '\n',
                Group("team", Lena, Dn("firm")),
                Group("unit", Dn("team")),
                Group("firm", Dn("unit")),
                Group("inner", Reader)
            )
        );
        _mapped.AddRange([Dn("firm"), Dn("inner")]);
        Assert.Equal([Lena], (await LogInAsync(At(slapd.Url))).GroupsAndSelf);
        LdapClient client = At(slapd.Url, ldap => ldap.NestedGroups = true);
        ProviderUser lena = await LogInAsync(client);
        Assert.Equal([Dn("team"), Dn("unit"), Dn("firm")], lena.Groups);
        Assert.Equal(Lena, lena.Self);
        await slapd.ChangeAsync($"dn: {Dn("unit")}\nchangetype: delete");
        Assert.Equal([Dn("team"), Lena], await client.ConfirmAsync(lena, default));
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task APersonOfFreeIpaIsFoundOnceAndFollowedByItsOwnId()
    {
        const string Modify = $"dn: {Lena}\nchangetype: modify\n";
        await using Slapd slapd = await StartAsync(
            """
            attributetype ( 2.16.840.1.113730.3.8.3.1 NAME 'ipaUniqueID' EQUALITY caseIgnoreMatch
              SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
            attributetype ( 2.16.840.1.113719.1.301.4.6.1 NAME 'krbPrincipalExpiration'
              SYNTAX 1.3.6.1.4.1.1466.115.121.1.24 )
            access to attrs=entryUUID by * none
            access to attrs=ipaUniqueID by users read
            access to * by * read
            """
        );
        await slapd.ChangeAsync(
            $"""
            dn: cn=compat,o=test
            objectClass: device

            dn: uid=lena,cn=compat,o=test
            objectClass: account

            dn: cn=old,ou=groups,o=test
            objectClass: posixGroup
            gidNumber: 1000
            memberUid: lena

            {Modify}add: ipaUniqueID
            ipaUniqueID: 5d3c1f0e-8a41-11ef-9c2b-525400a1b2c3
            """
        );
        _mapped.Add(Dn("old")); // only memberOf counts there
        LdapClient anonymous = At(slapd.Url, ldap => (ldap.BindDn, ldap.UserBase) = ("", Slapd.Suffix));
        await FailsAsync(LoginFailure.Unavailable, "give a --bind-dn", () => anonymous.TestAsync("", default));
        await FailsAsync(LoginFailure.Unavailable, "give a --bind-dn", () => anonymous.TestAsync("lena", default));

        LdapClient client = At(slapd.Url, ldap => ldap.UserBase = Slapd.Suffix);
        await client.TestAsync("", default);
        var person = new LoginPerson { Subject = (await LogInAsync(client)).Subject };
        Assert.Equal([Lena], (await client.LookUpAsync(person, default)).User?.GroupsAndSelf);
        Assert.Equal(person.Subject, (await client.FindAsync("UID=Lena, OU=people, O=test", default))?.Subject);
        await slapd.ChangeAsync($"{Modify}add: krbPrincipalExpiration\nkrbPrincipalExpiration: 20010101000000Z");
        Assert.True((await client.LookUpAsync(person, default)).IsDisabled);
        Assert.Null(await client.FindAsync(Lena, default));
        await FailsAsync(LoginFailure.Refused, "is wrong", () => LogInAsync(client));
        await FailsAsync(LoginFailure.Refused, "has expired", () => client.TestAsync("lena", default));
    }

    [TheoryWith(Programs.DebianSlapd, "ldapadd")]
    [InlineData(53, LoginFailure.Refused, "is wrong")]
    [InlineData(19, LoginFailure.Refused, "is wrong")]
    [InlineData(51, LoginFailure.Unavailable, "(result 51: not now)")]
    public async Task ALockedAccountIsNoFailureOfTheDirectory(int code, LoginFailure failure, string words)
    {
        await using Slapd slapd = await StartAsync(
            "moduleload retcode\noverlay retcode\nretcode-parent ou=codes,o=test\nretcode-indir"
        );
        await slapd.ChangeAsync(
            $"""
            dn: uid=locked,{People}
            objectClass: account
            objectClass: errAuxObject
            errCode: {code}
            errOp: bind
            errText: not now
            """
        );
        await FailsAsync(failure, words, () => LogInAsync(At(slapd.Url), "locked"));
        LdapClient searcher = At(slapd.Url, ldap => ldap.BindDn = $"uid=locked,{People}");
        await FailsAsync(LoginFailure.Unavailable, $"(result {code}: not now); check --bind-dn", () =>
            LogInAsync(searcher)
        );
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task ASecondServerAnswersWhileTheFirstIsAway()
    {
        await using Slapd first = await StartAsync(),
            second = await StartAsync();
        await second.ChangeAsync($"dn: {Lena}\nchangetype: modify\nreplace: userPassword\nuserPassword: second");
        LdapClient client = At(first.Url, ldap => ldap.OtherUrls.Add(second.Url));
        await FailsAsync(LoginFailure.Refused, "is wrong", () => LogInAsync(client, password: "second"));
        await first.StopAsync();
        await LogInAsync(client, password: "second");
        Assert.Contains(
            $"not all its servers work. {first.Url}: ",
            await client.TestAsync("", default),
            StringComparison.Ordinal
        );
        await second.StopAsync();
        await FailsAsync(LoginFailure.Unavailable, $"; {first.Url}: ", () => LogInAsync(client));
        await FailsAsync(LoginFailure.Unavailable, $"; {second.Url}: ", () => client.TestAsync("", default));
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    [Trait("Length", "long")]
    public async Task ASilentServerDelaysOnlyTheCallThatFindsItOut()
    {
        await using Slapd slapd = await StartAsync();
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        LdapClient client = At($"ldap://{silent.LocalEndpoint}", ldap => ldap.OtherUrls.Add(slapd.Url));
        await LogInAsync(client);
        using Socket first = await silent.AcceptSocketAsync();
        await LogInAsync(client);
        Assert.False(silent.Pending());
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task HealthNamesAServerThatFailsBesideOneThatWorks()
    {
        await using Slapd first = await Slapd.StartAsync(),
            second = await Slapd.StartAsync();
        var settings = new LdapSettings { UserBase = Slapd.Suffix, OtherUrls = { second.Url } };
        ProviderClients clients = new LoginWorld(new() { Url = first.Url, Ldap = settings }, Slapd.Ops).People.Clients;
        await second.StopAsync();
        await clients.ProbeAsync(default);
        Assert.Empty(clients.Health.FailingServers);
        await clients.ProbeAsync(default);
        Assert.StartsWith(second.Url, clients.Health.FailingServers["corp"], StringComparison.Ordinal);
        Assert.Empty(clients.Health.Problems);
        await first.StopAsync();
        await clients.ProbeAsync(default);
        Assert.Equal((0, 1), (clients.Health.FailingServers.Count, clients.Health.Problems.Count));
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task AllSpellingsOfANameShareItsTriesWhetherItExistsOrNot()
    {
        await using Slapd slapd = await StartAsync();
        await slapd.ChangeAsync(
            $"dn: uid=Андрей,{People}\nobjectClass: inetOrgPerson\ncn: A\nsn: A\nuserPassword: {Slapd.Password}"
        );
        LdapClient client = At(slapd.Url);
        Assert.Equal("Андрей", (await LogInAsync(client, "АНДРЕЙ")).Name);
        foreach (string stem in new[] { "Андре", "Серге" })
        {
            var throttle = new GuessThrottle(_clock);
            foreach (string name in new[] { $"{stem}й", $"{stem}Й", $"{stem}и\u0306", $@"a\{stem}й", $@"b\{stem}й" })
            {
                await FailsAsync(LoginFailure.Refused, "is wrong", () =>
                    throttle.TryAsync(null, guess => client.LogInAsync(name, "x", guess, default), default)
                );
            }

            await FailsAsync(LoginFailure.Throttled, "wait", () =>
                throttle.TryAsync(null, guess => client.LogInAsync($"{stem}й", "x", guess, default), default)
            );
        }
    }

    [FactWith(Programs.DebianSlapd, "ldapadd")]
    public async Task ATestNamesTheOptionThatIsWrong()
    {
        await using Slapd slapd = await StartAsync();
        await slapd.ChangeAsync("dn: uid=lena,o=test\nobjectClass: account");
        await FailsAsync(LoginFailure.Unavailable, "check --user-base", () =>
            TestAsync(ldap => ldap.UserBase = "o=gone")
        );
        await FailsAsync(LoginFailure.Unavailable, "check --group-base", () =>
            TestAsync(ldap => ldap.GroupBase = "o=gone")
        );
        await FailsAsync(LoginFailure.Unavailable, "--secret-file", () => TestAsync(ldap => ldap.BindDn = Slapd.Ops));
        await FailsAsync(LoginFailure.Refused, "narrow --user-base", () =>
            TestAsync(ldap => ldap.UserBase = Slapd.Suffix)
        );
        await FailsAsync(LoginFailure.Refused, "none is found", () =>
            TestAsync(ldap => ldap.UserFilter = "(cn={user})")
        );

        Task TestAsync(Action<LdapSettings> change) => At(slapd.Url, change).TestAsync("lena", default);
    }

    private static async Task<Slapd> StartAsync(string settings = "")
    {
        Slapd slapd = await Slapd.StartAsync(settings);
        await slapd.ChangeAsync(Entries);
        return slapd;
    }

    private static string Dn(string group) => $"cn={group},ou=groups,o=test";

    private static string Group(string name, params string[] members) =>
        $"dn: {Dn(name)}\nobjectClass: groupOfNames\n" + string.Concat(members.Select(member => $"member: {member}\n"));

    private Task<ProviderUser> LogInAsync(LdapClient client, string name = "lena", string password = Slapd.Password) =>
        new GuessThrottle(_clock).TryAsync(null, guess => client.LogInAsync(name, password, guess, default), default);

    private LdapClient At(string url, Action<LdapSettings>? change = null)
    {
        var settings = new LdapSettings { BindDn = Reader, UserBase = People };
        change?.Invoke(settings);
        return new(
            new LoginProvider
            {
                Name = "corp",
                Url = url,
                Secret = Slapd.Password,
                Ldap = settings,
            },
            () => _mapped,
            _clock
        );
    }
}
