using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>balancer</c>: evens out PGs over OSDs.</summary>
internal static class BalancerCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "balancer",
            "Evens out PGs and primaries over OSDs by exceptions to CRUSH (upmap).",
            Status(),
            Plan("plan", "Shows what would move, and how even it would be then; changes nothing.", execute: false),
            Plan("run", "Makes the moves; their data moves in the background.", execute: true),
            Switch(
                "on",
                "Lets the monitors balance by themselves: a few moves at a time, while every PG is clean. So it is "
                    + "in new clusters.",
                "on"
            ),
            Switch("off", "Leaves balancing to the operator.", "off")
        );

    private static Verb Status() =>
        new Verb(
            "status",
            "Whether the monitors balance by themselves, what they are at, and how even the OSDs are.",
            "storage balancer status"
        ).Does(
            async (run, cancellation) =>
            {
                BalanceReply reply = await run
                    .Admin.BalanceAsync(new BalanceRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    console.WriteLine($"automatic:  {(reply.Automatic ? "on, " : "")}{reply.AutomaticState}");
                    console.WriteLine(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"evenness:   farthest from its share: {reply.WorstBefore:0.0} pgs; 'balancer run' would "
                                + $"bring it to {reply.WorstAfter:0.0} with {reply.Moves.Count} moves, and change "
                                + $"{reply.PrimaryMoves.Count} primaries"
                        )
                    );
                    console.WriteLine(
                        $"exceptions: {reply.ExceptionPgs} pgs lie elsewhere than CRUSH alone would have them, and "
                            + $"{reply.ExceptionPrimaries} have another primary"
                    );
                    WritePools(console, reply, withAfter: false);
                });
            }
        );

    private static Verb Plan(string name, string description, bool execute)
    {
        var verb = new Verb(name, description, $"storage balancer {name}", $"storage balancer {name} --most 10");
        var most = verb.Option<uint>("--most", "Move at most so many PGs, and as many primaries.");
        return verb.Does(
            async (run, cancellation) =>
            {
                if (execute && run.Get(most) == 0)
                {
                    await MovePreview.ShowAsync(run, "balancer run", cancellation);
                }

                BalanceReply reply = await run
                    .Admin.BalanceAsync(
                        new BalanceRequest { Execute = execute, MostMoves = run.Get(most) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    if (reply.Moves.Count + reply.PrimaryMoves.Count > 0)
                    {
                        Table shares = Terminal.Table(
                            "OSD",
                            ">PGS",
                            ">AFTER",
                            ">SHARE",
                            ">PRIMARIES",
                            ">AFTER",
                            ">SHARE"
                        );
                        foreach (BalanceShare share in reply.Shares)
                        {
                            shares.Row(
                                $"osd.{share.Osd}",
                                share.Pgs,
                                share.PgsAfter,
                                share.Share.ToString("0.0", CultureInfo.InvariantCulture),
                                share.Primaries,
                                share.PrimariesAfter,
                                share.PrimaryShare.ToString("0.0", CultureInfo.InvariantCulture)
                            );
                        }

                        console.Write(shares);
                        foreach (BalanceMove move in reply.Moves)
                        {
                            console.WriteLine($"pg {move.Pgid}: osd.{move.From} -> osd.{move.To}");
                        }

                        foreach (BalanceMove move in reply.PrimaryMoves)
                        {
                            console.WriteLine($"pg {move.Pgid}: primary osd.{move.From} -> osd.{move.To}");
                        }

                        WritePools(console, reply, withAfter: true);
                    }

                    console.WriteLine(reply.Summary);
                });
            }
        );
    }

    private static void WritePools(IAnsiConsole console, BalanceReply reply, bool withAfter)
    {
        Table table = Terminal.Table("POOL", ">PGS", ">MOST COPIES", ">MOST PRIMARIES", ">USABLE WRITES");
        foreach (BalancePool pool in reply.Pools)
        {
            table.Row(
                pool.Pool,
                pool.PgNum,
                Cell(one => one.BusiestCopies),
                Cell(one => one.BusiestPrimaries),
                Cell(one => one.UsableShare)
            );

            string Cell(Func<BalanceEvenness, double> figure) =>
                Percent(figure(pool.Before)) + (withAfter ? $" -> {Percent(figure(pool.After))}" : "");
        }

        if (reply.Pools.Count > 0)
        {
            console.Write(table);
        }

        static string Percent(double share) => share.ToString("P0", CultureInfo.InvariantCulture);
    }

    private static Verb Switch(string name, string description, string value) =>
        new Verb(name, description, $"storage balancer {name}").Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run
                    .Admin.ConfigSetAsync(
                        new ConfigSetRequest
                        {
                            Section = "mon",
                            Key = Cluster.KnownSettings.Balancer.Name,
                            Value = value,
                        },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, $"balancer is {name}"));
            }
        );
}
