using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>pg</c>: placement groups.</summary>
internal static class PgCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "pg",
            "Placement groups: where they are and how they do.",
            List("ls"),
            List("dump"),
            Query(),
            ScrubCommands.OfGroup(ScrubKind.Shallow),
            ScrubCommands.OfGroup(ScrubKind.Deep),
            ScrubCommands.Repair(),
            ScrubCommands.ListInconsistent(),
            ScrubCommands.MarkUnfoundLost()
        );

    /// <summary>Writes a set of OSDs: <c>[3,0,5]</c> for copies, <c>[3s2,0s0,5s1]</c> with each OSD's shard.</summary>
    /// <param name="osds">Their numbers.</param>
    /// <param name="shards">In the same order, -1 where one is not known; empty for copies.</param>
    public static string Members(IList<int> osds, IList<int> shards)
    {
        return $"[{string.Join(',', osds.Select((osd, at) => $"{osd}{Suffix(at)}"))}]";

        string Suffix(int at) =>
            at >= shards.Count ? ""
            : shards[at] < 0 ? "s?"
            : $"s{shards[at]}";
    }

    private static Verb List(string name)
    {
        bool dump = name == "dump";
        var verb = new Verb(
            name,
            dump ? "All placement groups with every figure." : "Placement groups by pool, OSD or state.",
            $"storage pg {name}",
            $"storage pg {name} --pool volumes --state degraded"
        );
        var pool = verb.Option<string?>("--pool", "Only PGs of this pool.");
        var osd = verb.Option<string?>("--osd", "Only PGs that have this OSD in their acting or up set.");
        var primary = verb.Option<string?>("--primary", "Only PGs whose primary is this OSD.");
        var state = verb.Option<string?>("--state", "Only PGs in this state, as in degraded.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PgListRequest { Pool = run.Get(pool) ?? "", State = run.Get(state) ?? "" };
                if (run.Get(osd) is { } member)
                {
                    request.Osd = OsdName.Parse(member);
                }

                if (run.Get(primary) is { } first)
                {
                    request.Primary = OsdName.Parse(first);
                }

                PgListReply reply = await run
                    .Admin.PgListAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = dump
                        ? Terminal.Table(
                            "PG",
                            ">OBJECTS",
                            ">BYTES",
                            ">DEGRADED",
                            ">MISPLACED",
                            ">UNFOUND",
                            ">LOG",
                            "STATE",
                            "UP",
                            "ACTING",
                            "PRIMARY",
                            "VERSION",
                            ">SINCE",
                            ">STARTED",
                            ">CLEAN",
                            ">SCRUB ERRORS",
                            "SCRUBBED",
                            "DEEP-SCRUBBED"
                        )
                        : Terminal.Table(
                            "PG",
                            ">OBJECTS",
                            ">BYTES",
                            ">DEGRADED",
                            "STATE",
                            "UP",
                            "ACTING",
                            "PRIMARY",
                            "VERSION"
                        );
                    foreach (PgInfo pg in reply.Pgs)
                    {
                        string primaryName = pg.Primary < 0 ? "none" : $"osd.{pg.Primary}";
                        bool good =
                            pg.State == "active+clean"
                            || (
                                pg.State.StartsWith("active+clean+scrubbing", StringComparison.Ordinal)
                                && pg.ScrubErrors == 0
                            );
                        if (dump)
                        {
                            table.Row(
                                pg.Pgid,
                                Amount.Count(pg.Objects),
                                Amount.Bytes(pg.Bytes),
                                pg.Degraded,
                                pg.Misplaced,
                                pg.Unfound,
                                pg.LogEntries,
                                Terminal.Colored(pg.State, good),
                                Members(pg.Up, []),
                                Members(pg.Acting, pg.Shards),
                                primaryName,
                                pg.Version,
                                pg.IntervalSince,
                                pg.LastEpochStarted,
                                pg.LastEpochClean,
                                pg.ScrubErrors,
                                Time(pg.LastScrubUnixMs),
                                Time(pg.LastDeepScrubUnixMs)
                            );
                        }
                        else
                        {
                            table.Row(
                                pg.Pgid,
                                Amount.Count(pg.Objects),
                                Amount.Bytes(pg.Bytes),
                                pg.Degraded,
                                Terminal.Colored(pg.State, good),
                                Members(pg.Up, []),
                                Members(pg.Acting, pg.Shards),
                                primaryName,
                                pg.Version
                            );
                        }
                    }

                    console.Write(table);
                    console.WriteLine($"{reply.Total} pgs, epoch {reply.Epoch}");
                });
            }
        );
    }

    private static Verb Query()
    {
        var verb = new Verb("query", "Everything about one placement group, as JSON.", "storage pg query 1.a");
        var id = verb.Argument<string>("PG", "The PG, as in 2.1f.");
        return verb.Does(
            async (run, cancellation) =>
            {
                PgQueryReply reply = await run
                    .Admin.PgQueryAsync(new PgQueryRequest { Pgid = run.Get(id) }, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                Console.Out.WriteLine(reply.Json);
            }
        );
    }

    private static string Time(long unixMilliseconds) =>
        unixMilliseconds == 0 ? "never" : Amount.LocalTime(unixMilliseconds);
}
