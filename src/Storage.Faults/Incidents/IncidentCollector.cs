using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Machine;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;

namespace Storage.Faults.Incidents;

/// <summary>
/// Gathers an incident. Each daemon is asked itself, and once more with more patience. For one that does not answer,
/// its folder is read if it is on this machine, and else another daemon of its machine is asked. Only health and the
/// cluster's log need a quorum.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="period">How far back the incident goes.</param>
/// <param name="withLogs">Whether it gets the logs, which may name volumes, buckets and objects.</param>
public sealed class IncidentCollector(ClusterFile cluster, TimeSpan period, bool withLogs)
{
    private const int AtOnce = 32;
    private const string NoRoom = "the file has no room for it; choose a shorter time with --since";

    // Incidents are saved while the cluster is in trouble, so a daemon that is slow to answer is the usual case.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_lastPatience = TimeSpan.FromSeconds(30);

    private readonly List<Source> _sources = [];
    private readonly HashSet<string> _known = []; // names and addresses of the sources
    private readonly IncidentHeader _header = new() { Fsid = cluster.Fsid.ToString(), Build = ProgramBuild.Own };
    private long _room = IncidentFile.MostBytes - IncidentFile.LongestPart;

    /// <summary>Makes what calls the daemons, with a time limit.</summary>
    internal Func<TimeSpan, IDaemonCaller> NewCaller { get; init; } = patience => new DaemonCaller(cluster, patience);

    private string Query => $"seconds={(long)period.TotalSeconds}{(withLogs ? "&logs" : "")}";

    /// <summary>Gathers what can be reached, and lists the rest as missing. Called once.</summary>
    /// <exception cref="OperatorException">Nothing can be reached.</exception>
    public async Task<Incident> CollectAsync(CancellationToken cancellation)
    {
        _header.SavedUnixUs = FlightRecord.Now;
        _header.SinceUnixUs = _header.SavedUnixUs - (long)period.TotalMicroseconds;
        using IDaemonCaller caller = NewCaller(s_patience),
            patient = NewCaller(s_lastPatience);
        Task<string?> quorum = AskQuorumAsync(cancellation);
        AddOwnDaemons();

        // These first ones tell of the others.
        Source[] first = [.. _sources];
        await AskAllAsync(caller, first, "&cluster");
        if (!first.Any(source => source.Answer?.Map is not null))
        {
            await AskAllAsync(patient, first, "&cluster");
        }

        Learn([.. first.Select(source => source.Answer).OfType<DaemonAnswer>()]);
        await AskAllAsync(caller, _sources.Skip(first.Length), "");
        await AskAllAsync(patient, _sources.Where(source => source.Attempts < 2), "");
        await ForEachAsync(_sources, source => CompleteAsync(patient, source, cancellation), cancellation);

        List<DaemonEvidence> daemons = [];
        _header.Missing.Add(await quorum is { } lack ? [lack] : Array.Empty<string>());
        foreach (Source source in _sources.OrderBy(source => source.Daemon.Name, StringComparer.Ordinal))
        {
            if (source.Evidence is { } evidence)
            {
                evidence.Name = source.Daemon.Name;
                daemons.Add(evidence);
                _header.Daemons.Add(evidence.Name);
            }
            else
            {
                _header.Absent.Add(source.Daemon);
            }

            _header.Missing.Add(source.Lacks().Select(lack => $"{source.Daemon.Name}: {lack}"));
        }

        return daemons.Count > 0
            ? new Incident(_header, daemons)
            : throw new OperatorException(
                $"no daemon has given its records ({string.Join("; ", _header.Missing.TakeLast(3))}). Run this command "
                    + "as root on a node, where it also reads the files of daemons that do not run."
            );

        Task AskAllAsync(IDaemonCaller by, IEnumerable<Source> sources, string more) =>
            ForEachAsync(
                [.. sources.Where(source => source.Answer is null)],
                source => AskAsync(by, source, more, cancellation),
                cancellation
            );
    }

    private static Task ForEachAsync(
        IEnumerable<Source> sources,
        Func<Source, Task> act,
        CancellationToken cancellation
    ) =>
        Parallel.ForEachAsync(
            sources,
            new ParallelOptions { MaxDegreeOfParallelism = AtOnce, CancellationToken = cancellation },
            (source, _) => new ValueTask(act(source))
        );

    private void AddOwnDaemons()
    {
        NodeFile? node = NodeFile.TryRead(cluster.Folder);
        foreach (DaemonEntry entry in cluster.Daemons)
        {
            var process = new DaemonProcess(cluster, entry);
            var daemon = new KnownDaemon
            {
                Name = node is not null && entry.Name is ("nbd.0" or "s3.0") ? $"{entry.Role}.{node.Name}" : entry.Name,
                Web = WebPort.Last(process.Folder)?.ToString() ?? "",
                Machine = entry.Host?.Name ?? node?.Name ?? Environment.MachineName,
            };
            Add(daemon, process);
        }

        foreach (MonitorEntry monitor in cluster.Monitors)
        {
            NodeAddress address = AddressRules.Parse(monitor.Address);
            string name = $"mon.{monitor.Name}";
            string web = PortLayout.WebAddressOf(address, AddressRules.Parse(monitor.AdminAddress))?.ToString() ?? "";
            Add(
                new KnownDaemon
                {
                    Name = name,
                    Web = web,
                    Machine = address.Host,
                    Folder = name,
                },
                null
            );
        }
    }

    private void Learn(DaemonAnswer[] answers)
    {
        _header.Map = answers.Select(answer => answer.Map).OfType<MapOutline>().MaxBy(map => map.Epoch);
        if (_header.Map is null)
        {
            _header.Missing.Add("the map and the settings: no daemon that has them answers");
        }

        // Only monitors know the addresses that daemons have really taken.
        foreach (
            KnownDaemon daemon in answers
                .OrderBy(answer => !answer.Evidence.Name.StartsWith("mon.", StringComparison.Ordinal))
                .ThenByDescending(answer => answer.Map?.Epoch ?? 0)
                .SelectMany(answer => answer.Daemons)
                .OrderBy(daemon => daemon.Web.Length == 0)
        )
        {
            Add(daemon, null);
        }
    }

    private void Add(KnownDaemon daemon, DaemonProcess? process)
    {
        // A gateway of a local cluster has another name here than at the monitors, and the same address.
        bool isKnown = _known.Contains(daemon.Name) || (process is null && _known.Contains(daemon.Web));
        if (!isKnown && IncidentFile.IsName(daemon.Name) && _sources.Count < IncidentFile.MostDaemons)
        {
            _known.Add(daemon.Name);
            _known.Add(daemon.Web.Length > 0 ? daemon.Web : daemon.Name);
            _sources.Add(new Source(daemon, process));
        }
    }

    private async Task AskAsync(IDaemonCaller caller, Source source, string more, CancellationToken cancellation)
    {
        // The port of a daemon that has ended may be somebody else's by now.
        if (source.Daemon.Web.Length > 0 && source.Process is not { Pid: null })
        {
            source.Attempts++;
            (source.Answer, source.Problem) = await caller.AskAsync(source.Daemon.Web, Query + more, cancellation);
            Keep(source, source.Answer?.Evidence);
        }
    }

    private async Task CompleteAsync(IDaemonCaller caller, Source source, CancellationToken cancellation)
    {
        if (source.Process is { } process && (source.Evidence is null || (withLogs && process.Unit is not null)))
        {
            var files = new EvidenceSource(process.Folder, withLogs ? () => ReadLog(process) : null);
            DaemonEvidence read = await files.ReadAsync(_header.SinceUnixUs, cancellation);
            read.Host = source.Daemon.Machine;
            if (source.Evidence is null)
            {
                KeepFiles(source, read, "in its folder");
            }
            else if (read.Log.Count > 0)
            {
                // The journal also has the daemon's earlier lives.
                Interlocked.Add(ref _room, IncidentFile.SizeOf(source.Evidence));
                source.Evidence.Log.Clear();
                source.Evidence.Log.Add(read.Log);
                Keep(source, source.Evidence);
            }
        }
        else if (source is { Evidence: null, Problem: not NoRoom } && FindNeighbour(source) is { } neighbour)
        {
            string query = $"{Query}&folder={Uri.EscapeDataString(source.Daemon.Folder)}";
            (DaemonAnswer? answer, string problem) = await caller.AskAsync(neighbour.Daemon.Web, query, cancellation);
            DaemonEvidence read = answer?.Evidence ?? new DaemonEvidence { Problems = { problem } };
            KeepFiles(source, read, $"through {neighbour.Daemon.Name}");
        }
    }

    // Why the daemon itself has not answered stays the first reason, whatever goes wrong with its files.
    private void KeepFiles(Source source, DaemonEvidence read, string place)
    {
        if (read.Records.IsEmpty)
        {
            source.Problem += $"; {place}: {read.Problems.FirstOrDefault("it has left no records")}";
            read.Problems.Clear();
        }

        Keep(source, read.Records.IsEmpty && read.Log.Count == 0 ? null : read);
    }

    // On an installed node, a daemon may read only the folders of daemons that have its user.
    private Source? FindNeighbour(Source source) =>
        _sources
            .OrderBy(other => other.User != source.User)
            .FirstOrDefault(other =>
                other.Answer is { } answer
                && (
                    answer.Evidence.Host == source.Daemon.Machine
                    || (
                        NodeAddress.TryParse(other.Daemon.Web, out NodeAddress web) && web.Host == source.Daemon.Machine
                    )
                )
            );

    private void Keep(Source source, DaemonEvidence? evidence)
    {
        source.Evidence = evidence;
        if (evidence is not null && Interlocked.Add(ref _room, -IncidentFile.SizeOf(evidence)) < 0)
        {
            (source.Evidence, source.Problem) = (null, NoRoom);
            evidence.Records = Google.Protobuf.ByteString.Empty;
            evidence.Log.Clear();
        }
    }

    private static string ReadLog(DaemonProcess process)
    {
        try
        {
            return process.Unit is not { } unit
                ? LogExcerpt.ReadTail(process.LogFile)
                : SystemTool.Run(
                    "journalctl",
                    "--output=short-iso-precise",
                    "--no-hostname",
                    $"--lines={LogExcerpt.MostLines}",
                    $"--unit={unit.Name}"
                );
        }
        catch (OperatorException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    // Returns what is missing, or null. It changes only fields of the header that nothing else does meanwhile.
    private async Task<string?> AskQuorumAsync(CancellationToken cancellation)
    {
        try
        {
            using AdminClient admin = await Task.Run(
                () => cluster.ConnectAdmin(new AdminClientOptions { Timeout = s_lastPatience }),
                cancellation
            );
            HealthReply health = await admin.HealthAsync(new HealthRequest(), cancellationToken: cancellation);
            _header.Health.Add(HealthNames.Of(health.Status));
            _header.Health.Add(health.Checks.Select(check => check.Code));
            if (withLogs)
            {
                var request = new LogLastRequest { Count = LogExcerpt.MostLines };
                _header.ClusterLog.Add(
                    from entry in (await admin.LogLastAsync(request, cancellationToken: cancellation)).Entries
                    where entry.TimeUnixMs * 1000 >= _header.SinceUnixUs
                    select LogExcerpt.LineOf(entry.TimeUnixMs * 1000, entry.Message, entry.Level >= LogLevel.Warn)
                );
            }

            return null;
        }
        catch (RpcException e)
        {
            return $"health and the cluster's log: the monitors do not give them ({e.Status.Detail})";
        }
    }

    private sealed class Source(KnownDaemon daemon, DaemonProcess? process)
    {
        public KnownDaemon Daemon => daemon;

        /// <summary>Equal for daemons that run as one user.</summary>
        public string User => daemon.Name.Split('.')[0] is var role and ("mon" or "osd") ? role : "gateway";

        /// <summary>Null unless the daemon belongs to this machine.</summary>
        public DaemonProcess? Process => process;

        /// <summary>What the daemon itself has answered.</summary>
        public DaemonAnswer? Answer { get; set; }

        public DaemonEvidence? Evidence { get; set; }

        /// <summary>How often the daemon itself was asked.</summary>
        public int Attempts { get; set; }

        /// <summary>Why there are no records.</summary>
        public string Problem { get; set; } =
            process is { Pid: null } ? "it does not run" : "the address of its web server is not known";

        /// <summary>What the incident lacks of this daemon, each with the reason.</summary>
        public string[] Lacks() =>
            Evidence is { } some && (some.Answered || !some.Records.IsEmpty) ? [.. some.Problems] : [Problem];
    }
}
