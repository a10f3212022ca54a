using Grpc.Core;
using Storage.Cluster;
using Storage.Daemons.Logins;
using Storage.Rpc.Admin;
using Storage.S3;
using Storage.S3.Iam;
using Storage.S3.Protocol;
using Storage.S3.Sts;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests.Logins;

/// <summary>Stands in for a monitor with one provider and one mapped group. S3's records are real.</summary>
internal sealed class LoginWorld : ILoginHost
{
    private readonly MemoryObjectClient _cluster = new("s3.index", "s3.data");

    public LoginWorld(LoginProvider provider, string group)
    {
        Settings.Providers.Add(new LoginProvider(provider) { Name = "corp", OutWithinSeconds = 300 });
        Settings.Mappings.Add(new LoginMapping { Provider = "corp", Group = group });
        People = new PersonLogins(this, Clock);
        Throttle = new GuessThrottle(Clock);
    }

    public SteppedClock Clock { get; } = new();

    public LoginSettings Settings { get; } = new();

    public bool HasHadProviders => true;

    public ClusterMap Map => _cluster.Map!;

    public PersonLogins People { get; }

    public GuessThrottle Throttle { get; }

    public List<AuditEntry> Entries { get; } = [];

    /// <summary>What was last admitted, by name.</summary>
    public Dictionary<string, LoginPerson> Stored { get; } = [];

    public Dictionary<string, LoginStanding> Notes { get; } = [];

    public Dictionary<string, string> Owners { get; } = [];

    public bool TakesWrites { get; set; } = true;

    public bool HasRoom { get; set; } = true;

    public bool HasLeader => true;

    public bool Leads => true;

    public bool KeepsStandings { get; set; } = true;

    public List<Exception> Warnings { get; } = [];

    public static async Task FailsAsync(LoginFailure failure, string words, Func<Task> login)
    {
        LoginFailedException refusal = await Assert.ThrowsAsync<LoginFailedException>(login);
        Assert.Contains(words, refusal.Message, StringComparison.Ordinal);
        Assert.Equal(failure, refusal.Failure);
    }

    public IReadOnlyList<LoginPerson> ListPeople() => [.. Stored.Values];

    public bool IsWithdrawn(AdmittedPerson admitted) =>
        Stored.GetValueOrDefault(admitted.Person.Name)?.Term != admitted.Person.Term;

    public Task<AdmittedPerson> AdmitAsync(LoginPerson person, CancellationToken cancellation)
    {
        RequireWrites();
        if (!HasRoom)
        {
            throw new RpcException(new(StatusCode.ResourceExhausted, "a cluster takes at most 5000 people"));
        }

        Stored[person.Name] = person;
        return Task.FromResult(new AdmittedPerson(person.Clone()));
    }

    public PersonFile? FindFile(LoginPerson person) =>
        Stored.TryGetValue(person.Name, out LoginPerson? stored)
            ? new(stored, Notes.GetValueOrDefault(person.Name) ?? new())
            : null;

    public Task ReviewAsync(LoginReviewRequest request, CancellationToken cancellation)
    {
        RequireWrites();
        string name = request.Person.Name;
        if (request.Standing is null)
        {
            Stored.Remove(name);
            Notes.Remove(name);
        }
        else
        {
            (Stored[name], Notes[name]) = (request.HasRevision ? request.Person : Stored[name], request.Standing);
        }

        return Task.CompletedTask;
    }

    public Task<IReadOnlyDictionary<string, string>> ListOwnersAsync(CancellationToken cancellation) =>
        Task.FromResult<IReadOnlyDictionary<string, string>>(Owners.ToDictionary());

    /// <summary>Does what the leader does for the people who are not logged in.</summary>
    public async Task ReviewAllAsync()
    {
        await People.Review.RunAsync(Settings.Providers[0], default);
        await People.Survey.RunAsync(default);
    }

    public Task<AccountLogins> OpenAccountsAsync(CancellationToken cancellation) =>
        Task.FromResult(new AccountLogins(_cluster, new S3Options(), Clock));

    public void Audit(AuditEntry entry) => Entries.Add(entry);

    public void Warn(string what, Exception failure) => Warnings.Add(failure);

    public Task<PersonSession> LogInAsync(string user, string password, CancellationToken cancellation = default) =>
        Throttle.TryAsync(null, guess => People.LogInAsync("corp", user, password, guess, cancellation), cancellation);

    public Task TickAfterAsync(int seconds)
    {
        Clock.Pass(seconds);
        People.Tick(default);
        return People.Idle;
    }

    public async Task<MappedAccount> CreateAccountAsync()
    {
        var user = await new UserStore(_cluster, new S3Options(), Clock).CreateAsync("acme", "", "", "", default);
        return new MappedAccount { Name = "acme", CreatedUnixMs = user.CreatedUnixMilliseconds };
    }

    /// <summary>Maps a new account to the group, and gets a login's keys for it.</summary>
    public async Task<LeasedKeys> GetKeysAsync(PersonSession session)
    {
        MappedAccount account = await CreateAccountAsync();
        Settings.Mappings[0].Accounts.Add(account);
        return await session.GetKeysAsync(account, default);
    }

    /// <summary>Whether a gateway that remembers nothing takes keys.</summary>
    public async Task<bool> TakesAsync(LeasedKeys keys)
    {
        try
        {
            var iam = new IamService(_cluster, new S3Options(), Clock);
            return await iam.Callers.FindSecretAsync(keys.AccessKey, keys.SessionToken, default) == keys.SecretKey;
        }
        catch (S3Exception)
        {
            return false;
        }
    }

    private void RequireWrites()
    {
        if (!TakesWrites)
        {
            throw new LoginFailedException(LoginFailure.Unavailable, "the monitors have no quorum");
        }
    }
}
