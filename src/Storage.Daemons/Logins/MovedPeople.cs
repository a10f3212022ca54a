using System.Net;
using Grpc.Core;
using Storage.Monitor.Logins;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Logins;

/// <summary>Admits the people of a MinIO without a login at the dashboard: for their keys, which an import brings, and
/// for programs that send a gateway their password. Safe for concurrent use.</summary>
internal sealed class MovedPeople(ILoginHost host, PersonLogins logins, TimeProvider time) : IMovedPeople
{
    private const int ReviewsOfOneCall = 32;
    private const string Advice = "Make a key at the dashboard instead.";

    // Programs send their password often, and each note is a write of the monitors.
    private static readonly TimeSpan s_betweenNotes = TimeSpan.FromDays(1);

    public async Task<LoginImportPeopleReply> ImportAsync(
        LoginImportPeopleRequest request,
        uint epoch,
        CancellationToken cancellation
    )
    {
        // A directory is asked only for the mapped groups.
        while (host.Map.Epoch.Value < epoch)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(20), time, cancellation);
        }

        var reply = new LoginImportPeopleReply();
        try
        {
            ProviderClient client = logins.Clients.Find<ProviderClient>(request.Provider);
            var known = host.ListPeople()
                .Where(one => one.Provider == request.Provider)
                .ToDictionary(one => one.Subject);
            reply.Spelled.Add(await Task.WhenAll(request.Spell.Select(dn => Directory().SpellAsync(dn, cancellation))));
            reply.Admitted.Add(
                await Task.WhenAll(request.Admit.Select(one => AdmitAsync(client, one, known, cancellation)))
            );
            if (request.HasReviewAfter)
            {
                reply.ReviewedUpTo = await ReviewAsync(Directory(), known.Values, request.ReviewAfter, cancellation);
            }
        }
        catch (LoginFailedException e)
        {
            reply.Problem = e.Message;
        }

        reply.Epoch = host.Map.Epoch.Value;
        return reply;

        LdapClient Directory() => logins.Clients.Find<LdapClient>(request.Provider);
    }

    public async Task<LoginProveReply> ProveAsync(LoginProveRequest request, CancellationToken cancellation)
    {
        IPAddress? sender = IPAddress.TryParse(request.From, out IPAddress? address) ? address : null;
        var entry = new AuditEntry
        {
            Face = "s3",
            Action = AuditText.Login,
            From = AuditText.AddressOf(sender),
            Details = "method=ldap",
        };
        try
        {
            LoginProveReply reply = await CheckAsync(request, sender, cancellation);
            logins.CountTry("sts", null);
            host.Audit(new AuditEntry(entry) { Who = reply.Identity, Result = AuditResults.Ok });
            return reply;
        }
        catch (LoginFailedException e)
        {
            logins.CountTry("sts", e.Failure);
            host.Audit(
                new AuditEntry(entry)
                {
                    Who = e.Who,
                    Result = AuditResults.Refused,
                    Reason = e.Message,
                }
            );
            return e.Failure switch
            {
                LoginFailure.Unavailable => new()
                {
                    Status = 503,
                    Problem = "The directory cannot be used now. The audit log tells an operator why.",
                },
                _ => new()
                {
                    Status = e.Failure == LoginFailure.Throttled ? 429 : 403,
                    Problem = $"{char.ToUpperInvariant(e.Message[0])}{e.Message[1..].TrimEnd('.')}.",
                },
            };
        }
    }

    // The request names neither a directory nor an account. And a cluster that has taken over no MinIO shall not let
    // strangers try passwords at its S3 port.
    private async Task<LoginProveReply> CheckAsync(
        LoginProveRequest request,
        IPAddress? sender,
        CancellationToken cancellation
    )
    {
        LoginSettings settings = host.Settings;
        var moved = (
            from mapping in settings.Mappings
            where settings.FindProvider(mapping.Provider)?.Ldap is not null
            from limited in mapping.Limited
            where limited.Policies.Any(policy => policy.Name.Contains(":policy/minio/", StringComparison.Ordinal))
            group limited.Account by mapping.Provider
        ).ToArray();
        if (moved is not [var accounts])
        {
            throw new LoginFailedException(
                LoginFailure.Refused,
                $"passwords are taken here if the people of one directory have come from MinIO, not of "
                    + $"{moved.Length}. {Advice}"
            );
        }

        LdapClient client = logins.Clients.Find<LdapClient>(accounts.Key);
        ProviderUser user = await logins.Throttle.TryAsync(
            sender,
            guess => client.LogInAsync(request.User.Trim(), request.Password, guess, cancellation),
            cancellation
        );
        AdmittedPerson admitted = await logins.AdmitAsync(
            logins.Describe(client.Provider, user, user.GroupsAndSelf),
            cancellation
        );
        await NoteLoginAsync(admitted, client.Provider, cancellation);
        MappedAccount[] own = [.. LoginRules.AccountsOf(host.Settings.MappingsOf(admitted.Person)).Intersect(accounts)];
        return own is [var account]
            ? new LoginProveReply
            {
                Status = 200,
                Person = admitted.Principal.Key,
                Identity = admitted.Principal.Name,
                Term = admitted.Person.Term,
                Account = account,
                Epoch = host.Map.Epoch.Value,
            }
            : throw new LoginFailedException(
                LoginFailure.Refused,
                own is []
                    ? "none of your groups has a policy here; ask an administrator"
                    : $"you have rights in several accounts that have come from MinIO. {Advice}"
            )
            {
                Who = admitted.Principal.Name,
            };
    }

    // Whoever has no login noted for long is forgotten.
    private async Task NoteLoginAsync(AdmittedPerson admitted, LoginProvider provider, CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        if (
            !host.KeepsStandings
            || host.FindFile(admitted.Person) is not { } file
            || (now - DateTimeOffset.FromUnixTimeMilliseconds(file.Standing.LoginUnixMs)).Duration() < s_betweenNotes
        )
        {
            return;
        }

        LoginStanding standing = file.Confirm(file.Person, provider).Standing;
        standing.LoginUnixMs = now.ToUnixTimeMilliseconds();
        try
        {
            await host.ReviewAsync(new() { Person = file.Person, Standing = standing }, cancellation);
        }
        catch (RpcException e)
        {
            host.Warn($"noting the login of {admitted.Principal.Name}", e); // the next one tries again
        }
    }

    // The answer has no subject for somebody who could not log in.
    private async Task<LoginPerson> AdmitAsync(
        ProviderClient client,
        LoginPerson told,
        Dictionary<string, LoginPerson> known,
        CancellationToken cancellation
    )
    {
        ProviderUser? user =
            client is LdapClient directory ? await directory.FindAsync(told.Dn, cancellation)
            : told.Subject.Length is > 0 and <= LoginRules.LongestName
                ? new ProviderUser(told.Subject, told.Name is "" ? told.Subject : told.Name, told.Groups)
            : null;
        if (user is null)
        {
            return new LoginPerson();
        }

        // What an issuer has said here is newer than what it has told MinIO.
        LoginPerson person = logins.Describe(client.Provider, user, user.GroupsAndSelf);
        return client is not LdapClient && known.GetValueOrDefault(person.Subject) is { } old && !IsOnlyImported(old)
            ? old
            : (await host.AdmitAsync(person, cancellation)).Person;
    }

    // A record without a term is from a login at release 1.5. Rights that have lapsed come back only with a login.
    private bool IsOnlyImported(LoginPerson person) =>
        person.Term != 0
        && host.FindFile(person)?.Standing is { ConfirmedUnixMs: 0, Kind: not LoginStandingKind.Suspended };

    // Returns the last subject, or nothing at the end. Who is not found is left to the regular review.
    private async Task<string> ReviewAsync(
        LdapClient client,
        IEnumerable<LoginPerson> known,
        string after,
        CancellationToken cancellation
    )
    {
        LoginPerson[] people =
        [
            .. known
                .Where(one => string.CompareOrdinal(one.Subject, after) > 0)
                .OrderBy(one => one.Subject, StringComparer.Ordinal)
                .Take(ReviewsOfOneCall),
        ];
        await Task.WhenAll(
            people.Select(async person =>
            {
                if ((await client.LookUpAsync(person, cancellation)).User is { } user)
                {
                    await host.AdmitAsync(host.Settings.WithMappedGroups(person, user.GroupsAndSelf), cancellation);
                }
            })
        );
        return people.Length == ReviewsOfOneCall ? people[^1].Subject : "";
    }
}
