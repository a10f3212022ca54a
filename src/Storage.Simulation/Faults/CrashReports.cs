using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Faults;

/// <summary>Plays daemons that report crashes by their own clocks, and an operator who acknowledges them. Whichever
/// monitor leads, each crash is listed once, an acknowledgement lasts, and health names exactly the daemons with three
/// open crashes.</summary>
internal sealed class CrashReports(SimulatedCluster cluster)
{
    private readonly Dictionary<string, int> _begun = [];
    private readonly List<ulong> _reported = [];
    private readonly HashSet<ulong> _acknowledged = [];
    private ulong _lives;

    /// <summary>Plays one report, and perhaps an acknowledgement; called as the operator.</summary>
    public async Task RunAsync(Fault fault)
    {
        string daemon = cluster.Osds[fault.Targets[0] % 2 % cluster.Osds.Length].Id.ToString();
        int count = 1 + (fault.Targets[1] % 4);
        if ((_begun[daemon] = _begun.GetValueOrDefault(daemon) + count) > Crash.MostReported)
        {
            return; // the oldest would be trimmed
        }

        long clock = fault.Targets[2] * TimeSpan.MillisecondsPerHour;
        var report = new CrashReportRequest { Daemon = daemon, NowUnixMs = clock };
        report.Crashes.AddRange(
            Enumerable.Range(0, count).Select(age => new Crash { Life = ++_lives, RestartedUnixMs = clock - age })
        );
        await cluster.CommandAsync("CrashReport", report, ChangeReply.Parser);
        _reported.AddRange(report.Crashes.Select(crash => crash.Life));
        await CheckAsync();
        if (fault.Targets[3] % 2 == 0)
        {
            await cluster.CommandAsync("CrashAcknowledge", new CrashNameRequest { Name = daemon }, ChangeReply.Parser);
            _acknowledged.UnionWith(report.Crashes.Select(crash => crash.Life));
            cluster.Coverage.Count("operator.crashes_acknowledged");

            // The daemon has not heard that its report has arrived.
            await cluster.CommandAsync("CrashReport", report, ChangeReply.Parser);
            await CheckAsync();
        }
    }

    private async Task CheckAsync()
    {
        (ulong[] reported, ulong[] acknowledged) = ([.. _reported], [.. _acknowledged]);
        CrashListReply list = await ListAsync();
        HealthReply health = await cluster.CommandAsync(
            "Health",
            new HealthRequest { Detail = true },
            HealthReply.Parser
        );
        Require(
            reported.All(life => list.Crashes.Count(crash => crash.Life == life) == 1),
            "a crash that was reported is not listed exactly once"
        );
        Require(
            list.Crashes.All(crash => crash.Acknowledged || !acknowledged.Contains(crash.Life)),
            "a crash that was acknowledged counts again"
        );
        if (!list.Equals(await ListAsync()))
        {
            return; // it is not known which of the two lists health has judged
        }

        string[] crashing =
        [
            .. list
                .Crashes.Where(crash => !crash.Acknowledged)
                .CountBy(crash => crash.Daemon)
                .Where(daemon => daemon.Value >= 3)
                .Select(daemon => daemon.Key),
        ];
        IEnumerable<string> named = health
            .Checks.Where(check => check.Code == HealthCodes.DaemonCrashing.Name)
            .SelectMany(check => check.Detail.SkipLast(1), (_, line) => line.Split(':')[0]); // but the remedy
        Require(named.ToHashSet().SetEquals(crashing), "health names other daemons than those that keep crashing");
        cluster.Coverage.Count("check.crashing_named", crashing.Length);

        void Require(bool condition, string otherwise)
        {
            if (!condition)
            {
                throw new SimulationFailedException($"{otherwise}: {list}");
            }
        }
    }

    private Task<CrashListReply> ListAsync() =>
        cluster.CommandAsync("CrashList", new CrashNameRequest(), CrashListReply.Parser);
}
