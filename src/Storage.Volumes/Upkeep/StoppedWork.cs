using Storage.Block;

namespace Storage.Volumes;

/// <summary>
/// Finishes the changes of volumes that have stopped half-way, because their command was killed or the cluster was
/// full, and names those that it cannot finish. A change counts as stopped when two rounds find it with the same lock,
/// or with none. Only what a header proves to be decided is finished, so no guest loses anything by it.
/// </summary>
/// <param name="time">Measures the pauses between tries.</param>
/// <param name="inform">Takes a line for the log about something that was done.</param>
internal sealed class StoppedWork(TimeProvider time, Action<string> inform)
{
    // Each try of a rollback or a removal makes a new cluster map.
    private static readonly TimeSpan s_betweenTries = TimeSpan.FromSeconds(25);

    private Dictionary<(VolumePlace Volume, string What), Sighting> _seen = [];

    /// <summary>A sentence for each change that has stopped and is not finished yet.</summary>
    public IReadOnlyList<string> Problems =>
        [.. _seen.Values.Select(one => one.Problem).OfType<string>().Order(StringComparer.Ordinal)];

    /// <summary>Goes through the volumes of one round.</summary>
    /// <param name="store">The round's.</param>
    /// <param name="volumes">All volumes that were read.</param>
    /// <param name="wasRead">Whether a pool's volumes are among them. What is known of other pools stays.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask RunAsync(
        VolumeStore store,
        List<NamedHeader> volumes,
        Func<long, bool> wasRead,
        CancellationToken cancellation
    )
    {
        var seen = _seen.Where(known => !wasRead(known.Key.Volume.PoolId)).ToDictionary();
        var found = new List<(NamedHeader Volume, Work Work, Sighting Sighting)>();
        foreach (NamedHeader volume in volumes)
        {
            foreach (Work work in await ListAsync(store, volume, cancellation))
            {
                VolumeLockRecord? held = await ReadLockAsync(store, volume, cancellation);
                Sighting? before = _seen.GetValueOrDefault((volume.Place, work.What));
                Sighting now = before is { IsDone: false } ? before : new Sighting();
                (now.HasStopped, now.Lock) = (now == before && now.Lock == held, held);
                seen[(volume.Place, work.What)] = now;
                found.Add((volume, work, now));
            }
        }

        _seen = seen;

        // The last volume of a group is finished last, because its mark proves that all of them were marked.
        foreach ((NamedHeader volume, Work work, Sighting sighting) in found.OrderBy(one => IsLastOfGroup(one.Volume)))
        {
            var group = found.FindAll(other => other.Work.Group is not null && other.Work.Group == work.Group);
            if (!sighting.HasStopped || group.Exists(other => !other.Sighting.HasStopped))
            {
                continue;
            }

            if (work.Finish is null)
            {
                sighting.Problem = $"{work.What} has stopped: {work.Advice}";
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
    }

    private static bool IsLastOfGroup(NamedHeader volume) =>
        volume.Info?.RollbackNote == VolumeRollbacks.NoteOfGroup(volume.Place);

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
        CancellationToken cancellation
    )
    {
        VolumeName name = volume.Name;
        bool isKept = volume.Key.Name.StartsWith(VolumeClones.KeptKeys, StringComparison.Ordinal);
        if (volume.Info is not { } info)
        {
            // Nothing is removed for it: its header may be lost, while its data and its clones are not.
            return volume.Key == name
                ?
                [
                    new(
                        $"the use of {name}",
                        Advice: $"it has no header; remove it with 'storage volume rm {name} --now'"
                    ),
                ]
                : [];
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

        List<Work> work = [.. ListSnapshots(store, info, name, cancellation)];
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

    // A snapshot that was never published is not taken now: its command has failed, and the moment has passed.
    private static IEnumerable<Work> ListSnapshots(
        VolumeStore store,
        VolumeInfo info,
        VolumeName volume,
        CancellationToken cancellation
    ) =>
        from snapshot in info.Snapshots.All
        let name = volume with
        {
            Snapshot = snapshot.FormerName,
        }
        where snapshot.State == SnapshotState.Removing || (snapshot.State == SnapshotState.Creating && info.IsIdle)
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
    }

    private sealed class Sighting
    {
        public VolumeLockRecord? Lock { get; set; }

        public bool HasStopped { get; set; }

        public bool IsDone { get; set; }

        public long? TriedAt { get; set; }

        public string? Problem { get; set; }
    }
}
