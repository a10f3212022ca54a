using System.Globalization;
using Google.Protobuf;
using Microsoft.AspNetCore.Http;
using Storage.Cluster;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Observability;

namespace Storage.Daemons.Web;

/// <summary>
/// Answers <c>GET /incident?seconds=N</c> with the daemon's evidence of that time; it needs no quorum. With <c>logs</c>
/// the answer has the log too, and with <c>cluster</c> the map and the other daemons. <c>folder=osd.3</c> asks for the
/// evidence of another daemon of this machine, which may be dead.
/// </summary>
internal sealed class IncidentEndpoint(DaemonContext context, Func<Task<IReadOnlyList<ScrapeTarget>>>? findTargets)
{
    public async Task ServeAsync(HttpContext call, ClusterMap? map)
    {
        IQueryCollection query = call.Request.Query;
        if (!uint.TryParse(query["seconds"].ToString(), CultureInfo.InvariantCulture, out uint seconds))
        {
            await DaemonWeb.AnswerAsync(call, 400, "say with ?seconds=N how far back the evidence shall go");
            return;
        }

        // Only names from the machine's own list become paths.
        string? folder = query["folder"];
        if (folder is not null && ClusterFile.TryRead(context.Home.Folder)?.Daemons.Any(d => d.Name == folder) != true)
        {
            await DaemonWeb.AnswerAsync(call, 404, "this machine has no such daemon");
            return;
        }

        long since = FlightRecord.Now - (seconds * 1_000_000L);
        var answer = new DaemonAnswer
        {
            Fsid = map?.Fsid.ToString() ?? "",
            Evidence = await ReadAsync(folder, since, query.ContainsKey("logs"), call.RequestAborted),
        };
        if (map is not null && query.ContainsKey("cluster"))
        {
            answer.Map = MapOutline.Of(map);
            answer.Daemons.Add(ListTargets(findTargets is null ? [] : await findTargets()).Concat(ListMembers(map)));
        }

        answer.NowUnixUs = FlightRecord.Now;
        call.Response.ContentType = "application/x-protobuf";
        await call.Response.Body.WriteAsync(answer.ToByteArray(), call.RequestAborted);
    }

    private async Task<DaemonEvidence> ReadAsync(
        string? other,
        long since,
        bool withLog,
        CancellationToken cancellation
    )
    {
        string? folder = other is null ? context.Folder : Path.Combine(context.Home.Folder, other);
        string process = context.IsPart ? "cluster" : Path.GetFileName(folder) ?? context.Name;
        string log = Path.Combine(context.Home.Folder, "log", process + ".log");
        bool hasFile = withLog && File.Exists(log);
        var source = new EvidenceSource(folder, hasFile ? () => LogExcerpt.ReadTail(log) : null)
        {
            Recorder = other is null ? context.Recorder : null,
        };
        DaemonEvidence evidence = await source.ReadAsync(since, cancellation);
        evidence.Host = context.Label.Host;
        evidence.Name = other ?? context.Name;
        if (other is null)
        {
            (evidence.Answered, evidence.Build) = (true, ProgramBuild.Own);
            evidence.Log.Add(withLog && evidence.Log.Count == 0 ? context.RecentLog.Since(since) : []);
        }
        else if (withLog && !hasFile)
        {
            evidence.Problems.Add($"its log is in the journal of {evidence.Host}; save an incident there to get it");
        }

        return evidence;
    }

    // The addresses that daemons have told the monitors.
    private static IEnumerable<KnownDaemon> ListTargets(IReadOnlyList<ScrapeTarget> targets) =>
        targets
            .GroupBy(target => target.Role is "mon" or "osd" ? target.Name : $"{target.Role}.{target.Host}")
            .SelectMany(namesakes =>
                namesakes.Select(
                    (target, i) =>
                        new KnownDaemon
                        {
                            Name = i == 0 ? namesakes.Key : $"{namesakes.Key}.{i}",
                            Web = target.Address,
                            Machine = target.Host,
                            Folder = target.Role is "mon" or "osd" ? target.Name : $"{target.Role}.{i}",
                        }
                )
            );

    // What the map alone tells. Only on nodes does the port of a web server follow from the daemon's own.
    private IEnumerable<KnownDaemon> ListMembers(ClusterMap map)
    {
        bool isNode = context.Home.Node is not null;
        foreach (MonitorInfo monitor in map.Monitors)
        {
            NodeAddress? web = PortLayout.WebAddressOf(monitor.Address, monitor.AdminAddress);
            yield return Member($"mon.{monitor.Name}", $"mon.{monitor.Name}", monitor.Address.Host, web);
        }

        foreach (OsdInfo osd in map.Osds.Where(osd => !osd.Address.IsNone))
        {
            yield return Member($"{osd.Id}", $"{osd.Id}", osd.Address.Host, isNode ? WebPort.Of(osd.Address) : null);
        }

        foreach (GatewayRecord gateway in isNode ? GatewayRecord.AllOf(map) : [])
        {
            NodeAddress? web =
                NodeAddress.TryParse(gateway.Address, out NodeAddress own) && own.Host is not ("0.0.0.0" or "::")
                    ? WebPort.Of(own)
                    : null;
            yield return Member($"{gateway.Kind}.{gateway.Host}", $"{gateway.Kind}.0", gateway.Host, web);
        }

        static KnownDaemon Member(string name, string folder, string machine, NodeAddress? web) =>
            new()
            {
                Name = name,
                Folder = folder,
                Machine = machine,
                Web = web?.ToString() ?? "",
            };
    }
}
