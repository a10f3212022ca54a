using Storage.Block;
using static Storage.Mirror.MirrorStanding;

namespace Storage.Mirror;

/// <summary>Compares what is wished for a pool with its volumes, groups and mirrors. The monitors act on the verdicts,
/// and commands, health and metrics show them. A group is copied as one or not at all, and a mirror that exists goes
/// on whatever else is in its group.</summary>
public static class MirrorCoverage
{
    // A new group's mirror copies everything, and has no whole copy until then. So only young mirrors end for it
    // unasked: those of disks that were made first and grouped afterwards.
    private static readonly TimeSpan s_young = TimeSpan.FromDays(1);

    /// <summary>Gives a verdict on each group, and on each volume that is not judged with its group.</summary>
    public static List<MirrorVerdict> Judge(PoolScene scene)
    {
        SeenGroup[] groups = [.. scene.Groups.Where(group => IsConcerned(scene, group))];
        HashSet<VolumeName> grouped = [.. groups.SelectMany(one => one.Volumes ?? []).Select(one => one.Name)];
        List<MirrorVerdict> ofGroups = [.. groups.Select(group => JudgeGroup(scene, group, null))];
        return
        [
            .. scene
                .Mirrors.Values.Where(mirror => VolumeName.Parse(mirror.Name).Pool == scene.Pool)
                .Select(mirror => JudgeMirror(scene, mirror))
                .Concat(ofGroups)
                .Concat(scene.Volumes.Where(one => !grouped.Contains(one.Name)).Select(one => JudgeVolume(scene, one)))
                .GroupBy(verdict => (verdict.Name, verdict.IsGroup), (_, all) => all.MaxBy(one => one.Standing)!)
                .OrderBy(verdict => verdict.Name.ToString(), StringComparer.Ordinal),
        ];
    }

    /// <summary>Tells of each removed peer that primaries still go to. Those of wished pools are left to
    /// <see cref="Judge"/>.</summary>
    internal static IEnumerable<(string Name, string Problem)> FindStranded(
        IEnumerable<MirrorRecord> mirrors,
        ICollection<string> peers,
        ICollection<string> wishedPools
    ) =>
        from mirror in mirrors
        where
            mirror.Role == MirrorRole.Primary
            && !peers.Contains(mirror.Plan.Peer.ToString())
            && !wishedPools.Contains(VolumeName.Parse(mirror.Name).Pool)
        group mirror by mirror.Plan.Peer into stranded
        let first = stranded.First()
        select (
            $"former peer {stranded.Key}",
            $"it was removed, so nothing copies {first.Name}"
                + (stranded.Count() > 1 ? $" and {stranded.Count() - 1} more" : "")
                + $": pair with another, and run {first.Plan.AsCommand(first.Name, first.IsGroup, null)}, or disable "
                + "the mirror"
        );

    /// <summary>Gives the verdict on a group.</summary>
    /// <param name="scene">Its pool.</param>
    /// <param name="group">The group.</param>
    /// <param name="order">The plan with which an operator names this group just now; that overrides notes, and the
    /// plans of its volumes' own mirrors. Null for none.</param>
    internal static MirrorVerdict JudgeGroup(PoolScene scene, SeenGroup group, MirrorPlan? order)
    {
        if (group.Volumes is not { } volumes)
        {
            return new(group.Name, true, Missing, [], "the header of one of its volumes cannot be read");
        }

        MirrorRecord? named = scene.MirrorNamed(group.Name);
        MirrorRecord? mirror = named is { IsGroup: true } ? named : null;
        SeenVolume[] apart = [.. volumes.Where(one => mirror is null || scene.MirrorOf(one)?.Id != mirror.Id)];
        var due = new MirrorVerdict(group.Name, true, Due, [.. apart.Select(one => one.Name)]);
        if (apart.Length == 0 || (mirror is null && order is null && IsCopiedOtherwise(scene, apart)))
        {
            return due with { Standing = Copied, Volumes = [.. volumes.Select(one => one.Name)] };
        }

        if (mirror is { Role: not MirrorRole.Primary })
        {
            return due with
            {
                Standing = Missing,
                Reason = $"the group is secondary here, so they cannot join its mirror: {TakeOut(group, apart)}",
            };
        }

        if (mirror is null && order is null && JudgeExcuses(scene, due, apart) is { } excused)
        {
            return excused;
        }

        if (order is null && group.Name.Pool != scene.Pool)
        {
            // Nobody has offered its other volumes, and the peer may lack their pool.
            return due with
            {
                Standing = Missing,
                Reason =
                    $"a group is copied as one or not at all, and this one is in pool {group.Name.Pool}, which is not "
                    + $"mirrored; 'storage mirror enable {group.Name} {scene.Wish!.Plan.AsOptions()}' mirrors it",
            };
        }

        if (named is { IsGroup: false } && !apart.Any(one => scene.MirrorOf(one)?.Id == named.Id))
        {
            return due with
            {
                Standing = Missing,
                Reason =
                    $"a volume's mirror has the group's name: run 'storage mirror disable {group.Name}', "
                    + $"{Rename(group.Name)} and 'storage mirror enable {group.Name}-disk'",
            };
        }

        return JudgeJoining(scene, group, apart, order ?? mirror?.Plan ?? scene.Wish!.Plan, order is not null, due);
    }

    // A group of another pool counts only while one of its volumes in this pool is to be copied.
    private static bool IsConcerned(PoolScene scene, SeenGroup group) =>
        group.Name.Pool == scene.Pool
        || group.Volumes?.Any(one => one.Name.Pool == scene.Pool && ExcuseOf(scene, one) is null) != false;

    private static MirrorVerdict JudgeMirror(PoolScene scene, MirrorRecord mirror)
    {
        var copied = new MirrorVerdict(
            VolumeName.Parse(mirror.Name),
            mirror.IsGroup,
            Copied,
            [.. mirror.Members.Select(VolumeName.Parse)]
        );
        return scene.Wish is null || mirror.Role != MirrorRole.Primary || scene.Peers.Contains(mirror.Plan.Peer)
            ? copied
            : copied with
            {
                Standing = Missing,
                Reason = $"its peer was removed: pair with another, and run 'storage mirror enable {scene.Pool}/'",
            };
    }

    private static MirrorVerdict JudgeVolume(PoolScene scene, SeenVolume volume)
    {
        var due = new MirrorVerdict(volume.Name, false, Due, [volume.Name], "it gets its mirror within 30 s");
        if (volume.Info is not { } info)
        {
            return due with { Standing = Missing, Reason = "its header cannot be read" };
        }

        if (MirrorNotes.IsLeaving(info, volume.PoolNote, scene.Now))
        {
            return due with { Standing = Excused, AskedBy = "Kubernetes", Reason = "Kubernetes deletes it" };
        }

        if (ExcuseOf(scene, volume) is (string by, string why))
        {
            return due with
            {
                Standing = Excused,
                AskedBy = by,
                Reason = $"it {why}; 'storage mirror enable {volume.Name} --volume' mirrors it",
            };
        }

        return IsBusy(scene, volume) ? due with { Standing = Waiting, Reason = Busy(volume) }
            : scene.MirrorNamed(volume.Name) is not { } namesake ? due
            : !namesake.IsGroup
                ? due with
                {
                    Standing = Missing,
                    Reason = "the peer offers another volume of this name: see 'storage mirror status'",
                }
            : due with
            {
                Standing = Missing,
                Reason = $"a group's mirror has its name: {Rename(volume.Name)} lets it have one too",
            };
    }

    // The volumes are the peer's, or all in the mirror of one other group.
    private static bool IsCopiedOtherwise(PoolScene scene, SeenVolume[] volumes)
    {
        MirrorRecord?[] mirrors = Array.ConvertAll(volumes, one => scene.MirrorOf(one));
        return Array.TrueForAll(mirrors, one => one is { Role: not MirrorRole.Primary })
            || Array.TrueForAll(mirrors, one => one is { IsGroup: true } && one.Id == mirrors[0]?.Id);
    }

    // Null if no volume of a group without a mirror is to be left out.
    private static MirrorVerdict? JudgeExcuses(PoolScene scene, MirrorVerdict due, SeenVolume[] volumes)
    {
        SeenVolume[] bare = Array.FindAll(volumes, one => scene.MirrorOf(one) is null);
        if (Array.Find(bare, one => ExcuseOf(scene, one) is not null) is not { } special)
        {
            return null;
        }

        (string by, string why) = ExcuseOf(scene, special)!.Value;
        bool isAsked = Array.TrueForAll(bare, one => ExcuseOf(scene, one) is not null);
        return due with
        {
            Standing = isAsked ? Excused : Missing,
            AskedBy = isAsked ? by : null,
            Volumes = [.. bare.Select(one => one.Name)],
            Reason =
                $"a group is copied as one or not at all, and volume {special.Name} {why}; "
                + $"'storage mirror enable {due.Name}' mirrors all of it",
        };
    }

    // Whether the volumes that a group's mirror lacks can join it.
    private static MirrorVerdict JudgeJoining(
        PoolScene scene,
        SeenGroup group,
        SeenVolume[] apart,
        MirrorPlan plan,
        bool isOrdered,
        MirrorVerdict due
    )
    {
        MirrorRecord? mirror = scene.MirrorNamed(group.Name) is { IsGroup: true } known ? known : null;
        var replaced = new List<MirrorRecord>();
        foreach (SeenVolume volume in apart)
        {
            if (scene.MirrorOf(volume) is not { } own)
            {
                continue;
            }

            if (ObstacleOf(volume, own) is { } obstacle)
            {
                return due with
                {
                    Standing = Missing,
                    Reason = $"the group is not copied as one, because volume {volume.Name} {obstacle}",
                };
            }

            replaced.Add(own);
        }

        return Array.Find(apart, one => IsBusy(scene, one)) is { } busy
            ? due with
            {
                Standing = Waiting,
                Reason = Busy(busy),
            }
            : due with
            {
                Reason = "they are copied with the group within 30 s",
                Replaces = replaced,
            };

        string? ObstacleOf(SeenVolume volume, MirrorRecord own)
        {
            string takeOut = TakeOut(group, [volume]);
            string enable = $"'storage mirror enable {group.Name}' ends that, and copies the volume again";
            return own.IsGroup ? $"is mirrored with another group: {takeOut}"
                : own.Role != MirrorRole.Primary ? $"is a copy of the peer's: {takeOut}"
                : own.Plan.Peer != plan.Peer ? $"is mirrored to another peer: {takeOut}"
                : own.Newest is not null && !scene.PeersThatHandOver.Contains(plan.Peer)
                    ? $"has a mirror of its own: finish the upgrade at both sites, or {takeOut}"
                : isOrdered ? null
                : own.Plan.Every < plan.Every || own.Plan.Promise < plan.Promise
                    ? $"has a mirror of its own with a stricter plan: {enable}"
                : own.IsPaused || (mirror?.IsPaused ?? scene.Now - own.Created > s_young)
                    ? $"has a mirror of its own: {enable}"
                : null;
        }
    }

    // Who has asked that a volume be left out, and the words for it.
    private static (string By, string Why)? ExcuseOf(PoolScene scene, SeenVolume volume) =>
        volume.OffBy switch
        {
            MirrorNotes.ByDisable => ("mirror disable", "was left out by the command mirror disable"),
            MirrorNotes.ByRehearsal => ("mirror test-failover", "is a clone for a rehearsal"),
            MirrorNotes.BySuccessor => ("the peer", "is the copy that an earlier mirror has left"),
            not null => ("the note mirror=off", "is left out by its note mirror=off"),
            _ when volume.PoolNote == MirrorNotes.Local && scene.Wish?.TakenOver is not null => (
                "mirror promote",
                "was at this site before its promotion, and nobody has offered it"
            ),
            _ => null,
        };

    private static bool IsBusy(PoolScene scene, SeenVolume volume) =>
        scene.MirrorOf(volume) is null && volume.Info is not { IsIdle: true, IsRemoving: false, Mirror.IsSome: false };

    private static string Busy(SeenVolume volume) =>
        volume.Info is { Mirror.IsSome: true }
            ? $"a mirror of volume {volume.Name} is being begun or ended"
            : $"volume {volume.Name} is being filled, rolled back or removed: see 'storage volume info {volume.Name}'";

    private static string Rename(VolumeName volume) => $"'storage volume rename {volume} {volume}-disk'";

    private static string TakeOut(SeenGroup group, SeenVolume[] volumes) =>
        $"run 'storage volume group rm {group.Name} {string.Join(' ', volumes.Select(one => one.Name))}'";
}
