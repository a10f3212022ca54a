using System.CommandLine;
using System.Globalization;
using Grpc.Core;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary>Verbs for maintenance of OSDs: may one be stopped or destroyed, purge, edits of the CRUSH hierarchy and
/// rules.</summary>
internal static class OsdMaintenance
{
    public static Verb OkToStop() =>
        Ask(
            "ok-to-stop",
            "Whether I/O goes on in every PG while these OSDs are stopped. Exit code 1 if not.",
            (admin, request, cancellation) => admin.OsdOkToStopAsync(request, cancellationToken: cancellation)
        );

    public static Verb SafeToDestroy() =>
        Ask(
            "safe-to-destroy",
            "Whether no PG needs anything on these OSDs' disks. Exit code 1 if one may.",
            (admin, request, cancellation) => admin.OsdSafeToDestroyAsync(request, cancellationToken: cancellation)
        );

    public static Verb Identify()
    {
        var verb = new Verb(
            "identify",
            "Names an OSD's disk, also a dead one. If the OSD runs, the disk's activity light blinks for a minute.",
            "storage osd identify 3"
        );
        var osd = verb.Argument<string>("OSD", "The OSD, as 3 or osd.3.");
        return verb.Does(
            async (run, cancellation) =>
            {
                OsdIdsReply reply = await run.Admin.OsdIdentifyAsync(
                    new OsdIdsRequest { Osds = { OsdName.Parse(run.Get(osd)) } },
                    cancellationToken: cancellation
                );
                run.Print(reply, reply.Message);
            }
        );
    }

    public static Verb Purge()
    {
        var verb = new Verb(
            "purge",
            "Removes an OSD from the map and the CRUSH hierarchy for good.",
            "storage osd out 3",
            "storage osd safe-to-destroy 3",
            "storage osd purge 3"
        );
        var osd = verb.Argument<string>("OSD", "An OSD that is down, as 3 or osd.3.");
        var sure = verb.Option<bool>("--yes-i-really-mean-it", "Purge it although PGs may still need its data.");
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await run
                    .Admin.OsdPurgeAsync(
                        new OsdPurgeRequest { Osd = OsdName.Parse(run.Get(osd)), Confirmed = run.Get(sure) },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, "purged"));
            }
        );
    }

    /// <summary>The verbs of <c>crush</c> that edit the hierarchy and the rules.</summary>
    public static IEnumerable<Command> CrushEdits() =>
        [AddBucket(), Move(), Remove(), SetClass(), RemoveClass(), Rename(), Rules()];

    private static Verb Ask(
        string name,
        string description,
        Func<AdminClient, OsdIdsRequest, CancellationToken, AsyncUnaryCall<OsdSafetyReply>> call
    )
    {
        var verb = new Verb(name, description, $"storage osd {name} 3", $"storage osd {name} 3 4 --json");
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3.", ArgumentArity.OneOrMore);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new OsdIdsRequest();
                request.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                OsdSafetyReply reply = await call(run.Admin, request, cancellation).ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    console.WriteLine(reply.Summary);
                    foreach (string reason in reply.Reasons)
                    {
                        console.WriteLine("    " + reason);
                    }
                });
                return reply.Safe ? 0 : Verb.Failure;
            }
        );
    }

    private static Argument<string[]> LocationArgument() =>
        new("LOCATION")
        {
            Description = "Buckets above it, as in root=default rack=r1; those that are missing are made.",
            Arity = ArgumentArity.ZeroOrMore,
        };

    private static void Locate(Google.Protobuf.Collections.MapField<string, string> target, string[] location)
    {
        foreach (string part in location)
        {
            int at = part.IndexOf('=', StringComparison.Ordinal);
            if (at <= 0 || at == part.Length - 1)
            {
                throw new OperatorException($"'{part}' is no location; write TYPE=NAME, as in host=node1.");
            }

            target[part[..at]] = part[(at + 1)..];
        }
    }

    private static Verb AddBucket()
    {
        var verb = new Verb(
            "add-bucket",
            "Adds a bucket to the CRUSH hierarchy.",
            "storage crush add-bucket rack1 rack root=default"
        );
        var name = verb.Argument<string>("NAME", "The new bucket's name.");
        var type = verb.Argument<string>("TYPE", "host, rack, row, datacenter, root, …");
        var location = verb.Takes(LocationArgument());
        location.DefaultValueFactory = _ => []; // a root has nothing above it
        return verb.Does(
            async (run, cancellation) =>
            {
                var add = new CrushBucketAdd { Name = run.Get(name), Type = run.Get(type) };
                Locate(add.Location, run.Get(location));
                await EditAsync(run, new CrushEditRequest { AddBucket = add }, cancellation).ConfigureAwait(false);
            }
        );
    }

    private static Verb Move()
    {
        var verb = new Verb(
            "move",
            "Moves a bucket or OSD to another place; data moves accordingly.",
            "storage crush move node1 root=default rack=rack1",
            "storage crush move osd.3 root=default host=node2"
        );
        var name = verb.Argument<string>("NAME", "A bucket, or an OSD as osd.3.");
        var location = verb.Takes(LocationArgument());
        verb.Add(Changes.Sure);
        return verb.Does(
            async (run, cancellation) =>
            {
                var move = new CrushMove { Name = run.Get(name) };
                Locate(move.Location, run.Get(location));
                await EditAsync(run, new CrushEditRequest { Move = move }, cancellation).ConfigureAwait(false);
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb("rm", "Removes an item from the CRUSH hierarchy.", "storage crush rm rack1");
        var name = verb.Argument<string>("NAME", "An empty bucket, or an OSD as osd.3 (its data moves elsewhere).");
        verb.Add(Changes.Sure);
        return verb.Does(
            (run, cancellation) => EditAsync(run, new CrushEditRequest { RemoveItem = run.Get(name) }, cancellation)
        );
    }

    private static Verb SetClass()
    {
        var verb = new Verb(
            "set-device-class",
            "Gives OSDs a device class, for rules that take only some kind of device.",
            "storage crush set-device-class ssd 1 2 3"
        );
        var name = verb.Argument<string>("CLASS", "hdd, ssd, nvme or any other name.");
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3.", ArgumentArity.OneOrMore);
        verb.Add(Changes.Sure);
        return verb.Does(
            (run, cancellation) =>
            {
                if (run.Get(name).Length == 0)
                {
                    throw new OperatorException(
                        "a device class has a name, as ssd; crush rm-device-class takes it away."
                    );
                }

                var set = new CrushSetClass { DeviceClass = run.Get(name) };
                set.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                return EditAsync(run, new CrushEditRequest { SetClass = set }, cancellation);
            }
        );
    }

    private static Verb RemoveClass()
    {
        var verb = new Verb("rm-device-class", "Takes OSDs' device class away.", "storage crush rm-device-class 1");
        var osds = verb.Argument<string[]>("OSD", "OSDs, as 3 or osd.3.", ArgumentArity.OneOrMore);
        verb.Add(Changes.Sure);
        return verb.Does(
            (run, cancellation) =>
            {
                var set = new CrushSetClass();
                set.Osds.AddRange(run.Get(osds).Select(OsdName.Parse));
                return EditAsync(run, new CrushEditRequest { SetClass = set }, cancellation);
            }
        );
    }

    private static Verb Rename()
    {
        var verb = new Verb(
            "rename-bucket",
            "Renames a bucket; no data moves.",
            "storage crush rename-bucket node1 alpha"
        );
        var name = verb.Argument<string>("NAME", "A bucket.");
        var next = verb.Argument<string>("NEW", "Its new name.");
        return verb.Does(
            (run, cancellation) =>
                EditAsync(
                    run,
                    new CrushEditRequest
                    {
                        Rename = new CrushRename { Name = run.Get(name), NewName = run.Get(next) },
                    },
                    cancellation
                )
        );
    }

    private static Command Rules()
    {
        var list = new Verb("ls", "The rules, their steps and the pools that use them.", "storage crush rule ls");
        list.Does(
            async (run, cancellation) =>
            {
                CrushRuleListReply reply = await run
                    .Admin.CrushRuleListAsync(new CrushRuleListRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(">ID", "NAME", "POOLS", "STEPS");
                    foreach (CrushRuleInfo rule in reply.Rules)
                    {
                        table.Row(rule.Id, rule.Name, string.Join(", ", rule.Pools), string.Join("; ", rule.Steps));
                    }

                    console.Write(table);
                });
            }
        );
        var create = new Verb(
            "create-replicated",
            "Makes a rule for pools of copies.",
            "storage crush rule create-replicated fast default host ssd"
        );
        var name = create.Argument<string>("NAME", "The rule's name.");
        var root = create.Argument<string>("ROOT", "Where to start, as default.");
        var domain = create.Argument<string>("DOMAIN", "No two copies share one of these: osd, host, rack, …");
        var deviceClass = create.Argument<string>("CLASS", "Only devices of this class.", ArgumentArity.ZeroOrOne, _ =>
            ""
        );
        create.Does(
            (run, cancellation) =>
                EditAsync(
                    run,
                    new CrushEditRequest
                    {
                        CreateRule = new CrushRuleCreate
                        {
                            Name = run.Get(name),
                            Root = run.Get(root),
                            FailureDomain = run.Get(domain),
                            DeviceClass = run.Get(deviceClass),
                        },
                    },
                    cancellation
                )
        );
        var remove = new Verb("rm", "Removes a rule.", "storage crush rule rm fast");
        var removed = remove.Argument<string>("NAME", "A rule that no pool uses.");
        remove.Does(
            (run, cancellation) => EditAsync(run, new CrushEditRequest { RemoveRule = run.Get(removed) }, cancellation)
        );
        return StorageCommand.Group("rule", "Placement rules.", list, create, remove);
    }

    private static async Task EditAsync(Invocation run, CrushEditRequest request, CancellationToken cancellation)
    {
        request.Confirmed = run.Get(Changes.Sure);
        string? edit = request switch
        {
            { Move: { } move } =>
                $"move {move.Name} {string.Join(' ', move.Location.Select(at => $"{at.Key}={at.Value}"))}",
            { SetClass: { DeviceClass: "" } set } => $"rm-device-class {string.Join(' ', set.Osds)}",
            { SetClass: { } set } => $"set-device-class {set.DeviceClass} {string.Join(' ', set.Osds)}",
            { RemoveItem.Length: > 0 } => $"remove {request.RemoveItem}",
            _ => null,
        };
        if (edit is not null)
        {
            await MovePreview.ShowAsync(run, $"crush {edit}", cancellation);
        }

        ChangeReply reply = await run
            .Admin.CrushEditAsync(request, cancellationToken: cancellation)
            .ConfigureAwait(false);
        run.Print(
            reply,
            reply.Changed
                ? string.Create(CultureInfo.InvariantCulture, $"{reply.Message} (epoch {reply.Epoch})")
                : $"unchanged (epoch {reply.Epoch})"
        );
    }
}
