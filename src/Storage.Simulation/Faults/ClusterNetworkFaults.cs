using Storage.Cluster;
using Storage.Messaging.Links;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Faults;

/// <summary>Plays faults of the OSDs' second network. One that lasts <see cref="Checked"/> or longer is taken to be
/// the only one: health has to name its host, and no OSD may be marked down for it.</summary>
internal sealed class ClusterNetworkFaults(SimulatedCluster cluster)
{
    /// <summary>Longer than any fault of a random plan.</summary>
    public static readonly TimeSpan Checked = TimeSpan.FromSeconds(61);

    private const string Range = "10.9.0.0/16";

    // The OSDs begin to use the network within this time.
    private static readonly TimeSpan s_adoption = TimeSpan.FromSeconds(14);

    private readonly List<Action> _cures = [];
    private Task? _switchedOn;
    private bool _isOver;

    /// <summary>The address of an OSD's machine in that network.</summary>
    public static string AddressOf(OsdId osd) => $"10.9.{osd.Value / 256}.{osd.Value % 256}";

    /// <summary>Mends all links.</summary>
    public void HealAll()
    {
        _isOver = true;
        _cures.ForEach(cure => cure());
    }

    /// <summary>Plays a fault; called as the operator.</summary>
    public async Task RunAsync(Fault fault)
    {
        await (_switchedOn ??= SwitchOnAsync());
        OsdNode victim = cluster.Osds[fault.Targets[0] % cluster.Osds.Length];
        int shape = fault.Targets[1] % (fault.Duration >= Checked ? 4 : 5);
        if (_isOver)
        {
            return;
        }

        if (shape == 4)
        {
            await SetAsync(null);
            await Task.Delay(fault.Duration / 4, cluster.Operator.TimeProvider);
            await SetAsync(Range);
            return;
        }

        Epoch before = cluster.NewestMap!.Epoch;
        Action cure = Harm(victim, shape);
        _cures.Add(cure);
        await Task.Delay(fault.Duration, cluster.Operator.TimeProvider);
        if (fault.Duration >= Checked && !_isOver)
        {
            Check(victim, before);
        }

        cure();
    }

    private async Task SwitchOnAsync()
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            cluster.Network.AddSecondPort(osd.Host, AddressOf(osd.Id));
        }

        await SetAsync(Range);
        await Task.Delay(s_adoption, cluster.Operator.TimeProvider);
    }

    private Task<ChangeReply> SetAsync(string? range)
    {
        var request = new ConfigSetRequest { Section = "global", Key = KnownSettings.ClusterNetwork.Name };
        if (range is not null)
        {
            request.Value = range;
        }

        Note($"the cluster network is {range ?? "off"}");
        return cluster.CommandAsync("ConfigSet", request, ChangeReply.Parser);
    }

    private Action Harm(OsdNode victim, int shape)
    {
        string own = AddressOf(victim.Id);
        string[] others = [.. cluster.Osds.Except([victim]).Select(osd => AddressOf(osd.Id))];
        LinkDefect? defect = shape switch
        {
            2 => new(0, true),
            3 => new(20, false),
            _ => null,
        };
        Note($"the second port of {victim.Name} {defect?.ToString() ?? (shape == 0 ? "is cut" : "sends nothing")}");
        foreach (string other in others)
        {
            cluster.Network.Impair(own, other, defect);
            if (shape < 2)
            {
                cluster.Network.Block(own, other);
            }

            if (shape == 0)
            {
                cluster.Network.Block(other, own);
            }
        }

        return () => Array.ForEach(others, other =>
            {
                cluster.Network.Impair(own, other, null);
                cluster.Network.Heal(own, other);
            });
    }

    private void Check(OsdNode victim, Epoch before)
    {
        cluster.Coverage.Count("check.cluster_network_named");
        ClusterMap map = cluster.NewestMap!;
        IReadOnlyList<HealthFinding> health = cluster.Leader!.Daemon!.Health().Checks;
        string[] named = [.. health.Where(one => one.Is(HealthCodes.ClusterNetworkDown)).SelectMany(one => one.Detail)];
        string? wrong =
            map.Osds.FirstOrDefault(osd => osd.DownAt > before) is { } down ? $"{down.Id} was marked down"
            : named is not [var line, _] || !line.StartsWith($"host {victim.Host}:", StringComparison.Ordinal)
                ? $"health says [{string.Join("; ", named)}]"
            : null;
        if (wrong is not null)
        {
            throw new SimulationFailedException($"the second port of {victim.Name} fails, and {wrong}");
        }
    }

    private void Note(string text) => cluster.Trace.Add(TraceKind.Fault, "-", cluster.Loop.Now, text);
}
