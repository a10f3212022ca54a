using System.CommandLine;
using System.Globalization;
using System.Text;
using Storage.Cli.Commands;
using Storage.Cli.Daemons;
using Storage.Cluster;
using Storage.Coding;
using Storage.Nodes.Osds;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.ObjectStore.Offline;
using Storage.Osd;

namespace Storage.Cli.Offline;

/// <summary><c>store</c>: the store of a stopped OSD. Opening it replays its journal, as the daemon would.</summary>
internal static class StoreCommands
{
    private static readonly Argument<string> s_group = new("PG")
    {
        Description = "The placement group, such as 2.1f; 'meta' for the OSD's own.",
    };

    public static Command Build() =>
        StorageCommand.Group(
            "store",
            "Looks into the store of a stopped OSD: check, list, dump, move and remove placement groups, grow.",
            Fsck(),
            List(),
            Dump(),
            ExportGroup(),
            ImportGroup(),
            RemoveGroup(),
            Grow()
        );

    private static Verb Fsck()
    {
        var verb = new Verb(
            "fsck",
            "Checks a store: its counts of space against the block maps, every block against its checksum.",
            "storage store fsck --data osd.3",
            "storage store fsck --repair --data osd.3"
        );
        var repair = verb.Option<bool>(
            "--repair",
            "Count the space in use anew, and remove records that belong to no object. Damaged data is left to "
                + "scrub, which has other copies."
        );
        var quick = verb.Option<bool>("--metadata-only", "Do not read the data.");
        return verb.Does(
            async (run, _) =>
            {
                StoreCheckReport report;
                using (var progress = new Progress("counting"))
                {
                    report = await WithStoreAsync(
                        run,
                        store => store.CheckAsync(!run.Get(quick), run.Get(repair), Console.Out.WriteLine),
                        new DiskStoreOptions { Recount = run.Get(repair), RecountProgress = progress.Report }
                    );
                }

                Console.Out.WriteLine(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"{report.Collections} collections, {report.Objects} objects, {report.Blocks} blocks "
                            + $"({report.CompressedBlocks} compressed, {report.BlocksVerified} verified, "
                            + $"{report.BlocksDamaged} damaged), {report.OmapEntries} omap entries, "
                            + $"{report.Orphans} orphans ({report.OrphansRemoved} removed), {report.Errors} "
                            + $"errors: {(report.IsClean ? "clean" : "NOT CLEAN")}"
                    )
                );
                return report.IsClean ? 0 : Verb.Failure;
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb(
            "ls",
            "Lists placement groups with their objects' number, or the objects of one with the sizes that they have "
                + "here. A third column tells shards of erasure-coded pools from whole copies, and a last one marks "
                + "the stubs of objects that lie in another tier.",
            "storage store ls --data osd.3",
            "storage store ls 2.1f --data osd.3"
        );
        var group = verb.Argument<string?>(
            "PG",
            "The placement group whose objects to list; without it, the groups.",
            ArgumentArity.ZeroOrOne,
            byDefault: _ => null
        );
        return verb.Does((run, _) => WithStoreAsync(run, async store =>
                {
                    await FinishSplitsAsync(store);
                    if (run.Get(group) is { } text)
                    {
                        CollectionId collection = OfflineStore.FindGroup(store, text);
                        bool isShard = StoredShards.ShardOf(store, collection) is not null;
                        OfflineStore.ForEachObject(store, collection, id =>
                        {
                            store.TryStat(collection, id, out long size);
                            string what = isShard ? "\t" + StoredShards.Describe(store, collection, id) : "";
                            what += StoredTiers.Describe(store, collection, id) is { } note ? "\t" + note : "";
                            Console.Out.WriteLine(
                                string.Create(CultureInfo.InvariantCulture, $"{Describe(id)}\t{size}{what}")
                            );
                        });
                        return 0;
                    }

                    foreach (CollectionId collection in store.ListCollections())
                    {
                        long count = 0;
                        OfflineStore.ForEachObject(store, collection, _ => count++);
                        string shard = ShardText(store, collection, "\t");
                        Console.Out.WriteLine(
                            string.Create(CultureInfo.InvariantCulture, $"{collection}\t{count}{shard}")
                        );
                    }

                    return 0;
                }));
    }

    private static Verb Dump()
    {
        var verb = new Verb(
            "dump",
            "Prints an object's size, extents, attributes and omap.",
            "storage store dump 2.1f rbd_data.1.0 --data osd.3 --output /tmp/data"
        );
        verb.Add(s_group);
        var name = verb.Argument<string>("OBJECT", "The object's name as 'list' prints it.");
        var output = verb.Option<string?>("--output", "Write the object's data to this file.");
        var shard = verb.Option<bool>(
            "--shard",
            "In an erasure-coded pool, let --output write this OSD's shard, which is not the object."
        );
        return verb.Does((run, _) => WithStoreAsync(run, async store =>
                {
                    CollectionId collection = OfflineStore.FindGroup(store, run.Get(s_group));
                    await FinishSplitsAsync(store);
                    ObjectId? found = null;
                    OfflineStore.ForEachObject(store, collection, id =>
                        found = Describe(id) == run.Get(name) ? id : found
                    );
                    ObjectId target = found
                        ?? throw new OperatorException($"{collection} has no object '{run.Get(name)}'.");
                    if (run.Get(output) is not null && StoredTiers.FindForward(store, collection, target) is { } tier)
                    {
                        throw new OperatorException(
                            $"{collection} has only a stub of '{run.Get(name)}', which lies in another tier. Look for "
                                + $"it in the PGs whose ids begin with '{tier}.'."
                        );
                    }

                    if (
                        run.Get(output) is not null
                        && !run.Get(shard)
                        && StoredShards.ShardOf(store, collection) is not null
                    )
                    {
                        throw new OperatorException(
                            $"{collection} is erasure-coded, so this OSD has only a shard of '{run.Get(name)}'. Read "
                                + "the object from the running cluster, or add --shard to write the shard's bytes."
                        );
                    }

                    await DumpAsync(store, collection, target, run.Get(output));
                    return 0;
                }));
    }

    private static Verb ExportGroup()
    {
        var verb = new Verb(
            "export-pg",
            "Writes this OSD's copy or shard of a placement group to a file. Every block is verified.",
            "storage store export-pg 2.1f /tmp/2.1f --data osd.3"
        );
        verb.Add(s_group);
        var file = verb.Argument<string>("FILE", "The file to write.");
        return verb.Does((run, _) => WithStoreAsync(run, async store =>
                {
                    CollectionId collection = OfflineStore.FindGroup(store, run.Get(s_group));
                    if (run.Get(file) == "-" || File.Exists(run.Get(file)))
                    {
                        throw new OperatorException($"{run.Get(file)} already exists, or is no file; name a new file.");
                    }

                    using UserOutputStream stream = UserOutputStream.Open(run.Get(file));
                    await FinishSplitsAsync(store);
                    (long objects, long bytes) = await CollectionArchive.ExportAsync(store, collection, stream);
                    stream.Commit();
                    PrintMoved(store, collection, objects, bytes);
                    return 0;
                }));
    }

    private static Verb ImportGroup()
    {
        var verb = new Verb(
            "import-pg",
            "Makes a placement group from a file. The store must not have it, nor another shard of it.",
            "storage store import-pg /tmp/2.1f --data osd.4"
        );
        var file = verb.Argument<string>("FILE", "A file that export-pg wrote.");
        return verb.Does((run, _) => WithStoreAsync(run, async store =>
                {
                    using FileStream stream = UserText.OpenFileOrInput(run.Get(file), bufferBytes: 1 << 20);
                    (CollectionId collection, long objects, long bytes) = await OfflineGroups.ImportAsync(
                        store,
                        stream
                    );
                    PrintMoved(store, collection, objects, bytes);
                    return 0;
                }));
    }

    private static Verb RemoveGroup()
    {
        var verb = new Verb(
            "remove-pg",
            "Removes this OSD's copy or shard of a placement group.",
            "storage store remove-pg 2.1f --data osd.3 --yes-i-really-mean-it"
        );
        verb.Add(s_group);
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Confirm: what only this OSD has of the placement group is lost for good."
        );
        return verb.Does((run, _) => WithStoreAsync(run, async store =>
                {
                    CollectionId collection = OfflineStore.FindGroup(store, run.Get(s_group));
                    if (!run.Get(sure))
                    {
                        throw new OperatorException(
                            $"this removes all that this OSD has of {collection}. Save it with 'storage store "
                                + "export-pg' first, then confirm with --yes-i-really-mean-it."
                        );
                    }

                    await FinishSplitsAsync(store);
                    long objects = await OfflineGroups.RemoveAsync(store, collection);
                    Console.Out.WriteLine(
                        string.Create(CultureInfo.InvariantCulture, $"{collection}: {objects} objects removed")
                    );
                    return 0;
                }));
    }

    private static Verb Grow()
    {
        var verb = new Verb(
            "grow",
            "Lets a stopped OSD use more space: lengthens its block file, or takes all of a device that has grown.",
            "storage store grow --size 200GiB --data osd.3"
        );
        var size = verb.Option<string?>(
            "--size",
            "The block file's new size, such as 200GiB; without it, all that the file or device has."
        );
        return verb.Does(
            (run, _) =>
            {
                (long before, long after) = OfflineStore.Grow(
                    DaemonOptions.Folder(run),
                    run.Get(size) is { } text ? Amount.ParseBytes(text, ServiceCalls.Warn) : 0
                );
                Console.Out.WriteLine(
                    string.Create(CultureInfo.InvariantCulture, $"space for data: {before} bytes before, {after} now")
                );
                if (after > before)
                {
                    ServiceCalls.Warn(
                        "the OSD keeps its weight: to give it more data, start it, and run 'storage crush reweight OSD "
                            + "WEIGHT' with its size in TiB"
                    );
                }

                return Task.CompletedTask;
            }
        );
    }

    // Else a PG would be shown without the objects that still lie with its parent, and a parent with its children's.
    private static Task FinishSplitsAsync(DiskObjectStore store)
    {
        int told = 0;
        return OfflineSplits.FinishAsync(store, left =>
        {
            if (left != told)
            {
                Console.Error.WriteLine(
                    string.Create(CultureInfo.InvariantCulture, $"finishing splits: {told = left} PGs left")
                );
            }
        });
    }

    private static async Task DumpAsync(DiskObjectStore store, CollectionId collection, ObjectId id, string? output)
    {
        store.TryStat(collection, id, out long size);
        Console.Out.WriteLine(
            string.Create(CultureInfo.InvariantCulture, $"{collection}/{Describe(id)} hash {id.Hash:x8} size {size}")
        );
        if (StoredShards.ShardOf(store, collection) is not null)
        {
            Console.Out.WriteLine(
                $"{StoredShards.Describe(store, collection, id)}; size and data are those of this OSD's part"
            );
        }

        var extents = new List<DataExtent>();
        store.ListExtents(collection, id, 0, size, extents);
        foreach (DataExtent extent in extents)
        {
            Console.Out.WriteLine(string.Create(CultureInfo.InvariantCulture, $"data {extent.Offset}+{extent.Length}"));
        }

        foreach ((string name, ReadOnlyMemory<byte> value) in store.GetAttributes(collection, id))
        {
            Console.Out.WriteLine($"attribute {name} = {Show(value.Span)}");
        }

        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in store.AllOmap(collection, id))
        {
            Console.Out.WriteLine($"omap {Show(key.Span)} = {Show(value.Span)}");
        }

        if (output is null)
        {
            return;
        }

        using UserOutputStream stream = UserOutputStream.Open(output);
        await OfflineStore.CopyDataAsync(store, collection, id, stream);
        stream.Commit();
    }

    // Empty for a whole copy.
    private static string ShardText(DiskObjectStore store, CollectionId collection, string separator) =>
        StoredShards.ShardOf(store, collection) is { } shard
            ? string.Create(CultureInfo.InvariantCulture, $"{separator}shard {shard}")
            : "";

    private static void PrintMoved(DiskObjectStore store, CollectionId collection, long objects, long bytes) =>
        Console.Out.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{collection}{ShardText(store, collection, ", ")}: {objects} objects, {bytes} bytes of data"
            )
        );

    private static string Describe(ObjectId id) =>
        id.Snapshot == ObjectId.NoSnapshot
            ? id.Name
            : string.Create(CultureInfo.InvariantCulture, $"{id.Name}@{id.Snapshot}");

    private static string Show(ReadOnlySpan<byte> bytes)
    {
        const int Most = 256;
        foreach (byte b in bytes)
        {
            if (b is < 32 or > 126)
            {
                return Convert.ToHexString(bytes[..Math.Min(Most, bytes.Length)])
                    + (bytes.Length > Most ? $"… ({bytes.Length} bytes)" : string.Empty);
            }
        }

        return Encoding.ASCII.GetString(bytes);
    }

    private static Task<T> WithStoreAsync<T>(
        Invocation run,
        Func<DiskObjectStore, Task<T>> work,
        DiskStoreOptions? options = null
    ) => OfflineStore.UseAsync(DaemonOptions.Folder(run), work, options);
}
