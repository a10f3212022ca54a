using System.Globalization;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Mirror;

/// <summary>Gives groups and volumes the mirrors that <see cref="MirrorCoverage"/> finds due.</summary>
public static class PoolMirrors
{
    private static readonly TimeSpan s_leave = TimeSpan.FromMinutes(10);

    /// <summary>Whether a volume's note says how it takes part in its pool's mirroring.</summary>
    public static bool IsOwnNote(KeyValuePair<string, string> note) =>
        note.Key is MirrorNotes.Pool or MirrorNotes.By || IsOffNote(note);

    /// <summary>Whether a note is <c>mirror=off</c>.</summary>
    public static bool IsOffNote(KeyValuePair<string, string> note) =>
        note is { Key: MirrorNotes.Switch, Value: MirrorNotes.Off };

    /// <summary>Whether a volume has the note <c>mirror=off</c>.</summary>
    public static async Task<bool> IsOffAsync(VolumeStore store, VolumeInfo volume, CancellationToken cancellation) =>
        await store.Metadata.FindAsync(volume, MirrorNotes.Switch, cancellation) == MirrorNotes.Off;

    /// <summary>Asks the monitors to end the mirror that a volume has from its pool, so that it can be removed. This
    /// needs only the right to write the volume. The other site keeps its copy.</summary>
    /// <returns>False if the volume has a mirror of its own or of a group, or is a copy.</returns>
    public static async Task<bool> TryAskToLeaveAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        if (volume.Mirror.IsCopy || await store.Metadata.FindAsync(volume, MirrorNotes.Pool, cancellation) is null)
        {
            return false;
        }

        string until = (store.Time.GetUtcNow() + s_leave).ToUnixTimeSeconds().ToString(CultureInfo.InvariantCulture);
        await store.Metadata.SetMetadataAsync(volume.Name, MirrorNotes.Pool, until, cancellation);
        return true;
    }

    /// <summary>Begins the mirrors that are due in a pool. One that fails does not hold up the others.</summary>
    /// <param name="site">The cluster.</param>
    /// <param name="pool">The pool's name.</param>
    /// <param name="wish">Its wish; with null, only its mirrored groups take in their new volumes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The verdicts afterwards.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public static async Task<List<MirrorVerdict>> EnableAsync(
        MirrorSite site,
        string pool,
        PoolWish? wish,
        CancellationToken cancellation
    )
    {
        PoolScene scene = await PoolScene.ReadAsync(site, pool, wish, cancellation);
        MirrorVerdict[] due = [.. MirrorCoverage.Judge(scene).Where(one => one.Standing == MirrorStanding.Due)];
        var failures = new Dictionary<(VolumeName, bool), string>();

        // Of a group and a volume with one name, the group gets the mirror.
        foreach (MirrorVerdict verdict in due.OrderBy(one => !one.IsGroup))
        {
            try
            {
                bool isMirrored = scene.MirrorNamed(verdict.Name) is { IsGroup: true };
                await CarryOutAsync(
                    site,
                    verdict,
                    isMirrored ? null : admin => admin.BeginAsync(verdict, wish!.Plan),
                    cancellation
                );
            }
            catch (VolumeException e)
            {
                failures[(verdict.Name, verdict.IsGroup)] = e.Message;
            }
        }

        scene = due.Length == 0 ? scene : await PoolScene.ReadAsync(site, pool, wish, cancellation);
        List<MirrorVerdict> verdicts = MirrorCoverage
            .Judge(scene)
            .ConvertAll(one =>
                one.Standing == MirrorStanding.Due && failures.TryGetValue((one.Name, one.IsGroup), out string? why)
                    ? one with
                    {
                        Standing = MirrorStanding.Missing,
                        Reason = why,
                    }
                    : one
            );

        // A deletion waits for this round, so many are read at once.
        List<MirrorVerdict?> stuck = await VolumeListing.EachAsync(
            scene.Mirrors.Values.Where(_ => wish is not null),
            TryFollowAsync
        );
        verdicts.AddRange(stuck.OfType<MirrorVerdict>());
        return verdicts;

        async Task<MirrorVerdict?> TryFollowAsync(MirrorRecord mirror)
        {
            try
            {
                await FollowNoteAsync(site, wish!, mirror, cancellation);
                return null;
            }
            catch (VolumeException e)
            {
                var name = VolumeName.Parse(mirror.Name);
                string reason = $"its mirror cannot follow its note {MirrorNotes.Pool}: {e.Message}";
                return new MirrorVerdict(name, false, MirrorStanding.Missing, [name], reason);
            }
        }
    }

    /// <summary>Mirrors a group or volume that an operator has named, or changes its plan. Its volumes are no longer
    /// left out, and a group takes their own mirrors over.</summary>
    /// <exception cref="VolumeException">It cannot be mirrored, or a group not with all of its volumes.</exception>
    public static async Task OrderAsync(
        MirrorSite site,
        VolumeName name,
        bool isGroup,
        MirrorPlan plan,
        CancellationToken cancellation
    )
    {
        var admin = new MirrorAdmin(site, cancellation);
        VolumeStore store = site.Volumes;
        IEnumerable<VolumeName> volumes = [name];
        if (isGroup)
        {
            PoolScene scene = await PoolScene.ReadGroupAsync(site, name, cancellation);
            MirrorVerdict verdict = MirrorCoverage.JudgeGroup(scene, scene.Groups[0], plan);
            bool isMirrored = scene.MirrorNamed(name) is { IsGroup: true };
            if (isMirrored || verdict.Standing == MirrorStanding.Copied)
            {
                await admin.EnableAsync(name.ToString(), true, plan);
            }

            if (verdict.Standing == MirrorStanding.Due)
            {
                await CarryOutAsync(
                    site,
                    verdict,
                    isMirrored ? null : _ => admin.EnableAsync(name.ToString(), true, plan),
                    cancellation
                );
            }
            else if (verdict.Standing != MirrorStanding.Copied)
            {
                throw new VolumeException(VolumeProblem.Conflict, verdict.Text);
            }

            volumes = scene.Groups[0].Volumes!.Select(one => one.Name);
        }
        else
        {
            await admin.EnableAsync(name.ToString(), false, plan);
        }

        foreach (VolumeName volume in volumes)
        {
            VolumeInfo info = await store.GetAsync(volume, cancellation);
            if (await store.Metadata.FindAsync(info, MirrorNotes.Switch, cancellation) == MirrorNotes.Off)
            {
                await store.Metadata.ChangeAsync(
                    volume,
                    new Dictionary<string, string>(),
                    [MirrorNotes.Switch, MirrorNotes.By],
                    cancellation
                );
            }
        }
    }

    // Nothing has to begin if a group has its mirror already.
    private static async Task CarryOutAsync(
        MirrorSite site,
        MirrorVerdict due,
        Func<MirrorAdmin, Task>? begin,
        CancellationToken cancellation
    )
    {
        var admin = new MirrorAdmin(site, cancellation);

        // If this is cut off, the note keeps a volume from looking like one that nobody has offered.
        await NoteAsync(MirrorNotes.Member);
        foreach (MirrorRecord own in due.Replaces)
        {
            await admin.ReleaseAsync(own.Name, own.Plan);
        }

        await (begin is null ? admin.AdmitAsync(due.Name.ToString()) : begin(admin));
        await NoteAsync(null);

        async Task NoteAsync(string? value)
        {
            foreach (string member in due.Replaces.SelectMany(own => own.Members))
            {
                await site.Volumes.Metadata.SetMetadataAsync(
                    VolumeName.Parse(member),
                    MirrorNotes.Pool,
                    value,
                    cancellation
                );
            }
        }
    }

    // A mirror with another plan than the pool's is an operator's own, and only an operator ends it.
    private static async Task FollowNoteAsync(
        MirrorSite site,
        PoolWish wish,
        MirrorRecord mirror,
        CancellationToken cancellation
    )
    {
        var name = VolumeName.Parse(mirror.Name);
        VolumeStore store = site.Volumes;
        if (
            name.Pool != wish.Pool
            || mirror is not { IsGroup: false, Role: MirrorRole.Primary }
            || await store.GetAsync(name, cancellation).OrNullAsync() is not { } volume
        )
        {
            return;
        }

        string? note = await store.Metadata.FindAsync(volume, MirrorNotes.Pool, cancellation);
        if (mirror.Plan == wish.Plan && MirrorNotes.IsLeaving(volume, note, site.Time.GetUtcNow()))
        {
            if (site.NoteRelease is { } noteRelease)
            {
                await noteRelease(store, volume, mirror, cancellation);
                await new MirrorAdmin(site, cancellation).ReleaseAsync(mirror.Name, wish.Plan);
            }
        }
        else if (
            (mirror.Plan == wish.Plan ? MirrorNotes.Member : null) is var wanted
            && note != wanted
            && await store.Metadata.FindAsync(volume, DriverVolumes.Note, cancellation) is not null
        )
        {
            await store.Metadata.SetMetadataAsync(name, MirrorNotes.Pool, wanted, cancellation);
        }
    }
}
