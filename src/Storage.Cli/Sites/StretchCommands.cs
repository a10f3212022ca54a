using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Osds;
using Storage.Rpc.Admin;

namespace Storage.Cli.Sites;

/// <summary><c>storage cluster stretch</c>.</summary>
internal static class StretchCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "stretch",
            "One cluster over two sites and a tiebreaker.",
            Enable(),
            new Verb("status", "Where writes are now.", "storage cluster stretch status").Does(ShowAsync),
            Disable()
        );

    private static Verb Enable()
    {
        var verb = new Verb(
            "enable",
            "Measures the round trip, and gives all pools two copies at each site. Again: changes the settings.",
            "storage cluster stretch enable --sites dc1,dc2 --tiebreaker mon-e"
        );
        var sites = verb.Option<string>(
            "--sites",
            "Two buckets of 'osd tree'. Writes from the first take one round trip, from the second two.",
            isRequired: true
        );
        var tiebreaker = verb.Option<string>("--tiebreaker", "The monitor at a third place.", isRequired: true);
        var loss = verb.Option<string?>(
            "--on-site-loss",
            "pause, the default: a disk that fails at the remaining site stops its PGs. protect: that site "
                + "makes a third copy at once."
        );
        var monitors = verb.Option<string[]>(
            "--monitor",
            "Where a monitor is, unless a host with OSDs has its name.",
            "NAME=SITE"
        );
        var limit = verb.Option<string>("--max-round-trip", "Between the sites; up to 100ms.", byDefault: _ => "10ms");
        loss.AcceptOnlyFromAmong("pause", "protect");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new StretchEnableRequest
                {
                    Sites = { run.Get(sites)!.Split(',', StringSplitOptions.TrimEntries) },
                    Tiebreaker = run.Get(tiebreaker),
                    OnSiteLoss = run.Get(loss) ?? "",
                    MaxRoundTripMs = Durations.Parse(run.Get(limit)!, warn: ServiceCalls.Warn).TotalMilliseconds,
                };
                foreach (
                    string[] pair in (run.Get(monitors) ?? [])
                        .SelectMany(text => text.Split(','))
                        .Select(text => text.Split('='))
                )
                {
                    request.MonitorSites[pair[0]] = pair is [_, var site]
                        ? site
                        : throw new OperatorException("write --monitor NAME=SITE.");
                }

                await run.Admin.StretchEnableAsync(request, cancellationToken: cancellation);
                await ShowAsync(run, cancellation);
            }
        );
    }

    private static Verb Disable()
    {
        var verb = new Verb(
            "disable",
            "Returns to three copies on any hosts. OSDs of a lost site are marked out.",
            "storage cluster stretch disable --yes-i-really-mean-it"
        );
        var sure = verb.Option<bool>("--yes-i-really-mean-it", "Required.");
        return verb.Does(
            async (run, cancellation) =>
            {
                await run.Admin.StretchDisableAsync(
                    new StretchDisableRequest { Confirmed = run.Get(sure) },
                    cancellationToken: cancellation
                );
                await ShowAsync(run, cancellation);
                if (await OsdDrain.FindObstacleAsync(run.Admin, cancellation) is { } obstacle)
                {
                    ServiceCalls.Warn($"{obstacle}. Until then, no node or OSD can be removed.");
                }
            }
        );
    }

    private static async Task ShowAsync(Invocation run, CancellationToken cancellation)
    {
        StretchStatusReply status = await run.Admin.StretchStatusAsync(
            new StatusRequest(),
            cancellationToken: cancellation
        );
        run.Print(status, console =>
        {
            console.WriteLine(
                status.State switch
                {
                    "both" when status.PoolsAtOneSite.Count > 0 =>
                        "both: every write is at both sites, except in the pools that a site cannot hold: "
                            + $"{string.Join(", ", status.PoolsAtOneSite)}; see 'storage health'",
                    "both" => "both: every write is at both sites",
                    "alone" when status.PgsDown > 0 =>
                        $"alone: only {status.Ahead} is in use, but {status.PgsDown} PGs do not serve, because their "
                            + "newest writes may be only at the other site: bring that site back, and see "
                            + "'storage health'",
                    "alone" => $"alone: writes are at {status.Ahead} only",
                    "filling" => "filling: not all data is at both sites yet",
                    _ => "off: the cluster is not stretched",
                }
            );
            if (status.Sites.Count > 0)
            {
                string tiebreaker =
                    status.Tiebreaker.Length > 0
                        ? $"tiebreaker mon.{status.Tiebreaker}"
                        : "no tiebreaker (see 'storage health')";
                console.WriteLine(
                    $"round trip {Time(status.RoundTripMs)}, {tiebreaker}, on site loss {status.OnSiteLoss}"
                );
                console.Write(
                    status.Sites.Aggregate(
                        Terminal.Table("SITE", ">COPIES", ">OSDS UP", "MONITORS", ">TO TIEBREAKER"),
                        (table, site) =>
                            table.Row(
                                site.Name,
                                site.Copies,
                                $"{site.OsdsUp} of {site.Osds}",
                                string.Join(',', site.Monitors),
                                Time(site.TiebreakerRoundTripMs)
                            )
                    )
                );
            }
        });
    }

    private static string Time(double milliseconds) =>
        milliseconds > 0 ? FormattableString.Invariant($"{milliseconds:0.0#} ms") : "unknown";
}
