using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Faults;
using Storage.Faults.Results;

namespace Storage.Cli.Faults;

/// <summary><c>fault</c>: hurts a local cluster on purpose, one fault at a time or a scenario with clients and a
/// verdict.</summary>
internal static class FaultCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "fault",
            "Failures on purpose, in a cluster on this machine: processes, disks, network. Everything heals by "
                + "itself.",
            FaultListing.List(),
            FaultListing.Status(),
            Heal(),
            Daemons(
                FaultKind.Kill,
                "Ends daemons as a crash would (SIGKILL); they are started again when the time is up.",
                "storage fault kill osd.1",
                "storage fault kill mon.leader --for 10s"
            ),
            Daemons(
                FaultKind.Pause,
                "Stops daemons where they are (SIGSTOP): they hold their connections and answer nothing. They go on "
                    + "when the time is up.",
                "storage fault pause osd.primary --for 10s"
            ),
            Restart(),
            OneDisk(
                FaultKind.DiskFull,
                "Makes an OSD behave as if its disk were full: it reports it, and takes no more data.",
                "storage fault disk-full osd.1 --for 20s"
            ),
            BitFlip(),
            SlowDisk(),
            HungDisk(),
            DiskError(),
            OneDisk(
                FaultKind.LostWrites,
                "Makes an OSD's disk confirm writes and drop them. When the time is up, the OSD is killed and "
                    + "started again, as after a power cut.",
                "storage fault lost-writes osd.1 --for 10s"
            ),
            OneDisk(
                FaultKind.MisdirectedWrites,
                "Makes an OSD's disk put every eighth write in the wrong place. When the time is up, the OSD is "
                    + "killed and started again.",
                "storage fault misdirected-writes osd.1 --for 10s"
            ),
            OneDisk(
                FaultKind.OldState,
                "Restarts an OSD and copies its store. When the time is up, the OSD is killed and started from "
                    + "that copy, as from a backup.",
                "storage fault old-state osd.1 --for 10s"
            ),
            Cut(),
            FaultRunCommand.Run(),
            FaultRunCommand.Check()
        );

    private static Argument<string[]> Targets(string what) =>
        new("DAEMON") { Description = $"{what}: {FaultTargets.Syntax}.", Arity = ArgumentArity.OneOrMore };

    private static Argument<string> Osd() =>
        new("OSD")
        {
            Description =
                "An OSD, as in osd.1, osd.any or osd.primary. A monitor, as in mon.leader, can have a full, slow or "
                + "hung disk, and old state.",
        };

    private static Option<string?> For(FaultKind kind) =>
        new("--for")
        {
            Description =
                $"How long, as in 500ms, 10s or 2m; default {FaultRequest.DefaultDuration(kind).TotalSeconds:0}s.",
            HelpName = "TIME",
        };

    private static Option<int?> Seed() => new("--seed") { Description = "Makes random choices repeatable." };

    private static TimeSpan Duration(Invocation run, Option<string?> option, FaultKind kind) =>
        run.Get(option) is { } text
            ? Durations.Parse(text, most: FaultRequest.LongestDuration, warn: ServiceCalls.Warn)
            : FaultRequest.DefaultDuration(kind);

    private static Verb Daemons(FaultKind kind, string description, params string[] examples)
    {
        var verb = new Verb(FaultRequest.NameOf(kind), description, examples);
        var targets = verb.Takes(Targets("Whom"));
        var duration = verb.Takes(For(kind));
        var seed = verb.Takes(Seed());
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    seed,
                    new FaultRequest
                    {
                        Kind = kind,
                        Targets = run.Get(targets),
                        Duration = Duration(run, duration, kind),
                    },
                    cancellation
                )
        );
    }

    private static Verb Restart()
    {
        var verb = new Verb(
            "restart",
            "Stops daemons in order (SIGTERM) and starts them again.",
            "storage fault restart osd.1",
            "storage fault restart osds"
        );
        var targets = verb.Takes(Targets("Whom"));
        var seed = verb.Takes(Seed());
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    seed,
                    new FaultRequest { Kind = FaultKind.Restart, Targets = run.Get(targets) },
                    cancellation
                )
        );
    }

    private static Verb OneDisk(FaultKind kind, string description, string example)
    {
        var verb = new Verb(FaultRequest.NameOf(kind), description, example);
        var osd = verb.Takes(Osd());
        var duration = verb.Takes(For(kind));
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    null,
                    new FaultRequest
                    {
                        Kind = kind,
                        Targets = [run.Get(osd)],
                        Duration = Duration(run, duration, kind),
                    },
                    cancellation
                )
        );
    }

    private static Verb BitFlip()
    {
        var verb = new Verb(
            "bit-flip",
            "Flips single bits in an OSD's block file, in 4 KiB blocks that hold data. The cluster finds them when "
                + "it reads or scrubs, and repairs them from other copies.",
            "storage fault bit-flip osd.0 --count 100 --seed 7"
        );
        var osd = verb.Takes(Osd());
        var count = verb.Option<int>("--count", "Blocks to damage, one bit in each.", byDefault: _ => 16);
        var seed = verb.Takes(Seed());
        return verb.Does(
            (run, cancellation) =>
            {
                int drawn = run.Get(seed) ?? Environment.ProcessId;
                return InjectAsync(
                    run,
                    seed,
                    new FaultRequest
                    {
                        Kind = FaultKind.BitFlip,
                        Targets = [run.Get(osd)],
                        Count = run.Get(count),
                        Seed = drawn,
                    },
                    cancellation
                );
            }
        );
    }

    private static Verb SlowDisk()
    {
        var verb = new Verb(
            "slow-disk",
            "Makes an OSD's disk slow.",
            "storage fault slow-disk osd.2 --delay 200ms --for 30s"
        );
        var osd = verb.Takes(Osd());
        var delay = verb.Option<string>("--delay", "Added to every read, write and sync.", "TIME", byDefault: _ =>
            "50ms"
        );
        var duration = verb.Takes(For(FaultKind.SlowDisk));
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    null,
                    new FaultRequest
                    {
                        Kind = FaultKind.SlowDisk,
                        Targets = [run.Get(osd)],
                        Delay = Durations.Parse(
                            run.Get(delay)!,
                            most: FaultRequest.LongestDuration,
                            warn: ServiceCalls.Warn
                        ),
                        Duration = Duration(run, duration, FaultKind.SlowDisk),
                    },
                    cancellation
                )
        );
    }

    private static Verb HungDisk()
    {
        var verb = new Verb(
            "hung-disk",
            "Makes an OSD's disk stop answering, without an error.",
            "storage fault hung-disk osd.2 --for 1m",
            "storage fault hung-disk osd.2 --kind read"
        );
        var osd = verb.Takes(Osd());
        var kind = verb.Option<string>("--kind", "Which operations hang: all, read, write or sync.", byDefault: _ =>
            "all"
        );
        var duration = verb.Takes(For(FaultKind.HungDisk));
        kind.AcceptOnlyFromAmong("all", "read", "write", "sync");
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    null,
                    new FaultRequest
                    {
                        Kind = FaultKind.HungDisk,
                        Targets = [run.Get(osd)],
                        Operation = run.Get(kind)!,
                        Duration = Duration(run, duration, FaultKind.HungDisk),
                    },
                    cancellation
                )
        );
    }

    private static Verb DiskError()
    {
        var verb = new Verb(
            "disk-error",
            "Makes an OSD's disk fail. After a failed write or sync the daemon ends, as it must; it is started again "
                + "when the time is up.",
            "storage fault disk-error osd.1 --kind write",
            "storage fault disk-error osd.1 --kind read --for 10s"
        );
        var osd = verb.Takes(Osd());
        var kind = verb.Option<string>("--kind", "Which operations fail: read, write or sync.", isRequired: true);
        var duration = verb.Takes(For(FaultKind.DiskError));
        kind.AcceptOnlyFromAmong("read", "write", "sync");
        return verb.Does(
            (run, cancellation) =>
                InjectAsync(
                    run,
                    null,
                    new FaultRequest
                    {
                        Kind = FaultKind.DiskError,
                        Targets = [run.Get(osd)],
                        Operation = run.Get(kind)!,
                        Duration = Duration(run, duration, FaultKind.DiskError),
                    },
                    cancellation
                )
        );
    }

    private static Verb Cut()
    {
        var verb = new Verb(
            "cut",
            "Cuts the network between daemons, silently: connections stay open and carry nothing, new ones are not "
                + "answered.",
            "storage fault cut osd.0 osd.1 --for 10s",
            "storage fault cut mon.leader --from-all",
            "storage fault cut osd.2 mons --one-way",
            "storage fault cut osd.1 --from-all --loss 20 --for 1m",
            "storage fault cut osd.1 --from-all --large-frames --for 1m",
            "storage fault cut host2 --from-all",
            "storage fault cut rack1 host4 --one-way"
        );
        var from = verb.Argument<string>(
            "A",
            $"One side: {FaultTargets.Syntax}; in a rehearsal also a host or a rack."
        );
        var to = verb.Argument<string>("B", "The other side.", byDefault: _ => "");
        var everyone = verb.Option<bool>("--from-all", "Cut A from everyone, daemons and clients.");
        var oneWay = verb.Option<bool>("--one-way", "Only what A sends is lost; A still hears.");
        var loss = verb.Option<int?>("--loss", "Only this share of the packets is lost, 1 to 90.", "PERCENT");
        var largeFrames = verb.Option<bool>("--large-frames", "Only large frames are lost, as with a wrong MTU.");
        var duration = verb.Takes(For(FaultKind.Cut));
        var seed = verb.Takes(Seed());
        return verb.Does(
            async (run, cancellation) =>
            {
                string? other = run.Get(to) is { Length: > 0 } named ? named : null;
                if ((other is null) != run.Get(everyone))
                {
                    throw new OperatorException(
                        "name the other side, or give --from-all: 'storage fault cut osd.0 osd.1' or 'storage fault "
                            + "cut osd.0 --from-all'."
                    );
                }

                await InjectAsync(
                    run,
                    seed,
                    new FaultRequest
                    {
                        Kind = FaultKind.Cut,
                        Targets = [run.Get(from)],
                        Peers = other is null ? [] : [other],
                        OneWay = run.Get(oneWay),
                        Defect = FaultRequest.DefectOf(run.Get(loss), run.Get(largeFrames)),
                        Duration = Duration(run, duration, FaultKind.Cut),
                    },
                    cancellation
                );
            }
        );
    }

    private static Verb Heal()
    {
        var verb = new Verb(
            "heal",
            "Undoes faults at once: paused daemons go on, dead ones are started, networks and disks are whole again.",
            "storage fault heal",
            "storage fault heal f1a2b3c4"
        );
        var id = verb.Argument<string>(
            "FAULT",
            "One fault, by the id that 'fault status' shows; default all.",
            byDefault: _ => ""
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                IReadOnlyList<string> undone = await new FaultControl(run.Cluster).HealAsync(run.Get(id), cancellation);
                run.PrintStrings(undone, undone.Count == 0 ? "nothing to heal" : string.Join('\n', undone));
            }
        );
    }

    private static async Task InjectAsync(
        Invocation run,
        Option<int?>? seed,
        FaultRequest request,
        CancellationToken cancellation
    )
    {
        Random random = seed is not null && run.Get(seed) is { } number ? new Random(number) : new Random();

        // A script times its faults, so it must not wait for a forecast.
        var control = new FaultControl(run.Cluster)
        {
            BeforeStop = OutagePrompt.HasPerson() ? run.Outages.BeforeStopAsync : null,
        };
        InjectedFault fault = await control.InjectAsync(request, run.Admin, random, cancellation);
        string time = Durations.Exact(request.Duration);
        run.Print(
            fault,
            fault.Id is null
                ? $"done: {fault.What}"
                : $"{fault.What}: {fault.Id}, heals in {time} ('storage fault heal' does it now)"
        );
    }
}
