using Storage.Cluster;
using Storage.Hosting.Incidents;

namespace Storage.Faults.Incidents;

/// <summary>All daemons that ran on a host have died together.</summary>
/// <param name="Host">The host's name, or its address.</param>
/// <param name="Crashes">One for each of those daemons.</param>
/// <param name="HasRecords">Some of them have left records. Otherwise the host may only be cut off.</param>
internal sealed record PowerCut(string Host, IReadOnlyList<FoundFault> Crashes, bool HasRecords)
{
    // A power cut loses the records that the kernel has not written yet, and not as many of each daemon.
    private const long MostLost = 35 * Incident.Second;

    /// <summary>The host's last sign of life.</summary>
    public long Start => Crashes.Max(crash => crash.Start);

    /// <summary>When its first daemon was back.</summary>
    public long End => Crashes.Min(crash => crash.End);

    /// <summary>Finds the crashes that were power cuts.</summary>
    /// <param name="incident">The incident.</param>
    /// <param name="faults">Its faults, in the order of their starts.</param>
    public static List<PowerCut> FindAll(Incident incident, List<FoundFault> faults)
    {
        Dictionary<string, long> began = incident.Recorded.ToDictionary(
            daemon => daemon.Name,
            daemon => Incident.RecordsOf(daemon).Select(one => one.UnixMicroseconds).FirstOrDefault()
        );
        ILookup<string, FoundFault> ends = faults
            .Where(fault => fault.Kind is FoundKind.Crash or FoundKind.DiskFailure or FoundKind.Stop)
            .ToLookup(fault => fault.Subject);
        HashSet<string> up = [.. incident.Header.Map?.Osds.Where(osd => osd.Up).Select(osd => $"osd.{osd.Id}") ?? []];
        HashSet<string> amongSilent = OsdsOfSilentMachines(incident.Header);
        List<PowerCut> cuts = [];
        foreach (IGrouping<string, string> host in HostsOf(incident))
        {
            IEnumerable<FoundFault> crashes = host.SelectMany(daemon => ends[daemon])
                .Where(fault => fault.Kind == FoundKind.Crash);
            foreach (List<FoundFault> together in Simultaneous(crashes).Where(IsMoreThanADaemon))
            {
                var cut = new PowerCut(host.Key, together, together.Any(crash => began.ContainsKey(crash.Subject)));
                long time = cut.Start;
                if (!host.Any(daemon => Runs(daemon, time)))
                {
                    cuts.Add(cut);
                }
            }
        }

        return cuts;

        bool IsMoreThanADaemon(List<FoundFault> crashes) =>
            crashes.Count > 1 || crashes.Exists(crash => amongSilent.Contains(crash.Subject));

        bool Runs(string daemon, long time) =>
            (began.TryGetValue(daemon, out long first) ? first <= time : up.Contains(daemon) || ends.Contains(daemon))
            && !ends[daemon].Any(end => end.Start <= time && end.End >= time);
    }

    // Nobody records the death of a gateway or of a monitor. So a host with one OSD shows only one crash, and that its
    // other daemons did not answer either.
    private static HashSet<string> OsdsOfSilentMachines(IncidentHeader header) =>
        [
            .. header
                .Absent.GroupBy(daemon => AddressOf(daemon.Web), daemon => daemon.Name)
                .Where(machine => machine.Key.Length > 0 && machine.Skip(1).Any())
                .SelectMany(machine => machine),
        ];

    // Runs of crashes that begin close together, and of which none has ended when the last begins.
    private static IEnumerable<List<FoundFault>> Simultaneous(IEnumerable<FoundFault> crashes)
    {
        List<FoundFault> run = [];
        long latest = 0;
        foreach (FoundFault crash in crashes.OrderByDescending(crash => crash.Start))
        {
            if (run.Count > 0 && (latest - crash.Start > MostLost || crash.End <= latest))
            {
                yield return run;
                run = [];
            }

            latest = run.Count == 0 ? crash.Start : latest;
            run.Add(crash);
        }

        yield return run;
    }

    // A daemon knows its machine best. The map tells where the OSDs are that have left nothing.
    private static ILookup<string, string> HostsOf(Incident incident) =>
        incident
            .Recorded.Select(daemon => (daemon.Name, daemon.Host))
            .Concat(incident.Header.Map?.Osds.Select(osd => (Name: $"osd.{osd.Id}", Host: HostOf(osd))) ?? [])
            .Where(daemon => daemon.Host.Length > 0)
            .DistinctBy(daemon => daemon.Name)
            .ToLookup(daemon => daemon.Host, daemon => daemon.Name);

    private static string HostOf(OsdOutline osd) => osd.Host.Length > 0 ? osd.Host : AddressOf(osd.Address);

    private static string AddressOf(string hostAndPort) =>
        NodeAddress.TryParse(hostAndPort, out NodeAddress address) ? address.Host : "";
}
