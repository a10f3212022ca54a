using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using StripeLayout = Storage.Cluster.StripeLayout;

namespace Storage.Cli.Admin;

/// <summary><c>pool</c>: create, list, change and remove pools.</summary>
internal static class PoolCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "pool",
            "Pools: where objects live, as copies or erasure-coded.",
            Create(),
            List(),
            Get(),
            Remove(),
            PoolTrashCommands.Build(),
            Set(),
            TierCommands.Build(),
            HeatCommand.Build(),
            AutoscaleStatus(),
            ScrubCommands.OfPool(Storage.Rpc.Admin.ScrubKind.Shallow),
            ScrubCommands.OfPool(Storage.Rpc.Admin.ScrubKind.Deep)
        );

    private static Verb Create()
    {
        var verb = new Verb(
            "create",
            "Creates a pool.",
            "storage pool create vms --size 3 --pg-num 64 --application block",
            "storage pool create cold --redundancy 4+2",
            "storage pool create vms --tier nvme:3 --tier hdd:4+2",
            "storage pool create scratch --size 2 --min-size 1 --failure-domain osd"
        );
        var name = verb.Argument<string>("POOL", "The new pool's name.");
        var redundancy = verb.Option<string?>(
            "--redundancy",
            "A number of copies, or an erasure code as data+parity shards, such as 4+2; default 3."
        );
        var tiers = verb.Option<string[]>(
            "--tier",
            "A tier, as a device class with copies or a code, such as hdd:4+2. Repeat it, fastest first.",
            "CLASS:REDUNDANCY"
        );
        var size = verb.Option<uint>("--size", "Copies of each object: the same as --redundancy N.");
        var minSize = verb.Option<uint>(
            "--min-size",
            "Copies or shards that a write needs; default: half of the copies or more, or data shards + 1."
        );
        var pgs = verb.Option<uint>(
            "--pg-num",
            "Placement groups, a power of two; default 32, and more once it is used (pg_autoscale_mode on)."
        );
        var rule = verb.Option<string?>("--rule", "A CRUSH rule, by name.");
        var domain = verb.Option<string?>(
            "--failure-domain",
            "The pool survives the loss of one of these: osd, host, rack, … Default: host, if there are enough."
        );
        var deviceClass = verb.Option<string?>("--device-class", "Only OSDs of this class.");
        var application = verb.Option<string?>(
            "--application",
            "What it is for: block (volumes; the default with an erasure code), object (buckets), …"
        );
        var lenient = verb.Option<bool>("--if-not-exists", "An existing pool of that name is success.");
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Create it also if there are fewer places than copies or shards."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                foreach (Option<uint> number in (Option<uint>[])[size, minSize, pgs])
                {
                    if (run.Has(number) && run.Get(number) == 0)
                    {
                        throw new OperatorException(
                            $"{number.Name} 0: from 1 on are possible; leave it out for the default."
                        );
                    }
                }

                if (run.Has(redundancy) && run.Has(size))
                {
                    throw new OperatorException("--redundancy and --size say the same thing; give only one of them.");
                }

                (uint copies, StripeLayout? code) = run.Get(redundancy) is { } text
                    ? RedundancyText.Parse(text)
                    : (run.Get(size), null);
                PoolTierSpec[] specs = [.. (run.Get(tiers) ?? []).Select(TierCommands.ParseTier)];
                bool isForVolumes = code is not null || specs.Length > 0;
                PoolCreateReply reply = await run
                    .Admin.PoolCreateAsync(
                        new PoolCreateRequest
                        {
                            Name = run.Get(name),
                            Size = copies,
                            DataChunks = (uint)(code?.DataShards ?? 0),
                            CodingChunks = (uint)(code?.ParityShards ?? 0),
                            MinSize = run.Get(minSize),
                            PgNum = run.Get(pgs),
                            Rule = run.Get(rule) ?? "",
                            FailureDomain = run.Get(domain) ?? "",
                            DeviceClass = run.Get(deviceClass) ?? "",
                            Application = run.Get(application) ?? (isForVolumes ? "block" : ""),
                            Tiers = { specs },
                            IfNotExists = run.Get(lenient),
                            Type = code is null ? PoolType.Replicated : PoolType.Erasure,
                            Confirmed = run.Get(sure),
                        },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                run.Print(
                    reply,
                    reply.Created
                        ? $"pool {run.Get(name)} created, id {reply.PoolId} (epoch {reply.Epoch})"
                        : $"pool {run.Get(name)} exists, id {reply.PoolId}"
                );

                // Scripts that are older than --redundancy expect one line.
                if ((run.Has(redundancy) || specs.Length > 0) && !run.Json)
                {
                    foreach (string sentence in Sentences(reply.Summary, reply.Warnings))
                    {
                        Console.Out.WriteLine(sentence);
                    }

                    if (reply.Created && isForVolumes && !run.Has(application))
                    {
                        Console.Out.WriteLine(
                            $"The pool is for volumes. For buckets, run 'storage pool set {run.Get(name)} application "
                                + "object'."
                        );
                    }
                }
            }
        );
    }

    private static Verb List() =>
        new Verb("ls", "Pools with settings and usage.", "storage pool ls", "storage pool ls --json").Does(
            async (run, cancellation) =>
            {
                PoolListReply reply = await run
                    .Admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(
                        ">ID",
                        "NAME",
                        ">SIZE",
                        ">MIN",
                        ">PGS",
                        "RULE",
                        "APPLICATION",
                        "COMPRESSION",
                        ">OBJECTS",
                        ">STORED",
                        ">USED",
                        ">AVAIL",
                        "HEALTH"
                    );
                    foreach (PoolInfo pool in reply.Pools)
                    {
                        table.Row(
                            pool.Id,
                            pool.Name,
                            SizeOf(pool),
                            OfTiers(pool, tier => tier.MinSize, pool.MinSize),
                            pool.PgNum,
                            OfTiers(pool, tier => tier.Rule, pool.Rule),
                            pool.Application,
                            CompressionOf(pool),
                            Amount.Count(pool.Objects),
                            Amount.Bytes(pool.StoredBytes),
                            Amount.Bytes(pool.UsedBytes),
                            Amount.Bytes(pool.AvailableBytes),
                            pool.Health
                        );
                    }

                    console.Write(table);
                    foreach (PoolInfo pool in reply.Pools.Where(pool => pool.TierActivity.Length > 0))
                    {
                        console.WriteLine(TierCommands.ActivityOf(pool));
                    }

                    if (reply.Pools.Any(pool => pool.UnreportedPgs > 0))
                    {
                        console.WriteLine(
                            "Not all PGs have reported to the leading monitor yet: OBJECTS, STORED and USED are too "
                                + "low for some seconds."
                        );
                    }
                });
            }
        );

    private static Verb Get()
    {
        var verb = new Verb(
            "get",
            "One pool's settings, and which failures it survives.",
            "storage pool get cold",
            "storage pool get cold --json"
        );
        var name = verb.Argument<string>("POOL", "The pool.");
        return verb.Does(
            async (run, cancellation) =>
            {
                PoolListReply reply = await run.Admin.PoolListAsync(
                    new PoolListRequest { Name = run.Get(name) },
                    cancellationToken: cancellation
                );

                // The monitors take an empty name for all pools.
                PoolInfo pool = reply.Pools.FirstOrDefault(one => one.Name == run.Get(name))
                    ?? throw new OperatorException($"there is no pool '{run.Get(name)}'");
                (string Key, object Value)[] settings =
                [
                    ("name", pool.Name),
                    .. pool.Tiers.Count > 0
                        ? [("tiers", OfTiers(pool, tier => tier.Name, ""))]
                        : Array.Empty<(string, object)>(),
                    ("redundancy", SizeOf(pool)),
                    ("min_size", OfTiers(pool, tier => tier.MinSize, pool.MinSize)),
                    ("pg_num", OfTiers(pool, tier => tier.PgNum, pool.PgNum)),
                    ("rule", OfTiers(pool, tier => tier.Rule, pool.Rule)),
                    ("application", pool.Application),
                    ("compression", CompressionOf(pool)),
                    ("quota_bytes", pool.QuotaBytes == 0 ? "-" : Amount.Bytes(pool.QuotaBytes)),
                    ("quota_objects", pool.QuotaObjects == 0 ? "-" : pool.QuotaObjects),
                ];
                IEnumerable<string> lines = settings.Select(one => $"{one.Key, -14} {one.Value}");
                string[] activity = pool.TierActivity.Length > 0 ? ["", TierCommands.ActivityOf(pool)] : [];
                run.Print(
                    pool,
                    string.Join('\n', [.. lines, .. activity, "", .. Sentences(pool.Summary, pool.Warnings)])
                );
            }
        );
    }

    /// <summary>What the column SIZE shows. Monitors of release 1.3 tell only the size.</summary>
    public static string SizeOf(string redundancy, uint size) =>
        redundancy.Length > 0 ? redundancy : size.ToString(CultureInfo.InvariantCulture);

    /// <summary>What the column SIZE shows of a pool: one redundancy for each tier.</summary>
    public static object SizeOf(PoolInfo pool) =>
        OfTiers(pool, tier => tier.Redundancy, SizeOf(pool.Redundancy, pool.Size));

    /// <summary>The lines that say what a pool survives, and then the warnings.</summary>
    public static IEnumerable<string> Sentences(IEnumerable<string> summary, IEnumerable<string> warnings) =>
        summary.Concat(warnings.Select(warning => "Warning: " + warning));

    private static object OfTiers(PoolInfo pool, Func<PoolTierInfo, object> select, object withoutTiers) =>
        pool.Tiers.Count > 0 ? string.Join(',', pool.Tiers.Select(select)) : withoutTiers;

    // Bytes that lie compressed to what they take, where there are any.
    private static string CompressionOf(PoolInfo pool) =>
        pool.CompressedBytes == 0
            ? pool.Compression
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{pool.Compression}, {Amount.Bytes(pool.CompressedOriginalBytes)} in "
                    + $"{Amount.Bytes(pool.CompressedBytes)}"
            );

    private static Verb AutoscaleStatus() =>
        new Verb(
            "autoscale-status",
            "How many PGs pools have, and should have for their data and their OSDs.",
            "storage pool autoscale-status",
            "storage pool autoscale-status --json"
        ).Does(
            async (run, cancellation) =>
            {
                PoolAutoscaleStatusReply reply = await run
                    .Admin.PoolAutoscaleStatusAsync(new PoolAutoscaleStatusRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(
                        "POOL",
                        "MODE",
                        ">STORED",
                        ">SIZE",
                        ">OF",
                        ">SHARE",
                        ">RATIO",
                        ">PGS",
                        ">WANTED",
                        ">NEXT",
                        "NOTE"
                    );
                    foreach (PoolAutoscale pool in reply.Pools)
                    {
                        table.Row(
                            pool.Pool,
                            pool.Mode,
                            Amount.Bytes(pool.StoredBytes),
                            SizeOf(pool.Redundancy, pool.Size),
                            Amount.Bytes(pool.CapacityBytes),
                            pool.Share.ToString("P1", CultureInfo.InvariantCulture),
                            pool.TargetSizeRatio.ToString("0.###", CultureInfo.InvariantCulture),
                            pool.PgNum,
                            pool.WantedPgNum,
                            pool.NextPgNum,
                            pool.Note
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Moves a pool with all of its data to the trash.",
            "storage pool rm scratch --yes-i-really-mean-it",
            "storage pool rm scratch --now --yes-i-really-mean-it"
        );
        var name = verb.Argument<string>("POOL", "The pool.");
        var now = verb.Option<bool>("--now", "Free its space at once: it cannot be restored.");
        verb.Add(WaiverOptions.SkipUnreadable);
        verb.Add(WaiverOptions.AbandonDependents);
        var sure = verb.Option<bool>("--yes-i-really-mean-it", "Confirm: all data in the pool is removed.");
        return verb.Does(
            async (run, cancellation) =>
            {
                Services.Waiver waiver = WaiverOptions.Of(run);
                if (!run.Get(sure))
                {
                    await run.DoAsync(
                        (services, caller) =>
                            services.Dependents.CheckPoolRemovalAsync(
                                run.Get(name),
                                waiver,
                                run.Get(now),
                                caller,
                                cancellation
                            ),
                        cancellation
                    );
                    PoolListReply pools = await run
                        .Admin.PoolListAsync(new PoolListRequest(), cancellationToken: cancellation)
                        .ConfigureAwait(false);
                    var removal = new PoolRemoveRequest
                    {
                        Name = run.Get(name),
                        Confirmed = true,
                        DependentsChecked = true,
                    };
                    await run.Outages.WarnOfAsync("PoolRemove", removal, cancellation);
                    string fate = await PoolRemoval.DescribeAsync(run.Admin, run.Get(now), cancellation);
                    throw new OperatorException(
                        pools.Pools.FirstOrDefault(pool => pool.Name == run.Get(name)) is { } pool
                            ? string.Create(
                                CultureInfo.InvariantCulture,
                                $"this removes pool {pool.Name} with {pool.Objects} objects, "
                                    + $"{Amount.Bytes(pool.StoredBytes)}, {fate}; add --yes-i-really-mean-it to "
                                    + $"do it."
                            )
                            : $"there is no pool '{run.Get(name)}'"
                    );
                }

                ChangeReply reply = await run.CallAsync(
                    (services, caller) =>
                        services.Dependents.RemovePoolAsync(
                            run.Get(name),
                            waiver,
                            run.Get(now),
                            (isChecked, ties) =>
                                PoolRemoval.RemoveAsync(
                                    run.Admin,
                                    run.Get(name),
                                    run.Get(now),
                                    isChecked,
                                    ties,
                                    cancellation
                                ),
                            caller,
                            cancellation
                        ),
                    cancellation
                );
                run.Print(reply, reply.Message);
            }
        );
    }

    private static Verb Set()
    {
        var verb = new Verb(
            "set",
            "Changes one setting of a pool.",
            "storage pool set vms size 3",
            "storage pool set vms redundancy 4+2 --wait",
            "storage pool set vms quota_bytes 1TiB",
            "storage pool set vms compression lz4"
        );
        var name = verb.Argument<string>("POOL", "The pool, or one of its tiers as POOL:TIER.");
        var key = verb.Argument<string>(
            "KEY",
            "redundancy, size, min_size, pg_num, pg_autoscale_mode, target_size_ratio, compression, "
                + "compression_required_ratio, compression_level, rule, failure_domain, device_class, quota_bytes, "
                + "quota_objects, application or name."
        );
        var value = verb.Argument<string>(
            "VALUE",
            "The new value. A redundancy is copies or a code, to which the pool is converted, or pause."
        );
        var wait = verb.Takes(TierCommands.WaitOption("the conversion to another redundancy"));
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Confirm what may cost data or stop I/O: size or min_size 1, copies without a place, another name "
                + "for a pool in use."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Get(wait) && (run.Get(key) != "redundancy" || run.Get(value) == "pause"))
                {
                    throw new OperatorException(
                        "--wait waits for a conversion: give it with 'redundancy 4+2' or the like."
                    );
                }

                if (run.Get(key) is "size" or "redundancy" or "pg_num" or "rule" or "failure_domain" or "device_class")
                {
                    string change = $"pool set {run.Get(name)} {run.Get(key)} {run.Get(value)}";
                    await MovePreview.ShowAsync(run, change, cancellation);
                }

                string given = Services.PoolSettings.ToMonitors(run.Get(key), run.Get(value), ServiceCalls.Warn);
                ChangeReply reply = await run
                    .Admin.PoolSetAsync(
                        new PoolSetRequest
                        {
                            Name = run.Get(name),
                            Key = run.Get(key),
                            Value = given,
                            Confirmed = run.Get(sure),
                        },
                        cancellationToken: cancellation
                    )
                    .ConfigureAwait(false);
                string understood = Services.PoolSettings.Describe(run.Get(key), given);
                run.Print(reply, ChangeText.Of(reply, $"pool {run.Get(name)}: {understood}"));
                if (run.Get(wait) && !run.Get(name).Contains(':', StringComparison.Ordinal))
                {
                    await DrainWatch.AwaitAsync(run, run.Get(name), null, cancellation);
                }
            }
        );
    }
}
