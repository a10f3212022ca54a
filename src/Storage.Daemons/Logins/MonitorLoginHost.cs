using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Daemons.Monitors;
using Storage.Monitor;
using Storage.Monitor.Core;
using Storage.Monitor.Logins;
using Storage.Rpc.Admin;
using Storage.S3.Sts;
using Storage.Services;

namespace Storage.Daemons.Logins;

/// <summary>Connects people's logins to the monitor in whose process they are.</summary>
internal sealed class MonitorLoginHost(ClusterObserver view, MonitorDaemon daemon) : ILoginHost
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private (byte[]? Record, LoginSettings Settings) _parsed = (null, new LoginSettings());

    public LoginSettings Settings
    {
        get
        {
            lock (_lock)
            {
                MonitorRecords records = daemon.State.Records;
                byte[]? record = records.Find(LoginRecords.SettingsName);
                _parsed = record == _parsed.Record ? _parsed : (record, LoginRecords.Read(records));
                return _parsed.Settings;
            }
        }
    }

    public IReadOnlyList<LoginPerson> ListPeople()
    {
        uint epoch = view.Map.Epoch.Value;
        IEnumerable<LoginPerson> stored = LoginRecords.ReadPeople(daemon.State.Records);
        return [.. stored.Select(person => new LoginPerson(person) { KnownEpoch = epoch })];
    }

    public bool IsWithdrawn(Principal who) => who.Since != Epoch.None && who.RightsIn(view.Map) is null;

    public async Task<Principal> AdmitAsync(LoginPerson person, CancellationToken cancellation)
    {
        // A monitor that is cut off would not learn that a mapping was removed.
        if (!view.HasLeader)
        {
            throw new LoginFailedException(LoginFailure.Unavailable, "the monitors have no quorum");
        }

        if (!LoginRecords.IsCurrent(daemon.State.Records, Settings, person))
        {
            using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            patience.CancelAfter(s_patience);
            ChangeReply reply = await view.Admin.LoginAdmitAsync(person, cancellationToken: patience.Token);

            // A follower applies the change a moment after the leader has answered.
            while (view.Map.Epoch.Value < reply.Epoch)
            {
                await Task.Delay(20, patience.Token);
            }
        }

        LoginPerson? stored = LoginRecords.Find(daemon.State.Records, person);
        Principal who = LoginRules.PrincipalOf(stored ?? person);
        bool isFirst = person.KnownEpoch == 0 && (stored is not null || Settings.RightsOf(person) is not null);
        return who with { Since = isFirst ? view.Map.Epoch : new Epoch(person.KnownEpoch) };
    }

    public async Task<AccountLogins> OpenAccountsAsync(CancellationToken cancellation) =>
        (await view.OpenDataAsync(cancellation)).Accounts;

    public void Audit(AuditEntry entry) => view.Context.Audit.Add(entry);

    public void Warn(string what, Exception failure) =>
        view.Context.Log.LogWarning(
            "{What} has failed: {Reason}",
            what,
            failure is LoginFailedException or OperationCanceledException
                ? failure.Message
                : Failures.Describe(failure) ?? failure.ToString()
        );
}
