using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Refuses what would take a volume away from under its mirror, with the commands that make the change and
/// bring the mirror back with its plan. Who may not read the mirror meets the store's shorter refusal instead. Any
/// other obstacle is named first, because steps that fail half way would leave the volume without a mirror.</summary>
internal static class MirrorAdvice
{
    // A forced promotion is urgent, and its peer is usually gone.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(2);

    /// <summary>Refuses to rename or move a mirrored volume.</summary>
    /// <exception cref="VolumeException">It is mirrored.</exception>
    public static async Task RefuseNewNameAsync(
        ServiceContext context,
        Caller caller,
        VolumeInfo volume,
        string verb,
        VolumeName target,
        CancellationToken cancellation
    )
    {
        if (await FindAsync(context, caller, volume, cancellation) is (MirrorRecord mirror, var peer))
        {
            MirroredVolumes checks = context.Store.Mirrors;
            await (
                verb == "move"
                    ? checks.CheckMoveAsync(volume, target, cancellation)
                    : checks.CheckRenameAsync(volume, target, cancellation)
            );
            string enable = mirror.Plan.AsCommand(
                mirror.IsGroup ? mirror.Name : target.ToString(),
                mirror.IsGroup,
                peer
            );
            throw Refusal(
                volume,
                mirror,
                $", 'storage volume {verb} {volume.Name} {target}' and {enable}. That copies it again"
            );
        }
    }

    /// <summary>Refuses to remove a mirrored volume, after <c>check</c> has refused for any other obstacle.</summary>
    /// <exception cref="VolumeException">It is mirrored.</exception>
    public static async Task RefuseRemovalAsync(
        ServiceContext context,
        Caller caller,
        VolumeInfo? volume,
        Func<VolumeInfo, Task> check,
        CancellationToken cancellation
    )
    {
        if (
            volume is not null
            && await FindAsync(context, caller, volume, cancellation) is (MirrorRecord mirror, var peer)
        )
        {
            await check(volume);
            string enable = mirror.Plan.AsCommand(mirror.Name, mirror.IsGroup, peer);
            throw Refusal(
                volume,
                mirror,
                mirror.Members.Length > 1
                    ? $", repeat this command, and run {enable} for the other volumes"
                    : $", and repeat this command. If you bring it back from the trash, {enable} mirrors it again"
            );
        }
    }

    /// <summary>The steps by which volumes leave a mirrored group, and all are mirrored afterwards.</summary>
    /// <param name="mirror">The group's mirror.</param>
    /// <param name="peer">Its peer; null if that was removed.</param>
    /// <param name="leaving">The volumes that are named; null if the group is removed.</param>
    public static string ForLeaving(MirrorRecord mirror, MirrorPeer? peer, IReadOnlyList<VolumeName>? leaving)
    {
        string[] named = [.. (leaving ?? []).Select(volume => volume.ToString())];
        string[] alone = leaving is null ? mirror.Members : [.. mirror.Members.Intersect(named)];
        var steps = new List<string>
        {
            $"'storage mirror disable {mirror.Name}'",
            $"'storage volume group rm {string.Join(' ', named.Prepend(mirror.Name))}'",
        };
        if (alone.Length < mirror.Members.Length)
        {
            steps.Add(mirror.Plan.AsCommand(mirror.Name, true, peer));
        }

        steps.AddRange(alone.Select(volume => mirror.Plan.AsCommand(volume, false, peer)));
        return $"run {string.Join(", ", steps)}";
    }

    /// <summary>Names the volumes that have joined a mirrored group, and are copied in spite of their notes.</summary>
    public static async Task WarnOfOverriddenNotesAsync(
        ServiceContext context,
        Caller caller,
        VolumeName group,
        IReadOnlyList<VolumeInfo> joined,
        CancellationToken cancellation
    )
    {
        try
        {
            if (
                MirrorSite.PoolIn(context.Client.Map) is not { } pool
                || await MirrorSite.MirrorsOf(context.Client, pool).FindAsync(group.ToString(), cancellation)
                    is not { IsGroup: true }
            )
            {
                return;
            }
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            return;
        }

        foreach (VolumeInfo volume in joined)
        {
            if (await PoolMirrors.IsOffAsync(context.Store, volume, cancellation))
            {
                caller.Warn(
                    $"volume {volume.Name} is copied to the other site in spite of its note mirror=off, because "
                        + $"group {group} is mirrored as one"
                );
            }
        }
    }

    /// <summary>Says that the note <c>mirror=off</c>, which a volume is to get, does not end its mirror.</summary>
    public static async Task WarnOfIdleNoteAsync(
        ServiceContext context,
        Caller caller,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        if (volume.Mirror is { IsSome: true, IsCopy: false })
        {
            string remedy = await FindAsync(context, caller, volume, cancellation) is (MirrorRecord mirror, _)
                ? $"'storage mirror disable {mirror.Name}' ends the mirror{(mirror.IsGroup ? " of its group" : "")}"
                : "only an operator can end the mirror";
            caller.Warn(
                $"volume {volume.Name} is still copied to the other site, because the note mirror=off only keeps a "
                    + $"volume from getting a mirror: {remedy}"
            );
        }
    }

    /// <summary>Before a forced promotion: names each peer that answers, and is still the primary of some copies.
    /// </summary>
    public static async Task WarnOfLivingPrimariesAsync(
        MirrorSite site,
        IEnumerable<MirrorRecord> mirrors,
        Caller caller,
        CancellationToken cancellation
    )
    {
        foreach (var copies in mirrors.Where(one => one.Role != MirrorRole.Primary).GroupBy(one => one.Plan.Peer))
        {
            if (
                await site.Peers.FindAsync(copies.Key.ToString(), cancellation) is { } peer
                && (await PeerAnswer.AskAsync(site, peer, s_patience, cancellation)).State is { } state
                && copies.Where(one => IsPrimaryAt(state, one)).ToArray() is [var first, ..] living
            )
            {
                caller.Warn(
                    $"peer {peer.Site.Name} still answers, and takes writes to {first.Name}"
                        + (living.Length > 1 ? $" and {living.Length - 1} more" : "")
                        + ", so both sites are primary after this promotion. Stop the guests there; "
                        + "'storage mirror status' says how one site gives way"
                );
            }
        }

        static bool IsPrimaryAt(SiteState peer, MirrorRecord own) =>
            new MirrorStatus(own, peer, peer.Now).Peer?.Role == MirrorRole.Primary;
    }

    private static VolumeException Refusal(VolumeInfo volume, MirrorRecord mirror, string rest) =>
        new(
            VolumeProblem.InUse,
            $"volume {volume.Name} is mirrored{(mirror.IsGroup ? " with its group" : "")}: run 'storage mirror disable "
                + $"{mirror.Name}'{rest}. The other site keeps its old copy, and its status says how to let go of it"
        );

    private static async Task<(MirrorRecord Mirror, MirrorPeer? Peer)?> FindAsync(
        ServiceContext context,
        Caller caller,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        if (volume.Mirror is not { IsSome: true, IsCopy: false } || MirrorSite.PoolIn(context.Client.Map) is not { } id)
        {
            return null;
        }

        try
        {
            var site = MirrorSite.ForReading(context.Store, id);
            MirrorRecord? mirror = (await site.Mirrors.ListAsync(cancellation)).Values.FirstOrDefault(one =>
                one.Id == volume.Mirror.Id
            );
            ReadableVolumes reader = await ReadableVolumes.OfAsync(context, caller, cancellation);
            if (mirror is null || !reader.Contains(VolumeName.Parse(mirror.Name)))
            {
                return null;
            }

            return (mirror, await site.Peers.FindAsync(mirror.Plan.Peer.ToString(), cancellation));
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            return null;
        }
    }
}
