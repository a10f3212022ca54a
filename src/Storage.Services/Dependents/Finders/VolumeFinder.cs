using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds the volumes that no list shows as dependents: clones in other pools, removed parents, and the trash.
/// </summary>
internal static class VolumeFinder
{
    // Damaged headers could lead in a circle.
    private const int MostGenerations = 64;

    /// <summary>Finds the clones that other pools have of a pool's volumes, and the parents that they have of them.
    /// </summary>
    public static async Task AcrossPoolsAsync(Inquiry inquiry)
    {
        PoolInfo pool = inquiry.Pool;
        var lineage = new VolumeLineage(inquiry.Store);
        HashSet<VolumePlace> parents = [];
        await ScanAsync(inquiry, pool, null, async volume =>
        {
            (VolumePlace? parent, List<VolumePlace> children) = await lineage.ReadRelativesAsync(
                volume.Place,
                inquiry.Cancellation
            );
            await AddChildrenAsync(inquiry, volume.Place, children, $"volume {volume.Name}", 0);
            if (parent is not null && parent.PoolId != pool.Id && parents.Add(parent))
            {
                inquiry.ReadsFrom.Add(parent.PoolId);
                AddParent(inquiry, parent);
            }
        });

        // These have told at their own removal, so this pool need not answer.
        foreach (PoolInfo removed in inquiry.Map.WithTrash.TrashedPools)
        {
            if (removed.Trash!.ReadsFrom.Contains(pool.Id))
            {
                AddTrashedPool(inquiry, removed);
            }
        }

        // Only the clones' own headers are left to ask, which costs a read for each volume of the cluster.
        if (inquiry.Gaps.Any(gap => gap.Pool == pool.Name))
        {
            await inquiry.InEachAsync(inquiry.OtherPools, other => ScanAsync(inquiry, other, null, async volume =>
                {
                    (VolumePlace? parent, _) = await lineage.ReadRelativesAsync(volume.Place, inquiry.Cancellation);
                    if (parent?.PoolId == pool.Id)
                    {
                        await AddChildrenAsync(inquiry, parent, [volume.Place], "a volume of this pool", 0);
                    }
                }));
        }
    }

    /// <summary>Finds the volumes that have a namespace's name only as their former one.</summary>
    public static async Task LeftInNamespaceAsync(Inquiry inquiry)
    {
        // A purge leads from the trash to the kept parents, so this order misses no volume that is purged meanwhile.
        await ScanAsync(inquiry, inquiry.Pool, VolumeStanding.InTrash, volume => OfNamespace(volume, AddTrashed));
        await ScanAsync(inquiry, inquiry.Pool, VolumeStanding.Kept, volume => OfNamespace(volume, AddKeptAsync));

        Task OfNamespace(DirectoryVolume volume, Func<DirectoryVolume, Task> add) =>
            volume.Name.Namespace == inquiry.Change.Name ? add(volume) : Task.CompletedTask;

        Task AddTrashed(DirectoryVolume volume)
        {
            string id = IdOf(volume);
            inquiry.Add(
                new(
                    DependentKind.TrashedVolume,
                    DependentFate.Refuses,
                    $"the trash has volume {volume.Name}, which the next tenant of this name could restore "
                        + $"('storage volume trash purge {id}' removes it, and 'storage volume trash restore {id} --as "
                        + $"{volume.Name.Pool}/NAME' keeps it)",
                    volume.Name
                )
            );
            return Task.CompletedTask;
        }

        async Task AddKeptAsync(DirectoryVolume volume)
        {
            var lineage = new VolumeLineage(inquiry.Store);
            var clones = new List<string>();
            (_, List<VolumePlace> children) = await lineage.ReadRelativesAsync(volume.Place, inquiry.Cancellation);
            foreach (VolumePlace child in children.Take(3))
            {
                if (await lineage.FindChildAsync(volume.Place, child, inquiry.Cancellation) is var (clone, _))
                {
                    clones.Add(
                        InquiryVerdict.MayRead(inquiry, clone.Name) ? clone.Name.ToString() : "one of another tenant"
                    );
                }
            }

            inquiry.Add(
                new(
                    DependentKind.Parent,
                    DependentFate.Refuses,
                    $"the removed volume {volume.Name} is kept for its clones, and the next tenant of this name could "
                        + "read it "
                        + (
                            clones.Count > 0
                                ? $"('storage volume flatten' frees them of it: {string.Join(", ", clones)})"
                                : "(they went with their pool: run 'storage pool trash purge' for that pool, and then "
                                    + "'storage volume trash purge')"
                        ),
                    volume.Name
                )
            );
        }
    }

    private static string IdOf(DirectoryVolume volume) => $"{volume.Name.Pool}/{volume.Place.Id}";

    private static Task<bool> ScanAsync(
        Inquiry inquiry,
        PoolInfo pool,
        VolumeStanding? only,
        Func<DirectoryVolume, Task> visit
    ) => inquiry.TryAsync(pool, async () =>
        {
            for (string? after = ""; after is not null; )
            {
                (List<DirectoryVolume> volumes, after) = await new VolumeLineage(inquiry.Store).ListAsync(
                    pool,
                    only,
                    after,
                    Pages.Largest,
                    inquiry.Cancellation
                );
                await inquiry.ForEachAsync(pool, volumes, visit);
            }
        });

    // If this fails, the parent's pool only keeps some data for longer, which is no reason to refuse.
    private static void AddParent(Inquiry inquiry, VolumePlace parent) =>
        inquiry.Add(new(DependentKind.Parent, DependentFate.Follows, null, Settle: async () =>
            {
                if (inquiry.Map.FindPool(parent.PoolId) is { } there)
                {
                    await inquiry.TryAsync(
                        there,
                        () =>
                            new PoolDepartures(inquiry.Store).NoteLeavingAsync(
                                parent,
                                inquiry.Pool.Id,
                                inquiry.Cancellation
                            ),
                        matters: false
                    );
                }
            }));

    private static async Task AddChildrenAsync(
        Inquiry inquiry,
        VolumePlace parent,
        List<VolumePlace> children,
        string source,
        int generation
    )
    {
        foreach (IGrouping<long, VolumePlace> some in children.GroupBy(child => child.PoolId))
        {
            switch (inquiry.Map.WithTrash.FindPool(some.Key))
            {
                case { Trash: not null } removed:
                    AddTrashedPool(inquiry, removed);
                    break;
                case { } pool when pool.Id != inquiry.Pool.Id && generation < MostGenerations:
                    await inquiry.ForEachAsync(pool, some, child =>
                        AddChildAsync(inquiry, parent, child, source, generation)
                    );
                    break;
            }
        }
    }

    private static void AddTrashedPool(Inquiry inquiry, PoolInfo removed)
    {
        inquiry.NeededBy.Add(removed.Id);
        string text = $"pool {removed.Name} in the trash has clones of this pool's volumes, or volumes moved from it";
        inquiry.Add(
            inquiry.Change.SkipsTrash || KnownSettings.PoolTrashTime.In(inquiry.Map) == TimeSpan.Zero
                ? new(
                    DependentKind.Clone,
                    DependentFate.Refuses,
                    $"{text} (run 'storage pool trash purge {removed.Id}', or restore that pool and flatten them)"
                )
                : new(DependentKind.Clone, DependentFate.Stays, $"{text}, so it can be restored only after this pool")
        );
    }

    private static async Task AddChildAsync(
        Inquiry inquiry,
        VolumePlace parent,
        VolumePlace child,
        string source,
        int generation
    )
    {
        var lineage = new VolumeLineage(inquiry.Store);
        if (await lineage.FindChildAsync(parent, child, inquiry.Cancellation) is not var (clone, isMoving))
        {
            return;
        }

        // Nobody can flatten a removed volume. It goes by itself with the last of its own clones.
        if (clone.Standing == VolumeStanding.Kept)
        {
            (_, List<VolumePlace> children) = await lineage.ReadRelativesAsync(child, inquiry.Cancellation);
            await AddChildrenAsync(inquiry, child, children, source, generation + 1);
            return;
        }

        string text = clone.Standing switch
        {
            VolumeStanding.InTrash =>
                $"volume {clone.Name} in the trash is a clone of {source} (restore and flatten it, "
                    + $"or run 'storage volume trash purge {IdOf(clone)}')",
            VolumeStanding.Unfinished => $"a clone or a move of {source} to pool {clone.Name.Pool} is under way (if "
                + "nobody is at it, repeat that command, and flatten its volume)",
            _ when isMoving => $"the move of volume {clone.Name} still needs {source} (wait for its job, or repeat "
                + "'storage volume move')",
            _ => $"volume {clone.Name} is a clone of {source} ('storage volume flatten {clone.Name}' frees it)",
        };
        inquiry.Add(new(DependentKind.Clone, DependentFate.Refuses, text, clone.Name));
    }
}
