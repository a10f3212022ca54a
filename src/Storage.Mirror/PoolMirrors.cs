using Storage.Block;
using Storage.Volumes;

namespace Storage.Mirror;

/// <summary>Gives each group of a pool, and each of its other volumes, a mirror.</summary>
public static class PoolMirrors
{
    private static readonly KeyValuePair<string, string> s_leftOut = new("mirror", "off");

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
                    if ((await site.Volumes.Metadata.ListMetadataAsync(volume.Name, cancellation)).Contains(s_leftOut))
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
}
