using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.S3.Sts;

namespace Storage.Daemons.Logins;

/// <summary>What people's logins need of their monitor. It is called on any thread.</summary>
internal interface ILoginHost
{
    /// <summary>The providers with their secrets, and the mappings. Nobody may change the message.</summary>
    LoginSettings Settings { get; }

    /// <summary>The people who have an identity, each with the present epoch as its known one.</summary>
    IReadOnlyList<LoginPerson> ListPeople();

    /// <summary>Whether an identity from <see cref="AdmitAsync"/> is gone, or is another one now.</summary>
    bool IsWithdrawn(Principal who);

    /// <summary>Brings a person's identity into line with its groups, and returns it with an epoch in which the map had
    /// it. A person with only S3 accounts has no epoch.</summary>
    Task<Principal> AdmitAsync(LoginPerson person, CancellationToken cancellation);

    Task<AccountLogins> OpenAccountsAsync(CancellationToken cancellation);

    void Audit(AuditEntry entry);

    /// <summary>Logs a failure of background work that is tried again.</summary>
    void Warn(string what, Exception failure);
}
