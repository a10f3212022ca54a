using System.CommandLine;
using System.Globalization;
using Grpc.Core;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Cli.Nodes;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>osd</c>: the OSDs, and the OSD daemon itself.</summary>
internal static class OsdCommands
{
    private static readonly Option<bool> s_mended = new("--mended")
    {
        Description = "The cause is removed: only forget their relapses, so that they come back once they are sound.",
    };

    public static Command Build() =>
        StorageCommand.Group(
            "osd",
            "OSDs: state and placement, and the daemon itself.",
            Tree(),
            Dump(),
            Usage(),
            OsdPerf.Build(),
            OsdMaintenance.Identify(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Add(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Replace(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.ReplaceFast(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Remove(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Activate(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Deactivate(),
            NativeCommand.IsRunning ? null : OsdDiskCommands.Convert(),
            NativeCommand.IsRunning ? null : RecoveryCommands.Unlock(),
            Change(
                "out",
                "Takes OSDs out of data placement; their data moves elsewhere.",
                (admin, request, cancellation) => admin.OsdOutAsync(request, cancellationToken: cancellation)
            ),
            Change("in", "Puts OSDs back into data placement.", (admin, request, cancellation) =>
                admin.OsdInAsync(request, cancellationToken: cancellation)
            ),
            Change(
                "down",
                "Marks OSDs down; one that lives comes up again by itself.",
                (admin, request, cancellation) => admin.OsdDownAsync(request, cancellationToken: cancellation)
            ),
            Change(
                "trust",
                "Takes back OSDs that the monitors have marked down as sick.",
                (admin, request, cancellation) => admin.OsdTrustAsync(request, cancellationToken: cancellation)
            ),
            OsdMaintenance.OkToStop(),
            OsdMaintenance.SafeToDestroy(),
            OsdMaintenance.Purge(),
            Lost(),
            ScrubCommands.OfOsd(ScrubKind.Shallow),
            ScrubCommands.OfOsd(ScrubKind.Deep),
            ScrubCommands.OfOsd(ScrubKind.Repair),
            ScrubCommands.ClearErrors(),
            Reweight("Sets how far an OSD is in, 0 to 1.", crush: false),
            Flag(
                "set",
                "Sets a flag of the cluster: noout, nodown, noup, noin, norecover, nobackfill, norebalance, noscrub, "
                    + "nodeep-scrub, pause.",
                (admin, request, cancellation) => admin.OsdSetFlagAsync(request, cancellationToken: cancellation)
            ),
            Flag("unset", "Clears a flag of the cluster.", (admin, request, cancellation) =>
                admin.OsdUnsetFlagAsync(request, cancellationToken: cancellation)
            ),
            BlocklistCommands.Build(),
            NativeCommand.IsRunning ? null : OsdMkfs.Build(),
            NativeCommand.IsRunning ? null : OsdRunVerb.Run()
        );

    private static Argument<string> OsdArgument() => new("OSD") { Description = "An OSD, as 3 or osd.3." };

    private static Verb Tree() =>
        new Verb("tree", "The CRUSH hierarchy with each OSD's state.", "storage osd tree").Does(
            async (run, cancellation) =>
            {
                OsdTreeReply reply = await run
                    .Admin.OsdTreeAsync(new OsdTreeRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(">ID", "CLASS", ">WEIGHT", "TYPE NAME", "STATUS", ">REWEIGHT");
                    foreach (OsdTreeNode node in reply.Nodes.Concat(reply.Stray))
                    {
                        bool device = node.Id >= 0;
                        string indent = new(' ', (int)node.Depth * 4);
                        table.Row(
                            node.Id,
                            node.DeviceClass,
                            node.CrushWeight.ToString("0.00000", CultureInfo.InvariantCulture),
                            indent + (device ? node.Name : $"{node.Type} {node.Name}"),
                            !device ? ""
                                : node.Exists ? Terminal.Colored(node.Up ? "up" : "down", node.Up)
                                : "none",
                            device ? node.Reweight.ToString("0.00000", CultureInfo.InvariantCulture) : ""
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Dump() =>
        new Verb("dump", "Each OSD's entry in the cluster map.", "storage osd dump", "storage osd dump --json").Does(
            async (run, cancellation) =>
            {
                OsdDumpReply reply = await run
                    .Admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    console.WriteLine(
                        $"epoch {reply.Epoch}, fsid {reply.Fsid}, flags "
                            + $"{(reply.Flags.Count == 0 ? "none" : string.Join(',', reply.Flags))}"
                    );
                    console.WriteLine(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"nearfull {reply.NearfullRatio}, backfillfull {reply.BackfillfullRatio}, full "
                                + $"{reply.FullRatio}"
                        )
                    );
                    Table table = Terminal.Table(
                        "OSD",
                        "STATUS",
                        "IN",
                        ">WEIGHT",
                        ">UP FROM",
                        ">UP THRU",
                        ">DOWN AT",
                        "ADDRESS",
                        "UUID"
                    );
                    foreach (OsdInfo osd in reply.Osds)
                    {
                        table.Row(
                            $"osd.{osd.Id}",
                            Terminal.Colored(osd.Up ? "up" : "down", osd.Up),
                            Terminal.Colored(osd.In ? "in" : "out", osd.In),
                            osd.Reweight,
                            osd.UpFrom,
                            osd.UpThru,
                            osd.DownAt,
                            osd.Address,
                            osd.Uuid
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Usage() =>
        new Verb("df", "Space for data and for the database, and PGs, of each OSD.", "storage osd df").Does(
            async (run, cancellation) =>
            {
                OsdDumpReply reply = await run
                    .Admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(
                        "OSD",
                        "CLASS",
                        ">WEIGHT",
                        ">SIZE",
                        ">USED",
                        ">AVAIL",
                        ">%USE",
                        ">PGS",
                        ">PRIMARY",
                        ">COMMIT",
                        "STATUS",
                        ">DB-USED",
                        ">DB-AVAIL",
                        ">MEMORY"
                    );
                    foreach (OsdInfo osd in reply.Osds)
                    {
                        table.Row(
                            $"osd.{osd.Id}",
                            osd.DeviceClass,
                            osd.CrushWeight.ToString("0.00000", CultureInfo.InvariantCulture),
                            Amount.Bytes(osd.TotalBytes),
                            Amount.Bytes(osd.UsedBytes),
                            Amount.Bytes(osd.AvailableBytes),
                            Amount.Percent(osd.UsedBytes, osd.TotalBytes),
                            osd.Pgs,
                            osd.PrimaryPgs,
                            osd.CommitLatencyMs.ToString("0.00 'ms'", CultureInfo.InvariantCulture),
                            Terminal.Colored(osd.Up ? "up" : "down", osd.Up),
                            osd.Database is null ? "-" : Amount.Bytes(osd.Database.UsedBytes),
                            osd.Database is null
                                ? "-"
                                : Terminal.Colored(
                                    Amount.Bytes(osd.Database.AvailableBytes),
                                    osd.Database.State == "ok"
                                ),
                            osd.Memory is null ? "-" : Amount.Bytes(osd.Memory.TargetBytes)
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Change(
        string name,
        string description,
        Func<AdminClient, OsdIdsRequest, CancellationToken, AsyncUnaryCall<OsdIdsReply>> call
    )
    {
        var verb = new Verb(name, description, $"storage osd {name} 3", $"storage osd {name} osd.1 osd.2");
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3.", ArgumentArity.OneOrMore);
        if (name == "out")
        {
            verb.Add(Changes.Sure);
        }
        else if (name == "trust")
        {
            verb.Add(s_mended);
        }

        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new OsdIdsRequest { Confirmed = run.Get(Changes.Sure), Mended = run.Get(s_mended) };
                request.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                if (name is "in" or "out")
                {
                    await MovePreview.ShowAsync(run, $"osd {name} {string.Join(' ', request.Osds)}", cancellation);
                }

                OsdIdsReply reply = await call(run.Admin, request, cancellation).ConfigureAwait(false);
                run.Print(reply, ChangeText.OfMarking(reply, name));
            }
        );
    }

    private static Verb Lost()
    {
        var verb = new Verb(
            "lost",
            "Gives up the data of an OSD that never comes back.",
            "storage osd lost 3 --yes-i-really-mean-it"
        );
        var osd = verb.Takes(OsdArgument());
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Confirm: PGs stop waiting for this OSD's data, and what only it held is lost."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run
                    .Admin.OsdLostAsync(
                        new OsdLostRequest { Osd = OsdName.Parse(run.Get(osd)), Confirmed = run.Get(sure) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, "marked lost"));
            }
        );
    }

    public static Verb Reweight(string description, bool crush)
    {
        string words = crush ? "crush reweight" : "osd reweight";
        var verb = new Verb("reweight", description, $"storage {words} 3 {(crush ? "1.819" : "0.8")}");
        var osd = verb.Takes(OsdArgument());
        var weight = verb.Argument<string>("WEIGHT", crush ? "The weight, 0 or more." : "The share, 0 to 1.");
        verb.Add(Changes.Sure);
        return verb.Does(
            async (run, cancellation) =>
            {
                string change = $"{words} {run.Get(osd)} {run.Get(weight)}";
                await MovePreview.ShowAsync(run, change, cancellation);
                ChangeReply reply = await run
                    .Admin.OsdReweightAsync(
                        new OsdReweightRequest
                        {
                            Osd = OsdName.Parse(run.Get(osd)),
                            Weight = Amount.ParseNumber(run.Get(weight)),
                            CrushWeight = crush,
                            Confirmed = run.Get(Changes.Sure),
                        },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, "reweighted"));
            }
        );
    }

    private static Verb Flag(
        string name,
        string description,
        Func<AdminClient, OsdFlagRequest, CancellationToken, AsyncUnaryCall<ChangeReply>> call
    )
    {
        var verb = new Verb(name, description, $"storage osd {name} noout");
        var flag = verb.Argument<string>("FLAG", "The flag's name.");
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await call(run.Admin, new OsdFlagRequest { Flag = run.Get(flag) }, cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, $"{run.Get(flag)} is {name}"));
            }
        );
    }
}

/// <summary>What commands that change the map share.</summary>
internal static class Changes
{
    public static Option<bool> Sure { get; } =
        new("--yes-i-really-mean-it") { Description = "Do it also if pools cannot place all their copies then." };
}
