using Storage.Block;

namespace Storage.Volumes;

/// <summary>
/// Finishes the changes of volumes that have stopped half-way, because their command was killed or the cluster was
/// full, and names those that it cannot finish. A change counts as stopped when two rounds find it with the same lock,
/// or with none, and with the same sign of life. Only what a header proves to be decided is finished, so no guest loses
/// anything by it.
/// </summary>
/// <param name="time">Measures the pauses between tries.</param>
/// <param name="inform">Takes a line for the log about something that was done.</param>
internal sealed class StoppedWork(TimeProvider time, Action<string> inform)
{
    // Each try of a rollback or a removal makes a new cluster map.
    private static readonly TimeSpan s_betweenTries = TimeSpan.FromSeconds(25);

    private Dictionary<(long Pool, string What, string Id), Sighting> _seen = [];

    /// <summary>A sentence for each change that has stopped and is not finished yet.</summary>
    public IReadOnlyList<string> Problems =>
        [.. _seen.Values.Select(one => one.Problem).OfType<string>().Order(StringComparer.Ordinal)];

    /// <summary>Goes through the volumes of one round.</summary>
    /// <param name="store">The round's.</param>
    /// <param name="volumes">All volumes that were read.</param>
    /// <param name="groups">All groups that were read, with their pools' ids.</param>
    /// <param name="wasRead">Whether a pool's volumes are among them. What is known of other pools stays.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask RunAsync(
        VolumeStore store,
        List<NamedHeader> volumes,
        List<(long Pool, VolumeGroup Group)> groups,
        Func<long, bool> wasRead,
        CancellationToken cancellation
    )
    {
        var seen = _seen.Where(known => !wasRead(known.Key.Pool)).ToDictionary();
        var found = new List<(NamedHeader? Volume, Work Work, Sighting Sighting)>();
        var ofGroups = new HashSet<(VolumeGroupMember Volume, ulong SnapshotId)>();
        foreach ((long pool, VolumeGroup group) in groups)
        {
            foreach (VolumeGroupSnapshot snapshot in group.Snapshots.Where(one => !one.IsWhole))
            {
                ofGroups.UnionWith(snapshot.Parts);
                Work work = DescribeGroupSnapshot(group.Name, snapshot);
                found.Add((null, work, Sight((pool, work.What, ""), work, null)));
            }
        }

        foreach (NamedHeader volume in volumes)
        {
            List<Work> all = await ListAsync(store, volume, ofGroups, cancellation);
            all.AddRange(ListForOperator(store, volume, volumes));

            // Advice gives a name, and that of a volume in the trash may be another volume's by now.
            foreach (Work work in all.Where(one => one.Finish is not null || volume.Key == volume.Name))
            {
                VolumeLockRecord? held = await ReadLockAsync(store, volume, cancellation);
                found.Add((volume, work, Sight((volume.Place.PoolId, work.What, volume.Place.Id), work, held)));
            }
        }

        _seen = seen;

        // The last volume of a group is finished last, because its mark proves that all of them were marked.
        foreach ((NamedHeader? volume, Work work, Sighting sighting) in found.OrderBy(one => IsLastOfGroup(one.Volume)))
        {
            var group = found.FindAll(other => other.Work.Group is not null && other.Work.Group == work.Group);
            if (work.Finish is null)
            {
                sighting.Problem = sighting.HasStopped ? $"{work.What} has stopped: {work.Advice}" : null;
            }
            else if (!sighting.HasStopped || group.Exists(other => !other.Sighting.HasStopped))
            {
                continue;
            }
            else if (group.Count > 0 && !group.Exists(other => IsLastOfGroup(other.Volume)))
            {
                sighting.Problem = $"{work.What} has stopped: repeat the rollback of its group";
            }
            else if (
                IsLastOfGroup(volume) && group.Exists(other => other.Sighting != sighting && !other.Sighting.IsDone)
            )
            {
                sighting.Problem = $"{work.What} waits for the others of its group";
            }
            else if (sighting.TriedAt is not { } tried || time.GetElapsedTime(tried) >= s_betweenTries)
            {
                await TryAsync(work, sighting);
            }
        }

        Sighting Sight((long, string, string) key, Work work, VolumeLockRecord? held)
        {
            Sighting? before = _seen.GetValueOrDefault(key);
            Sighting now = before is { IsDone: false } ? before : new Sighting();
            (now.HasStopped, now.Life) = (now == before && now.Life == (held, work.Beat), (held, work.Beat));
            return seen[key] = now;
        }
    }

    private static bool IsLastOfGroup(NamedHeader? volume) =>
        volume?.Info is { } info && info.RollbackNote == VolumeRollbacks.NoteOfGroup(volume.Place);

    private static async ValueTask<VolumeLockRecord?> ReadLockAsync(
        VolumeStore store,
        NamedHeader volume,
        CancellationToken cancellation
    )
    {
        try
        {
            // A guest's lock says nothing about a command.
            VolumeHead? head = volume.Info is { } info
                ? await new VolumeLockSteps(store.Client, info).ReadAsync(cancellation)
                : null;
            return head is { Maintenance: not 0 } ? head.Lock : null;
        }
        catch (VolumeException)
        {
            return null; // it was removed meanwhile, and the next round does not see it
        }
    }

    private static async ValueTask<List<Work>> ListAsync(
        VolumeStore store,
        NamedHeader volume,
        HashSet<(VolumeGroupMember Volume, ulong SnapshotId)> ofGroups,
        CancellationToken cancellation
    )
    {
        VolumeName name = volume.Name;
        bool isKept = volume.Key.Name.StartsWith(VolumeDirectory.KeptKeys, StringComparison.Ordinal);
        if (volume.Info is not { } info)
        {
            // Nothing is removed for it: its header may be lost, while its data and its clones are not.
            string advice = $"it has no header; remove it with 'storage volume rm {name} --now'";
            return [new($"the use of {name}", Advice: advice)];
        }

        // Mirrors go on with their own work. A volume that is kept for clones goes with the last of them.
        if (info.Mirror.IsCopy || isKept)
        {
            return [];
        }

        if (info.IsRemoving)
        {
            return
            [
                new($"the removal of {name}", () =>
                    store.Removal.RemoveAsync(volume.Key, withSnapshots: true, null, cancellation, volume.Entry)
                ),
            ];
        }

        List<Work> work = [.. ListSnapshots(store, info, name, ofGroups, cancellation)];
        switch (info.State)
        {
            case VolumeState.RollingBack(string snapshot):
                work.Add(
                    new($"the rollback of {name} to {snapshot}", () => store.Rollbacks.ResumeAsync(info, cancellation))
                    {
                        Group = info.RollbackNote.Length > 0 ? $"{info.RollbackNote}@{snapshot}" : null,
                    }
                );
                break;
            case VolumeState.Importing when RollbackNotes.OverwrittenSnapshotOf(info) is { } replaced:
                work.Add(new($"the restore of {name}", Advice: RollbackNotes.AdviceFor(name, replaced)));
                break;
            case VolumeState.Importing:
                work.Add(new($"the filling of {name}", Advice: "repeat its import, copy or restore, or remove it"));
                break;
            case VolumeState.Moved when await store.Mover.IsUnnamedAsync(info, cancellation):
                work.Add(new($"the move of {name}", () => store.Mover.SettleAsync(info, cancellation)));
                break;
            case var _ when info is { IsIdle: true, FormerParent: not null }:
                work.Add(new($"the flattening of {name}", () => store.Flattener.FinishAsync(info, cancellation)));
                break;
            default:
                break;
        }

        return work;
    }

    // A gateway finishes none of these. A guest may have written behind a shrink's new end since. Copying that has
    // found no room would take from the guests whatever room is made for them; the job of a killed command goes on.
    private static IEnumerable<Work> ListForOperator(VolumeStore store, NamedHeader volume, List<NamedHeader> all)
    {
        if (volume.Info is not { IsIdle: true, IsRemoving: false, Mirror.IsCopy: false } info)
        {
            yield break;
        }

        VolumeName name = volume.Name;
        if (info.ShrinkingTo is { } size && size < info.Size) // a library of release 1.5 leaves the mark
        {
            long usable = size - info.DataOffset;
            yield return new Work(
                $"the shrinking of {name}",
                Advice: $"its data behind byte {usable} may be gone; finish with 'storage volume resize {name} --size "
                    + $"{usable} --allow-shrink', or keep its size with 'storage volume resize {name} --size "
                    + $"{info.UsableSize}'"
            );
        }

        // Without second places there is no FlatteningMark either, and a move that is alive would be named.
        string flatten = $"'storage volume flatten {name}'";
        if (info.LeftInFormerPool is { } left && store.Places.IsOn)
        {
            NamedHeader? old = all.Find(one => one.Place == new VolumePlace(left.PoolId, left.VolumeId));
            string command =
                old is not null && old.Key == old.Name ? $"'storage volume move {old.Name} {name}'" : flatten;
            yield return new Work($"the move to {name}", Advice: $"it still needs its old pool; go on with {command}")
            {
                Beat = info.FlatteningBeat,
            };
        }
        else if (info is { FlatteningBeat: not 0, FormerParent: null } && !CloneFlattener.IsFlat(info))
        {
            yield return new Work(
                $"the flattening of {name}",
                Advice: $"it still needs its parent; go on with {flatten}"
            )
            {
                Beat = info.FlatteningBeat,
            };
        }
    }

    // Each attempt at a group's snapshot has new ids.
    private static Work DescribeGroupSnapshot(VolumeName group, VolumeGroupSnapshot snapshot)
    {
        VolumeName name = group with { Snapshot = snapshot.Name };
        return new Work(
            $"the taking or removal of the group's snapshot {name}",
            Advice: $"remove what there is of it with 'storage volume group snapshot {name} --remove'"
        )
        {
            Beat = snapshot.Parts is [var first, ..] ? first.SnapshotId : 0,
        };
    }

    // A snapshot that was never published is not taken now: its command has failed, and the moment has passed.
    private static IEnumerable<Work> ListSnapshots(
        VolumeStore store,
        VolumeInfo info,
        VolumeName volume,
        HashSet<(VolumeGroupMember Volume, ulong SnapshotId)> ofGroups,
        CancellationToken cancellation
    ) =>
        from snapshot in info.Snapshots.All
        let name = volume with
        {
            Snapshot = snapshot.FormerName,
        }
        where
            snapshot.State == SnapshotState.Removing
            || (
                snapshot.State == SnapshotState.Creating
                && info.IsIdle
                && !ofGroups.Contains((VolumeGroups.MemberOf(info), snapshot.Id))
            )
        select snapshot.State == SnapshotState.Removing
            ? new Work($"the removal of {name}", () => store.Snapshots.ForgetAsync(info, snapshot.Id, cancellation))
            : new Work($"the taking of {name}", Advice: "repeat it, or remove the snapshot");

    private async ValueTask TryAsync(Work work, Sighting sighting)
    {
        sighting.Problem ??= $"{work.What} has stopped, and is being finished";
        try
        {
            await work.Finish!();
            (sighting.Problem, sighting.IsDone) = (null, true);
            inform($"{work.What} had stopped half-way, and is settled now");
        }
        catch (Exception e) when (VolumeRound.IsOfOne(e))
        {
            // What follows the first sentence is advice for whoever has typed a command.
            sighting.Problem = $"{work.What} cannot be finished yet ({e.Message.Split(". ")[0]})";
        }

        sighting.TriedAt = time.GetTimestamp();
    }

    /// <summary>A change that a header shows to be under way.</summary>
    /// <param name="What">Names it, and is the same in each round.</param>
    /// <param name="Finish">Finishes it; null if only an operator can.</param>
    /// <param name="Advice">What the operator is to do then.</param>
    private sealed record Work(string What, Func<ValueTask>? Finish = null, string Advice = "")
    {
        /// <summary>The same for all volumes of one rollback of a group; otherwise null.</summary>
        public string? Group { get; init; }

        /// <summary>Changes while work that holds no lock is alive.</summary>
        public ulong Beat { get; init; }
    }

    private sealed class Sighting
    {
        public (VolumeLockRecord? Lock, ulong Beat) Life { get; set; }

        public bool HasStopped { get; set; }

        public bool IsDone { get; set; }

        public long? TriedAt { get; set; }

        public string? Problem { get; set; }
    }
}
