using Grpc.Core;
using Storage.Coding;
using Storage.Hosting.Folders;
using Storage.Machine;
using Storage.Machine.Disks;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary>How an operator wants disks to be used.</summary>
/// <param name="Wipe">What they hold may be lost.</param>
/// <param name="Fast">The device for journals and databases; null for none.</param>
/// <param name="DatabaseBytes">The size of each database; null for the rule.</param>
public sealed record DiskOptions(bool Wipe, string? Fast, long? DatabaseBytes)
{
    /// <summary>New stores are encrypted. One that replaces an encrypted store is so in any case.</summary>
    public bool Encrypt { get; init; }

    /// <summary>It is no error if all disks have their OSDs already.</summary>
    public bool MayExist { get; init; }
}

/// <summary><c>osd add</c>, for a caller that holds the node.</summary>
public sealed class OsdAddition(NodeOsds node)
{
    /// <summary>Plans an OSD.</summary>
    /// <param name="target">Its data disk.</param>
    /// <param name="shareBytes">What it takes of that; null for all.</param>
    /// <param name="fast">Its fast device; null for none.</param>
    /// <param name="databaseBytes">Null for the rule.</param>
    /// <param name="mayPartition">Whether the upgrade is finished.</param>
    internal static OsdPlan Plan(
        TargetDisk target,
        long? shareBytes,
        TargetDisk? fast,
        long? databaseBytes,
        bool mayPartition
    )
    {
        if (target.Disk.Number == fast?.Disk.Number)
        {
            throw new OperatorException($"{target.Disk.Path} cannot be its own fast device: leave --fast out.");
        }

        long share = shareBytes ?? DiskLayout.ShareOf(target.Disk.Bytes, 1);
        bool isPlain = shareBytes is null && fast is null && databaseBytes is null;
        if (isPlain && (!mayPartition || share < DiskLayout.SmallestShare))
        {
            return new OsdPlan(target, target.Disk.Bytes, null, null);
        }

        if (!mayPartition)
        {
            throw new OperatorException(
                "the old release could not use such a disk: --fast, --split and --db-size need 'storage upgrade "
                    + "finish' first."
            );
        }

        SystemTool.Require("sfdisk", "partx", "mkfs.ext4", "dumpe2fs", "mount");
        return shareBytes is null || share >= DiskLayout.SmallestShare
            ? new OsdPlan(
                target,
                shareBytes ?? target.Disk.Bytes,
                DiskLayout.Plan(share, fast is not null, databaseBytes),
                fast
            )
            : throw new OperatorException(
                $"each OSD would get {Amount.Bytes(share)} of {target.Disk.Path}, and needs at least "
                    + $"{Amount.Bytes(DiskLayout.SmallestShare)}."
            );
    }

    /// <summary>Makes OSDs of disks, and starts them. Nothing is written unless all disks can be taken.</summary>
    /// <param name="paths">The disks.</param>
    /// <param name="wishes">How they are used.</param>
    /// <param name="split">OSDs on each disk, 1 to <see cref="DiskLayout.MostSplits"/>. A disk that has fewer gets
    /// the rest.</param>
    /// <param name="deviceClass">Null for hdd or ssd.</param>
    /// <param name="added">Told each new OSD's number.</param>
    public async Task AddAsync(
        string[] paths,
        DiskOptions wishes,
        int split,
        string? deviceClass,
        Action<int, OsdPlan> added
    )
    {
        if (split is < 1 or > DiskLayout.MostSplits || (split > 1 && wishes.Fast is not null))
        {
            throw new OperatorException(
                $"--split takes 1 to {DiskLayout.MostSplits}, and is for fast disks, which need no --fast."
            );
        }

        bool mayPartition = await node.MayPartitionAsync();
        List<string> due = await RehearseAsync(paths, wishes, split, mayPartition);
        if (wishes.Encrypt && due.Count > 0)
        {
            await node.RequireDiskKeyAsync();
        }

        foreach (string path in due)
        {
            OsdPlan plan = PlanOne(await node.AdmissionAsync(), path, wishes, split, mayPartition);
            added(await MakeAsync(plan, deviceClass), plan);
            if (plan.Layout is null)
            {
                node.Report(
                    $"its database is in {node.Cluster.Folder}, because "
                        + (
                            mayPartition
                                ? "the disk is smaller than 1 GiB"
                                : "the upgrade is not finished; 'storage osd convert' puts it on the disk later"
                        )
                );
            }
        }
    }

    private static OsdPlan PlanOne(
        DiskAdmission admission,
        string path,
        DiskOptions wishes,
        int split,
        bool mayPartition
    )
    {
        TargetDisk target = admission.Admit(path, split > 1 ? DiskUse.Split : DiskUse.Whole, wishes.Wipe);
        return Plan(
                target,
                split > 1 ? DiskLayout.ShareOf(target.Disk.Bytes, split) : null,
                wishes.Fast is null ? null : admission.Admit(wishes.Fast, DiskUse.Fast, wishes.Wipe),
                wishes.DatabaseBytes,
                mayPartition
            )
            .WithEncryption(wishes.Encrypt);
    }

    // Lays all OSDs out in memory, so that a fast device with room for only some of them gets none.
    /// <returns>A disk for each OSD that is to be made.</returns>
    private async Task<List<string>> RehearseAsync(string[] paths, DiskOptions wishes, int split, bool mayPartition)
    {
        DiskAdmission admission = await node.AdmissionAsync();
        var due = new List<string>();
        var seen = new HashSet<string>();
        PartitionTable? fast = null;

        // A command that is repeated after an interruption passes over the disks that it has finished.
        string[] done = [.. paths.Where(path => admission.CountOwnOn(path) >= split)];
        if (wishes.MayExist || paths.Except(done).Any())
        {
            Array.ForEach(done, path => node.Report($"{path} has its OSD already"));
            paths = [.. paths.Where(path => !done.Contains(path))];
        }

        foreach (string path in paths)
        {
            OsdPlan plan = PlanOne(admission, path, wishes, split, mayPartition);
            if (!seen.Add(plan.Target.Disk.Number))
            {
                throw new OperatorException($"{path} is named twice, perhaps by two of its names.");
            }

            int present = plan.Target.Kept?.Stores.Count(store => admission.OsdOf(store) is not null) ?? 0;
            if (present >= split)
            {
                throw new OperatorException($"{path} holds {admission.Describe(plan.Target.Found)} already.");
            }

            for (; present < split; present++)
            {
                plan = fast is null ? plan : plan with { Fast = plan.Fast! with { Kept = fast } };
                try
                {
                    (PartitionTable? data, fast) = plan.Tables(node.Cluster.Fsid, Guid.NewGuid());
                    plan = plan with { Target = plan.Target with { Kept = data } };
                }
                catch (OperatorException e) when (fast is not null)
                {
                    throw new OperatorException(
                        $"no OSD was added: there is room only for {string.Join(", ", due)}. After that, {e.Message}",
                        e
                    );
                }

                due.Add(path);
            }
        }

        return due;
    }

    private async Task<int> MakeAsync(OsdPlan plan, string? deviceClass)
    {
        var store = Guid.NewGuid();
        var request = new OsdCreateRequest
        {
            Uuid = store.ToString(),
            CrushWeight = OsdFolder.WeightOf(plan.ShareBytes),
            DeviceClass = deviceClass ?? (plan.Target.Disk.IsRotational ? "hdd" : "ssd"),
            Location = { node.Location },
            Encrypted = plan.IsEncrypted,
        };
        while (true)
        {
            try
            {
                await new OsdStaging(node).MakeAsync(plan, store, ChooseNumberAsync, async () =>
                    await node.Admin.OsdCreateAsync(request, cancellationToken: CancellationToken.None)
                );
                return request.Osd;
            }
            catch (RpcException e) when (e.StatusCode == StatusCode.AlreadyExists)
            {
                // Another node was quicker with that number. The disks are as they were, and are made again.
            }
        }

        async Task<int> ChooseNumberAsync()
        {
            HashSet<int> taken = [.. (await node.ListAsync()).Select(osd => osd.Id)];
            return request.Osd = Enumerable.Range(0, int.MaxValue).First(id => !taken.Contains(id));
        }
    }
}
