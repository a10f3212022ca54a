using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary>Verbs about scrub, damage and lost objects, for the groups <c>pg</c>, <c>osd</c> and <c>pool</c>.</summary>
internal static class ScrubCommands
{
    /// <summary><c>pg scrub</c>, <c>pg deep-scrub</c>.</summary>
    public static Verb OfGroup(ScrubKind kind)
    {
        var verb = new Verb(NameOf(kind), $"{What(kind)} of placement groups now.", ExamplesOf(kind));
        var targets = verb.Takes(TargetsArgument());
        return verb.Does(
            (run, cancellation) => OrderAsync(run, run.Get(targets), new PgScrubRequest { Kind = kind }, cancellation)
        );
    }

    /// <summary><c>pg repair</c>.</summary>
    public static Verb Repair()
    {
        var verb = new Verb(
            "repair",
            "Deep-scrubs placement groups and replaces every copy that is certainly bad; objects that should not "
                + "exist are removed.",
            [.. ExamplesOf(ScrubKind.Repair), "storage pg repair 2.1f --trust osd.3"]
        );
        var targets = verb.Takes(TargetsArgument());
        var trust = verb.Option<string?>(
            "--trust",
            "An OSD whose copies are right where neither checksums, the log nor a majority tell; for one PG only."
        );
        return verb.Does(
            (run, cancellation) =>
            {
                var request = new PgScrubRequest { Kind = ScrubKind.Repair };
                if (run.Get(trust) is { } osd)
                {
                    request.TrustedOsd = OsdName.Parse(osd);
                }

                return OrderAsync(run, run.Get(targets), request, cancellation);
            }
        );
    }

    /// <summary><c>osd scrub</c>, <c>osd deep-scrub</c>, <c>osd repair</c>.</summary>
    public static Verb OfOsd(ScrubKind kind)
    {
        var verb = new Verb(
            NameOf(kind),
            $"{What(kind)} of all placement groups whose primary the OSD is.",
            $"storage osd {NameOf(kind)} 3",
            $"storage osd {NameOf(kind)} all"
        );
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3, or all.", ArgumentArity.OneOrMore);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PgScrubRequest { Kind = kind };
                if (run.Get(osds) is ["all"])
                {
                    request.All = true;
                }
                else
                {
                    request.Osds.Add(run.Get(osds).Select(OsdName.Parse));
                }

                Print(
                    run,
                    await run.Admin.PgScrubAsync(request, cancellationToken: cancellation).ConfigureAwait(false),
                    kind
                );
            }
        );
    }

    /// <summary><c>pool scrub</c>, <c>pool deep-scrub</c>.</summary>
    public static Verb OfPool(ScrubKind kind)
    {
        var verb = new Verb(
            NameOf(kind),
            $"{What(kind)} of all placement groups of a pool.",
            $"storage pool {NameOf(kind)} volumes"
        );
        var pool = verb.Argument<string>("POOL", "The pool's name.");
        return verb.Does(
            async (run, cancellation) =>
                Print(
                    run,
                    await run
                        .Admin.PgScrubAsync(
                            new PgScrubRequest { Kind = kind, Pool = run.Get(pool) },
                            cancellationToken: cancellation
                        )
                        .ConfigureAwait(false),
                    kind
                )
        );
    }

    /// <summary><c>pg list-inconsistent</c>.</summary>
    public static Verb ListInconsistent()
    {
        var verb = new Verb(
            "list-inconsistent",
            "The objects that scrub found wrong: whose copies, and what about them. As JSON.",
            "storage pg list-inconsistent 2.1f"
        );
        var id = verb.Argument<string>("PG", "The PG, as in 2.1f.");
        return verb.Does(
            async (run, cancellation) =>
            {
                PgQueryReply reply = await run
                    .Admin.PgListInconsistentAsync(
                        new PgQueryRequest { Pgid = run.Get(id) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                Console.Out.WriteLine(reply.Json);
            }
        );
    }

    /// <summary><c>pg mark-unfound-lost</c>.</summary>
    public static Verb MarkUnfoundLost()
    {
        var verb = new Verb(
            "mark-unfound-lost",
            "Gives up objects whose newest version no OSD has any more.",
            "storage pg mark-unfound-lost 2.1f revert --yes-i-really-mean-it"
        );
        var id = verb.Argument<string>("PG", "The PG, as in 2.1f.");
        var mode = verb.Argument<string>(
            "MODE",
            "For objects of which no block is left. revert: back to an older version, if there is one; "
                + "delete: they are gone."
        );
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Confirm: the newest versions of these objects are given up for good."
        );
        mode.AcceptOnlyFromAmong("revert", "delete");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PgMarkUnfoundLostRequest
                {
                    Pgid = run.Get(id),
                    Mode = run.Get(mode) == "revert" ? UnfoundMode.Revert : UnfoundMode.Delete,
                    Confirmed = run.Get(sure),
                };
                ChangeReply reply = await run
                    .Admin.PgMarkUnfoundLostAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, reply.Message);
                await Monitoring.LossCommands.FollowUpAsync(run, request.Pgid, cancellation);
            }
        );
    }

    /// <summary><c>osd clear-errors</c>.</summary>
    public static Verb ClearErrors()
    {
        var verb = new Verb(
            "clear-errors",
            "Counts an OSD's read errors and repairs from now on, as after its disk was seen to.",
            "storage osd clear-errors 3"
        );
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3.", ArgumentArity.OneOrMore);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new OsdIdsRequest();
                request.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                OsdIdsReply reply = await run
                    .Admin.OsdClearErrorsAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, $"{string.Join(", ", reply.Changed.Select(osd => $"osd.{osd}"))} counts from now on");
            }
        );
    }

    private static Argument<string[]> TargetsArgument() =>
        new("PG")
        {
            Description = "PGs, as in 2.1f; a pool's name; osd.3 for those whose primary it is; or all.",
            Arity = ArgumentArity.OneOrMore,
        };

    private static string[] ExamplesOf(ScrubKind kind)
    {
        string verb = $"storage pg {NameOf(kind)}";
        return [$"{verb} 2.1f", $"{verb} volumes", $"{verb} osd.3", $"{verb} all"];
    }

    private static async Task OrderAsync(
        Invocation run,
        string[] targets,
        PgScrubRequest request,
        CancellationToken cancellation
    )
    {
        PgScrubReply reply = await ScrubOrders.OrderAsync(run.Admin, targets, request, cancellation);
        Print(run, reply, request.Kind);
    }

    private static string NameOf(ScrubKind kind) =>
        kind switch
        {
            ScrubKind.Deep => "deep-scrub",
            ScrubKind.Repair => "repair",
            _ => "scrub",
        };

    private static string What(ScrubKind kind) =>
        kind switch
        {
            ScrubKind.Deep => "Deep scrub (all data is read and compared)",
            ScrubKind.Repair => "Repair (deep scrub; what is certainly bad is replaced or removed)",
            _ => "Scrub (what copies say of themselves is compared)",
        };

    private static void Print(Invocation run, PgScrubReply reply, ScrubKind kind)
    {
        string failed = reply.Failures.Count == 0 ? "" : $"; not {string.Join("; ", reply.Failures)}";
        run.Print(reply, console =>
        {
            console.WriteLine($"{NameOf(kind)} of {reply.Instructed.Count} pgs ordered{failed}");
            console.WriteLine(
                "'storage pg ls --state scrubbing' shows those under way, 'storage pg dump' when each was scrubbed last"
            );
            console.WriteLine("a pg waits until it is clean, and forgets the order if its primary restarts or changes");
        });
    }
}
