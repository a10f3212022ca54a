using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>Attaches and detaches for a hypervisor, which knows that none of its other guests uses the volume. So an
/// attachment to its node is a leftover, and a client that has the volume open is somebody else. Every call may be
/// repeated, also after it was interrupted.</summary>
public sealed class GuestAttacher(VolumeStore store)
{
    /// <summary>Attaches a volume for a guest that is about to run. Guests that only read share it.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The hypervisor.</param>
    /// <param name="isReadOnly">The guest only reads.</param>
    /// <param name="dropsCache">The node's earlier guest is gone with its memory, so it cannot miss the writes that a
    /// dead gateway had in its cache.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">The volume is attached or open elsewhere, or may lack cached writes.
    /// </exception>
    public async ValueTask StartAsync(
        VolumeName name,
        string node,
        bool isReadOnly,
        bool dropsCache,
        CancellationToken cancellation
    )
    {
        await store.Guards.ExpectLevelAsync(FormatLevel.Attachments, cancellation);
        AttachmentSteps steps = await store.Attacher.BeginAsync(name, cancellation);
        while (!await TryVacateAsync(steps, node, isReadOnly, dropsCache))
        {
            await steps.PauseAsync();
        }

        await AttachAsync(name, node, isReadOnly, cancellation);
    }

    /// <summary>Attaches a volume for a guest that arrives by a live migration. If the guest runs without an
    /// attachment, it gets none here either: that would shut the source out.</summary>
    /// <exception cref="VolumeException">The guest may have lost the volume, or another migration is under way.
    /// </exception>
    public async ValueTask ReceiveAsync(VolumeName name, string node, bool isReadOnly, CancellationToken cancellation)
    {
        AttachmentSteps steps = await store.Attacher.BeginAsync(name, cancellation);
        VolumeAttachments before = await steps.ReadAsync();
        if (!isReadOnly)
        {
            RefuseLostGuest(steps, node);
        }

        await (
            before.Active.Count == 0 && steps.Openers.Any() ? store.Attacher.UnfenceAsync(name, node, cancellation)
            : isReadOnly ? store.Attacher.AttachReaderAsync(name, node, cancellation)
            : store.Attacher.AttachAsync(name, node, isReadOnly: false, isMigration: true, cancellation)
        );
    }

    /// <summary>Attaches a volume for a guest that runs already, unless the node has an attachment or is fenced.
    /// </summary>
    /// <exception cref="VolumeException">The volume is attached or open elsewhere.</exception>
    public async ValueTask AdoptAsync(VolumeName name, string node, bool isReadOnly, CancellationToken cancellation)
    {
        AttachmentSteps steps = await store.Attacher.BeginAsync(name, cancellation);
        await steps.ReadAsync();
        if (steps.Resolve(node) is null)
        {
            await AttachAsync(name, node, isReadOnly, cancellation);
        }
    }

    /// <summary>Detaches a volume whose last guest on a node has stopped. That also ends the node's fence, whose
    /// purpose was to keep this guest out.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The hypervisor.</param>
    /// <param name="dropsCache">As for <see cref="StartAsync"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">A client of the node has the volume open.</exception>
    public async ValueTask StopAsync(VolumeName name, string node, bool dropsCache, CancellationToken cancellation)
    {
        AttachmentSteps steps = await store.Attacher.BeginAsync(name, cancellation);
        while (!await TryStopAsync(steps, node, dropsCache))
        {
            await steps.PauseAsync();
        }
    }

    private static async ValueTask<bool> TryVacateAsync(
        AttachmentSteps steps,
        string node,
        bool isReadOnly,
        bool dropsCache
    )
    {
        VolumeAttachments before = await steps.ReadAsync();
        VolumeAttachment? own = steps.Resolve(node);
        VolumeAttachment[] others = [.. before.Active.Where(record => record != own)];
        if (isReadOnly && before.Active.Count > 0 && before.Active.All(record => record.IsReadOnly))
        {
            return true;
        }

        // Two writers are a live migration. If neither has the volume open, a power cut has ended it.
        if (others is [var other, ..] && !(IsWriter(own) && IsWriter(other)))
        {
            throw AttachedElsewhere(steps, other);
        }

        VolumeAttachment[] ending = own is { State: AttachmentState.Attached } ? [own, .. others] : [];
        VolumeOpener[] users = [.. steps.Openers.Where(opener => ending.Length > 0 || !isReadOnly || opener.Writes)];
        if (!await steps.HaveLeftAsync(users, opener => OpenElsewhere(steps, opener)))
        {
            return false;
        }

        bool lacksWrites = steps.Info.UnflushedBy != 0;
        return lacksWrites && (!dropsCache || ending.Length == 0)
            ? throw UnflushedMark.Lost(steps.Info.Name)
            : ending.Length == 0 || await steps.TryEvictAndStoreAsync(before.Without(ending), users, lacksWrites);

        static bool IsWriter(VolumeAttachment? record) =>
            record is { State: AttachmentState.Attached, IsReadOnly: false };
    }

    private static async ValueTask<bool> TryStopAsync(AttachmentSteps steps, string node, bool dropsCache)
    {
        VolumeAttachments before = await steps.ReadAsync();
        if (steps.Resolve(node) is not { State: not AttachmentState.Detaching } own)
        {
            return true; // an unfinished forced detach stays for the command that has begun it
        }

        if (own.State == AttachmentState.Fenced)
        {
            return await steps.TryStoreAsync(before.Without([own]));
        }

        VolumeOpener[] users = [.. steps.Openers.Where(opener => VolumeAttacher.MayServe(opener, [own]))];
        return await steps.HaveLeftAsync(users, opener => OpenElsewhere(steps, opener))
            && await steps.TryEvictAndStoreAsync(
                before.Without([own]),
                users,
                dropsCache && before.Active.Count == 1 && steps.Info.UnflushedBy != 0
            );
    }

    // libvirt does not tell a destination where the guest comes from. A fenced node may still run an old copy of it,
    // which would write over what its successor has stored.
    private static void RefuseLostGuest(AttachmentSteps steps, string node)
    {
        (VolumeName volume, VolumeAttachments all) = (steps.Info.Name, steps.Info.Attachments);
        VolumeAttachment? own = steps.Resolve(node);
        if (all.All.FirstOrDefault(record => record != own && record.State != AttachmentState.Attached) is { } fenced)
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {volume} was detached from {fenced.Name} by force, and a guest from there must not write "
                    + $"again. Make sure that {fenced.Name} no longer runs it, then run 'storage volume detach "
                    + $"{volume} --from {fenced.Name} --unfence'"
            );
        }

        if (all.Active.Count == 0 && !steps.Openers.Any())
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"volume {volume} is neither attached nor open, so the arriving guest does not use it: stop the "
                    + "guest, and start it here"
            );
        }
    }

    private static VolumeException AttachedElsewhere(AttachmentSteps steps, VolumeAttachment other)
    {
        string detach = $"storage volume detach {steps.Info.Name} --from {other.Name}";
        string advice =
            other.State == AttachmentState.Detaching ? $"Its forced detach is not finished: repeat '{detach} --force'"
            : steps.Openers.Any(opener => opener.Initiators.Any(other.Matches))
                ? $"Stop the guest there, or migrate it. If {other.Name} has failed, run '{detach} --force'"
            : $"If no guest runs there, run '{detach}'; add --force if you cannot tell";
        return new VolumeException(
            VolumeProblem.InUse,
            $"volume {steps.Info.Name} is attached to {other.Name}{(other.IsReadOnly ? " for reading" : "")}. {advice}"
        );
    }

    private static VolumeException OpenElsewhere(AttachmentSteps steps, VolumeOpener opener) =>
        new(
            VolumeProblem.InUse,
            $"volume {steps.Info.Name} is in use: it is open for {opener.Describe()}. First "
                + VolumeUse.HowToEnd(steps.Info, steps.Info.Name, [opener])
        );

    private ValueTask<VolumeInfo> AttachAsync(
        VolumeName name,
        string node,
        bool isReadOnly,
        CancellationToken cancellation
    ) =>
        isReadOnly
            ? store.Attacher.AttachReaderAsync(name, node, cancellation)
            : store.Attacher.AttachAsync(name, node, cancellation: cancellation);
}
