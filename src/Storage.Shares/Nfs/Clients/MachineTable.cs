using System.Globalization;

namespace Storage.Nfs;

/// <summary>The machines that are connected to a share's server, or have used it by NFS 3. That protocol has no state,
/// and an idle client closes its connection. So such a machine counts until it unmounts, or for an hour.</summary>
/// <param name="log">Hears of mounts and unmounts.</param>
internal sealed class MachineTable(MountLog log)
{
    private const int MostMachines = 4096;

    private static readonly TimeSpan s_remembered = TimeSpan.FromHours(1);

    private readonly Dictionary<string, Machine> _byHost = [];

    /// <summary>For how long the server has been able to hear its clients.</summary>
    public TimeSpan Now { get; private set; }

    public void Add(NfsConnection connection)
    {
        string host = connection.Grant.Host;
        if (!_byHost.TryGetValue(host, out Machine? machine))
        {
            _byHost.Add(host, machine = new Machine(host, connection.HostHash) { HeardAt = Now });
        }

        machine.Connections.Add(connection);
        connection.Machine = machine;
    }

    public bool IsConnected(string host) => _byHost.GetValueOrDefault(host)?.IsConnected == true;

    /// <summary>A connection has brought a call of NFS 3, or a mount or an unmount of that version.</summary>
    public void HearNfs3(NfsConnection connection, bool isMounted)
    {
        if (connection.Machine is { } machine && machine.UsesNfs3 != isMounted)
        {
            machine.UsesNfs3 = isMounted;
            log.Add($"{ShareGrant.MachineOf(machine.Host)} has {(isMounted ? "" : "un")}mounted it (NFS 3)");
        }
    }

    /// <summary>Describes those that use NFS 3, and those that have only a connection.</summary>
    /// <param name="ofNfs4">The hosts of the clients of NFS 4.</param>
    public IEnumerable<ListedClient> List(HashSet<string> ofNfs4) =>
        _byHost
            .Values.Where(one => one.UsesNfs3 || (one.IsConnected && !ofNfs4.Contains(one.Host)))
            .Select(one => new ListedClient(
                one.Id,
                ShareGrant.MachineOf(one.Host),
                "",
                one.UsesNfs3 ? "3" : "",
                Now - one.HeardAt,
                one.IsConnected
            ));

    /// <summary>Forgets the mounts of the machines that have some ids, and returns their hosts.</summary>
    public List<string> Evict(HashSet<string> ids, Action<string> tell)
    {
        List<Machine> evicted = [.. _byHost.Values.Where(one => ids.Contains(one.Id))];
        foreach (Machine machine in evicted)
        {
            machine.UsesNfs3 = false;
            tell($"an operator evicts {ShareGrant.MachineOf(machine.Host)}");
        }

        return evicted.ConvertAll(machine => machine.Host);
    }

    public void Tick(TimeSpan passed)
    {
        Now += passed;
        foreach ((string host, Machine machine) in _byHost)
        {
            machine.Connections.RemoveAll(static connection => connection.IsClosed);
            bool isRemembered =
                machine.UsesNfs3 && Now - machine.HeardAt < s_remembered && _byHost.Count <= MostMachines;
            _ = machine.Connections.Count == 0 && !isRemembered && _byHost.Remove(host);
        }
    }

    internal sealed class Machine(string host, ulong hash)
    {
        public string Host => host;

        public string Id => hash.ToString("x16", CultureInfo.InvariantCulture)[..ListedClient.IdLength];

        public List<NfsConnection> Connections { get; } = [];

        public bool IsConnected => Connections.Exists(connection => !connection.IsClosed);

        public bool UsesNfs3 { get; set; }

        public TimeSpan HeardAt { get; set; }
    }
}
