using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Rpc.Admin;

namespace Storage.Cli.Monitoring;

/// <summary><c>ops slow</c>: clients' operations that wait, and for what.</summary>
internal static class OperationCommands
{
    public static Command Build() => StorageCommand.Group("ops", "Clients' operations in the OSDs.", Slow());

    private static Verb Slow()
    {
        var verb = new Verb(
            "slow",
            "Operations that wait now, each with its stage and the disks that it waits for. Live on a terminal.",
            "storage ops slow",
            "storage ops slow --older-than 1s --json"
        );
        var age = verb.Option<string>("--older-than", "What counts as slow, up to 1d.", "TIME", byDefault: _ =>
            "100ms"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SlowOpsRequest
                {
                    OlderThanMs = (uint)
                        Durations
                            .Parse(run.Get(age)!, most: TimeSpan.FromDays(1), warn: ServiceCalls.Warn)
                            .TotalMilliseconds,
                };
                if (!run.Json && !Console.IsOutputRedirected)
                {
                    await Terminal.RedrawAsync(
                        run,
                        TimeSpan.FromSeconds(1),
                        async page =>
                            Print(
                                page,
                                await run.Admin.SlowOpsAsync(request, cancellationToken: cancellation),
                                most: 15
                            ),
                        cancellation
                    );
                }

                SlowOpsReply reply = await run.Admin.SlowOpsAsync(request, cancellationToken: cancellation);
                run.Print(reply, console => Print(console, reply, int.MaxValue));
            }
        );
    }

    private static void Print(IAnsiConsole console, SlowOpsReply reply, int most)
    {
        Table table = Terminal.Table(">AGE", "PRIMARY", "PG", "KIND", "~CLIENT", "STAGE", "~WHY", "~DISK");
        foreach (SlowOperation one in reply.Operations.OrderByDescending(one => one.Seconds).Take(most))
        {
            table.Row(
                $"{one.Seconds:0.00} s",
                $"osd.{one.Osd}",
                one.Pgid,
                one.Write ? "write" : "read",
                one.Client,
                one.Stage,
                one.Why,
                string.Join(", ", one.Disks)
            );
        }

        console.Write(table);
        console.WriteLine(string.Join('\n', [$"{reply.Total} slow operations", .. reply.Failures]));
        if (
            reply
                .Operations.SelectMany(one => one.WaitsFor)
                .CountBy(osd => osd)
                .OrderByDescending(some => some.Value)
                .ToArray()
            is [var worst, ..]
        )
        {
            console.WriteLine(
                $"most wait for osd.{worst.Key}: 'storage osd perf' tells whether it is its disk or its network"
            );
        }
    }
}
