using System.Runtime.CompilerServices;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Iscsi;

/// <summary>The sessions that have a target. A session stays here until its last command has ended, which may be after
/// its connection has.</summary>
/// <param name="options">The server's settings.</param>
/// <param name="first">The table of the first loop; null on that loop. All sessions of a target are on one loop.
/// </param>
internal sealed class SessionTable(IscsiOptions options, SessionTable? first)
{
    private const int MostOfHost = 16; // for one target

    private readonly Dictionary<(string Target, Nexus Nexus), (IscsiConnection Connection, TargetHost Host)> _all = [];
    private readonly TenantCounts _tenants = first?._tenants ?? new();
    private readonly StrongBox<uint> _handles = first?._handles ?? new();

    /// <summary>The connection that has a nexus; null if none has.</summary>
    public IscsiConnection? Find(Target target, Nexus nexus) => _all.GetValueOrDefault((target.Name, nexus)).Connection;

    /// <summary>The connections of all hosts to a target.</summary>
    public IscsiConnection[] Of(Target target) =>
        [.. _all.Where(session => session.Key.Target == target.Name).Select(session => session.Value.Connection)];

    /// <summary>Adds a session whose nexus is free. A session is never displaced, so the limits leave room for others.
    /// </summary>
    /// <exception cref="LoginRefusedException">The host, or the tenant that has allowed it, has too many.</exception>
    public void Add(Target target, TargetHost host, Nexus nexus, IscsiConnection connection)
    {
        if (_all.Count(other => other.Key.Target == target.Name && other.Value.Host.Name == host.Name) >= MostOfHost)
        {
            throw TooMany($"it has {MostOfHost} sessions with target {target} at this gateway");
        }

        // A tenant can add any number of targets and hosts.
        int share = (options.MaxConnections + 1) / 2;
        if (host.AddedBy is { } tenant && !_tenants.TryAdd(tenant, share))
        {
            throw TooMany($"the hosts that {tenant} has added have {share} sessions at this gateway");
        }

        _all.Add((target.Name, nexus), (connection, host));
    }

    public void Remove(Target target, Nexus nexus)
    {
        if (_all.Remove((target.Name, nexus), out var session) && session.Host.AddedBy is { } tenant)
        {
            _tenants.Remove(tenant);
        }
    }

    /// <summary>A TSIH for a new session. It only has to differ between sessions of one nexus, and is never 0.
    /// </summary>
    public ushort NextHandle() => (ushort)(((Interlocked.Increment(ref _handles.Value) - 1) % ushort.MaxValue) + 1);

    private static LoginRefusedException TooMany(string why) => new(LoginStatus.OutOfResources, why);
}
