using System.Globalization;
using Storage.Block;
using Storage.Volumes;

namespace Storage.Mirror;

/// <summary>Gives each group of a pool, and each of its other volumes, a mirror.</summary>
public static class PoolMirrors
{
    // This note says that a CSI driver's volume has its mirror from its pool. To delete the volume, the driver writes
    // a time into it, in seconds since 1970, until which the volume is left out. So one that stays after all, or that
    // comes back from the trash, is mirrored again.
    private const string PoolNote = "mirror.pool";
    private const string Member = "member";

    private static readonly KeyValuePair<string, string> s_leftOut = new("mirror", "off");
    private static readonly TimeSpan s_leave = TimeSpan.FromMinutes(10);

    // Any tenant can write the note, so a later time counts for nothing. The driver's clock may be ahead.
    private static readonly TimeSpan s_longestLeave = TimeSpan.FromMinutes(15);

    /// <summary>Whether a volume's note says how it takes part in its pool's mirroring.</summary>
    public static bool IsOwnNote(KeyValuePair<string, string> note) => note.Key == PoolNote || note.Equals(s_leftOut);

    /// <summary>Asks the monitors to end the mirror that a volume has from its pool, so that it can be removed. This
    /// needs only the right to write the volume. The other site keeps its copy.</summary>
    /// <returns>False if the volume has a mirror of its own or of a group, or is a copy.</returns>
    public static async Task<bool> TryAskToLeaveAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        if (volume.Mirror.IsCopy || await store.Metadata.FindAsync(volume, PoolNote, cancellation) is null)
        {
            return false;
        }

        string until = (store.Time.GetUtcNow() + s_leave).ToUnixTimeSeconds().ToString(CultureInfo.InvariantCulture);
        await store.Metadata.SetMetadataAsync(volume.Name, PoolNote, until, cancellation);
        return true;
    }

    /// <summary>Notes in a volume's metadata that it is not mirrored with its pool.</summary>
    internal static ValueTask LeaveOutAsync(MirrorSite site, VolumeName volume, CancellationToken cancellation) =>
        site.Volumes.Metadata.SetMetadataAsync(volume, s_leftOut.Key, s_leftOut.Value, cancellation);

    /// <exception cref="VolumeException">Some are not mirrored as they should be; the others are.</exception>
    public static async Task EnableAsync(MirrorSite site, string pool, MirrorPlan plan, CancellationToken cancellation)
    {
        SortedDictionary<string, MirrorRecord> mirrors = await site.Mirrors.ListAsync(cancellation);
        HashSet<string> taken = [.. mirrors.Values.SelectMany(mirror => mirror.Members)];
        string? problem = null;
        foreach (VolumeGroup group in await site.Volumes.Groups.ListGroupsAsync(pool, cancellation))
        {
            IReadOnlyList<VolumeInfo> volumes = await site.Volumes.Groups.ReadGroupAsync(group, cancellation);
            if (
                mirrors.GetValueOrDefault(group.Name.ToString()) is { IsGroup: true }
                || await TryAsync(group.Name, true, volumes)
            )
            {
                taken.UnionWith(volumes.Select(volume => volume.Name.ToString()));
            }
        }

        foreach (VolumeName name in await site.Volumes.ListAsync(pool, cancellation))
        {
            if (
                !taken.Contains(name.ToString())
                && await site.Volumes.GetAsync(name, cancellation).OrNullAsync()
                    is { IsRemoving: false, IsIdle: true } volume
            )
            {
                await TryAsync(name, false, [volume]);
            }
        }

        // A deletion waits for this round, so many are read at once.
        await VolumeListing.EachAsync((await site.Mirrors.ListAsync(cancellation)).Values, async mirror =>
        {
            try
            {
                await FollowNoteAsync(site, pool, plan, mirror, cancellation);
            }
            catch (VolumeException e)
            {
                problem ??= $"the mirror of volume {mirror.Name} cannot follow its note {PoolNote}: {e.Message}";
            }

            return mirror;
        });

        if (problem is not null)
        {
            throw new VolumeException(VolumeProblem.Conflict, problem);
        }

        async Task<bool> TryAsync(VolumeName name, bool isGroup, IReadOnlyList<VolumeInfo> volumes)
        {
            try
            {
                foreach (VolumeInfo volume in volumes)
                {
                    var notes = await site.Volumes.Metadata.ListMetadataAsync(volume.Name, cancellation);
                    string? note = notes.FirstOrDefault(one => one.Key == PoolNote).Value;
                    if (notes.Contains(s_leftOut) || (!isGroup && IsLeaving(site, volume, note)))
                    {
                        return false;
                    }

                    site.Volumes.Mirrors.RefuseMirrored(volume);
                }

                await (
                    volumes.Count == 0
                        ? Task.CompletedTask
                        : new MirrorAdmin(site, cancellation).EnableAsync(name.ToString(), isGroup, plan)
                );
                return true;
            }
            catch (VolumeException e)
            {
                if ((await site.Mirrors.FindAsync(name.ToString(), cancellation))?.IsGroup == isGroup)
                {
                    return true; // the agent and a command do this at the same time
                }

                problem ??= $"{(isGroup ? "group" : "volume")} {name} has no mirror of its own: {e.Message}";
                return false;
            }
        }
    }

    private static bool IsLeaving(MirrorSite site, VolumeInfo volume, string? note) =>
        DriverVolumes.IsDeleted(volume)
        || (
            long.TryParse(note, NumberStyles.None, CultureInfo.InvariantCulture, out long until)
            && site.Time.GetUtcNow().ToUnixTimeSeconds() < until
            && until <= (site.Time.GetUtcNow() + s_longestLeave).ToUnixTimeSeconds()
        );

    // A mirror with another plan than the pool's is an operator's own, and only an operator ends it.
    private static async Task FollowNoteAsync(
        MirrorSite site,
        string pool,
        MirrorPlan plan,
        MirrorRecord mirror,
        CancellationToken cancellation
    )
    {
        var name = VolumeName.Parse(mirror.Name);
        VolumeStore store = site.Volumes;
        if (
            name.Pool != pool
            || mirror is not { IsGroup: false, Role: MirrorRole.Primary }
            || await store.GetAsync(name, cancellation).OrNullAsync() is not { } volume
        )
        {
            return;
        }

        string? note = await store.Metadata.FindAsync(volume, PoolNote, cancellation);
        if (mirror.Plan == plan && IsLeaving(site, volume, note))
        {
            if (site.NoteRelease is { } noteRelease)
            {
                await noteRelease(store, volume, mirror, cancellation);
                await new MirrorAdmin(site, cancellation).ReleaseAsync(mirror.Name, plan);
            }
        }
        else if (
            (mirror.Plan == plan ? Member : null) is var wanted
            && note != wanted
            && await store.Metadata.FindAsync(volume, DriverVolumes.Note, cancellation) is not null
        )
        {
            await store.Metadata.SetMetadataAsync(name, PoolNote, wanted, cancellation);
        }
    }
}
