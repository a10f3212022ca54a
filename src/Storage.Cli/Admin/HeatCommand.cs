using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Observability;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>pool heat</c>: how a pool's requests spread over its data, and what more flash would bring.</summary>
internal static class HeatCommand
{
    private const int BarWidth = 40;

    public static Verb Build()
    {
        var verb = new Verb(
            "heat",
            "Which share of a pool's data gets which share of its requests, and what more flash would bring.",
            "storage pool heat vms",
            "storage pool heat vms --flash 8TiB --json"
        );
        var pool = verb.Argument<string>("POOL", "The pool; it need not have tiers.");
        var flash = verb.Option<string?>(
            "--flash",
            "The raw size of the further flash that the advice is about; default 1TiB.",
            "SIZE"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolHeatRequest
                {
                    Pool = run.Get(pool),
                    MoreFlashBytes = run.Get(flash) is { } size
                        ? (ulong)Math.Max(1, Amount.ParseBytes(size, ServiceCalls.Warn))
                        : 0,
                };
                PoolHeatReply reply = await run.Admin.PoolHeatAsync(request, cancellationToken: cancellation);
                run.Print(reply, console => Show(console, reply));
            }
        );
    }

    private static void Show(IAnsiConsole console, PoolHeatReply heat)
    {
        console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"Pool {heat.Pool} holds {Amount.Bytes(heat.StoredBytes)} and gets {heat.RequestsPerSecond:#,0.##} "
                    + $"requests a second, on average."
            )
        );
        console.WriteLine();
        if (heat.Curve.Count > 0)
        {
            if (heat.SmallSample)
            {
                console.WriteLine("The sample is small, so the following shares are mostly chance.");
            }

            Table curve = Terminal.Table(">HOTTEST DATA", ">BYTES", ">REQUESTS", "");
            foreach (HeatPoint point in heat.Curve)
            {
                curve.Row(
                    Amount.Share(point.DataShare),
                    Amount.Bytes(point.Bytes),
                    Amount.Share(point.RequestShare),
                    heat.SmallSample ? "" : new string('#', (int)Math.Round(point.RequestShare * BarWidth))
                );
            }

            console.Write(curve);
            console.WriteLine();
        }

        console.Write(TierCommands.TableOf(heat.Tiers, heat.Paused));
        console.WriteLine();
        foreach (string line in HeatAdvice.SentencesOf(heat))
        {
            console.WriteLine(line);
        }
    }
}
