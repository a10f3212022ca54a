using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>pool tier</c>: add, list, drain and pause the tiers of a pool.</summary>
internal static class TierCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "tier",
            "Tiers of a pool: hot data moves to the fast one, and cold data to the slow one.",
            Add(),
            List(),
            Drain(),
            Cancel(),
            Pause("pause", "Stops all background moves between a pool's tiers, also those of a conversion."),
            Pause("resume", "Lets objects move between a pool's tiers again.")
        );

    /// <summary>Reads <c>CLASS:REDUNDANCY</c>; the monitors judge both parts.</summary>
    /// <exception cref="OperatorException">It has another form.</exception>
    public static PoolTierSpec ParseTier(string text) =>
        text.Split(':') is [{ Length: > 0 } deviceClass, { Length: > 0 } redundancy]
            ? new PoolTierSpec { DeviceClass = deviceClass, Redundancy = redundancy }
            : throw new OperatorException(
                $"'{text}' is no tier: give a device class and copies or a code, as in ssd:3 or hdd:4+2."
            );

    /// <summary>The option with which a command follows a drain to its end.</summary>
    public static Option<bool> WaitOption(string what) =>
        new("--wait") { Description = $"Show progress until {what} has ended. It goes on if you interrupt this." };

    /// <summary>The line on a pool's drain or conversion.</summary>
    public static string ActivityOf(PoolInfo pool) => $"Pool {pool.Name} {pool.TierActivity}.";

    /// <summary>The table of a pool's tiers.</summary>
    public static Table TableOf(IReadOnlyCollection<PoolTierInfo> tiers, bool isPaused)
    {
        Table table = Terminal.Table(
            "TIER",
            ">SIZE",
            ">PGS",
            ">OBJECTS",
            ">STORED",
            ">AVAIL",
            ">HITS",
            ">MOVING",
            ">WENT UP",
            ">WENT DOWN",
            "STATE"
        );
        foreach (PoolTierInfo tier in tiers)
        {
            string?[] states =
            [
                tier.Directory && tiers.Count > 1 ? "directory" : null,
                tier.Draining ? "draining" : null,
                isPaused ? "paused" : null,
            ];
            table.Row(
                tier.Name,
                tier.Redundancy,
                tier.PgNum,
                Amount.Count(tier.Objects),
                Amount.Bytes(tier.StoredBytes),
                Amount.Bytes(tier.AvailableBytes),
                tiers.Any(one => one.HitRate > 0) ? Amount.Share(tier.HitRate) : "-",
                Amount.Bytes(tier.MovingBytes),
                Amount.Bytes(tier.PromotedBytes),
                Amount.Bytes(tier.DemotedBytes),
                string.Join(", ", states.OfType<string>())
            );
        }

        return table;
    }

    private static Argument<string> Pool() => new("POOL") { Description = "The pool." };

    private static Argument<string> Tier() => new("TIER") { Description = "The tier's name in 'pool tier ls'." };

    private static Verb Add()
    {
        var verb = new Verb(
            "add",
            "Adds a tier to a pool, which may have data.",
            "storage pool tier add vms nvme:3",
            "storage pool tier add vms archive:8+3 --below hdd"
        );
        var pool = verb.Takes(Pool());
        var tier = verb.Argument<string>(
            "CLASS:REDUNDANCY",
            "A device class (or any) with copies or a code, such as nvme:3 or hdd:4+2."
        );
        var above = verb.Option<string?>(
            "--above",
            "The new tier is faster than this one. Default: nvme, ssd, hdd, and copies above a code.",
            "TIER"
        );
        var below = verb.Option<string?>("--below", "The new tier is slower than this one.", "TIER");
        var pgs = verb.Option<uint>("--pg-num", "Placement groups; default 32, and more as it fills.");
        var domain = verb.Option<string?>("--failure-domain", "Default: that of the pool.");
        var rule = verb.Option<string?>("--rule", "A CRUSH rule of that class, by name.");
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Add it also if it has one copy, or fewer places than copies or shards."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTierAddRequest
                {
                    Pool = run.Get(pool),
                    Tier = new PoolTierSpec(ParseTier(run.Get(tier)))
                    {
                        PgNum = run.Get(pgs),
                        FailureDomain = run.Get(domain) ?? "",
                        Rule = run.Get(rule) ?? "",
                    },
                    Above = run.Get(above) ?? "",
                    Below = run.Get(below) ?? "",
                    Confirmed = run.Get(sure),
                };
                PoolTierReply reply = await run.Admin.PoolTierAddAsync(request, cancellationToken: cancellation);
                Print(run, reply, $"pool {request.Pool} has the tier {run.Get(tier)}");
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "A pool's tiers, fastest first.", "storage pool tier ls vms");
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolHeatRequest { Pool = run.Get(pool) };
                PoolHeatReply reply = await run.Admin.PoolHeatAsync(request, cancellationToken: cancellation);
                run.Print(reply.Tiers, console => console.Write(TableOf(reply.Tiers, reply.Paused)));
            }
        );
    }

    private static Verb Drain()
    {
        var verb = new Verb(
            "drain",
            "Moves all objects of a tier to the others, and then removes the tier.",
            "storage pool tier drain vms nvme --wait"
        );
        var pool = verb.Takes(Pool());
        var tier = verb.Takes(Tier());
        var wait = verb.Takes(WaitOption("the drain"));
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Drain it also if the other tiers seem to have too little room."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTierDrainRequest
                {
                    Pool = run.Get(pool),
                    Tier = run.Get(tier),
                    Confirmed = run.Get(sure),
                };
                await MovePreview.ShowAsync(run, $"pool tier drain {request.Pool} {request.Tier}", cancellation);
                PoolTierReply reply = await run.Admin.PoolTierDrainAsync(request, cancellationToken: cancellation);
                Print(run, reply, $"pool {request.Pool} drains its tier {request.Tier}");
                if (run.Get(wait))
                {
                    await DrainWatch.AwaitAsync(run, request.Pool, request.Tier, cancellation);
                }
            }
        );
    }

    private static Verb Cancel()
    {
        var verb = new Verb("cancel", "Ends the drain of a tier, which stays.", "storage pool tier cancel vms nvme");
        var pool = verb.Takes(Pool());
        var tier = verb.Takes(Tier());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTierDrainRequest
                {
                    Pool = run.Get(pool),
                    Tier = run.Get(tier),
                    Cancel = true,
                };
                PoolTierReply reply = await run.Admin.PoolTierDrainAsync(request, cancellationToken: cancellation);
                Print(run, reply, $"pool {request.Pool} keeps its tier {request.Tier}");
            }
        );
    }

    private static Verb Pause(string name, string description)
    {
        var verb = new Verb(name, description, $"storage pool tier {name} vms");
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTierPauseRequest { Pool = run.Get(pool), Paused = name == "pause" };
                PoolTierReply reply = await run.Admin.PoolTierPauseAsync(request, cancellationToken: cancellation);
                Print(run, reply, $"the moves of pool {request.Pool} {(request.Paused ? "are paused" : "go on")}");
            }
        );
    }

    private static void Print(Invocation run, PoolTierReply reply, string state) =>
        run.Print(
            reply,
            string.Join(
                '\n',
                PoolCommands
                    .Sentences(reply.Summary, reply.Warnings)
                    .Prepend($"{state} ({(reply.Changed ? "" : "unchanged, ")}epoch {reply.Epoch})")
            )
        );
}
