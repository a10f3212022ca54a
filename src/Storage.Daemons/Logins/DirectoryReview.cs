using Storage.Monitor.Logins;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Logins;

/// <summary>Brings the identities of a directory's people into line with it, because their hosts and schedules outlive
/// their logins. A wrong base, filter or access rule looks as if everybody had left. So a missing entry or group counts
/// only after the same search has found somebody in a mapped group.</summary>
internal sealed class DirectoryReview(ILoginHost host, ProviderClients clients)
{
    public async Task RunAsync(string provider, CancellationToken cancellation)
    {
        LdapClient client = clients.Find<LdapClient>(provider);
        Queue<LoginPerson> missing = new();
        LoginFailedException? failure = null;
        bool findsMembers = false;
        IEnumerable<LoginPerson> people = host.ListPeople().Where(person => person.Provider == provider);
        foreach (LoginPerson stored in people.TakeWhile(_ => !clients.Health.Problems.ContainsKey(provider)))
        {
            try
            {
                (bool isDisabled, IReadOnlyList<string> groups) = await client.LookUpAsync(stored, cancellation);
                LoginPerson person = host.Settings.WithMappedGroups(stored, groups);
                findsMembers |= person.Groups.Count > 0;
                if (isDisabled || person.Groups.Count > 0)
                {
                    await host.AdmitAsync(person, cancellation);
                }
                else if (stored.Groups.Count > 0)
                {
                    missing.Enqueue(person);
                }

                while (findsMembers && missing.TryDequeue(out LoginPerson? gone))
                {
                    await host.AdmitAsync(gone, cancellation);
                }
            }
            catch (LoginFailedException e)
            {
                failure = e; // one entry must not stop the others
            }
        }

        if (missing.Count > 0)
        {
            failure ??= new LoginFailedException(
                LoginFailure.Unavailable,
                "it shows none of them in a mapped group, so they keep their rights. Check it with "
                    + "'storage login test', or remove those who have left with 'storage auth rm'"
            );
        }

        if (failure is not null)
        {
            host.Warn($"looking up the people of {provider}", failure);
        }
    }
}
