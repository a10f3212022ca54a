using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>What a detach has done.</summary>
/// <param name="Volume">The volume afterwards.</param>
/// <param name="Detached">The names whose attachments it has ended; none if it was a repeat.</param>
/// <param name="DroppedCache">A fenced gateway may have had writes in its cache that its guest had not flushed.</param>
public sealed record DetachOutcome(VolumeInfo Volume, IReadOnlyList<string> Detached, bool DroppedCache = false);

/// <summary>Attaches volumes to nodes and detaches them. Every call may be repeated, also after it was interrupted.
/// Names of nodes are those of <see cref="NodeNames.Parse"/>.</summary>
public sealed class VolumeAttacher(VolumeStore store)
{
    // The other attachments that a new one may join.
    private enum Company
    {
        None,
        Source, // of a live migration
        Readers,
    }

    /// <summary>Reserves a volume for the clients of a node. Those that have it open already go on.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator.</param>
    /// <param name="isReadOnly">Its clients may only read.</param>
    /// <param name="isMigration">One other attachment may exist.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume with the attachment.</returns>
    /// <exception cref="VolumeException">The volume is attached elsewhere or in the other mode, or a client has it open
    /// that would lose its access.</exception>
    public ValueTask<VolumeInfo> AttachAsync(
        VolumeName name,
        string node,
        bool isReadOnly = false,
        bool isMigration = false,
        CancellationToken cancellation = default
    ) => AttachAsync(name, node, isReadOnly, isMigration ? Company.Source : Company.None, cancellation);

    /// <summary>The same for clients that only read, beside other nodes that only read.</summary>
    internal ValueTask<VolumeInfo> AttachReaderAsync(VolumeName name, string node, CancellationToken cancellation) =>
        AttachAsync(name, node, isReadOnly: true, Company.Readers, cancellation);

    private async ValueTask<VolumeInfo> AttachAsync(
        VolumeName name,
        string node,
        bool isReadOnly,
        Company company,
        CancellationToken cancellation
    )
    {
        await store.Guards.ExpectLevelAsync(FormatLevel.Attachments, cancellation);
        AttachmentSteps steps = await BeginAsync(name, cancellation);
        while (!await TryAttachAsync(steps, new(node, AttachmentState.Attached, isReadOnly, Now()), company))
        {
            await steps.PauseAsync();
        }

        // Between the look-up and the change, somebody may have renamed the volume or put it into the trash.
        if ((await store.GetAsync(name, cancellation).OrNullAsync())?.Id != steps.Info.Id)
        {
            await DetachAsync(steps, node);
            throw new VolumeException(VolumeProblem.Conflict, $"volume {name} was renamed or removed meanwhile");
        }

        // A program that writes without a lock and without a gateway has to read the header before its next write.
        await store.Barriers.MoveBarrierAsync([steps.Info], cancellation);
        return steps.Info;
    }

    /// <summary>Ends an attachment whose clients have closed the volume. Gateways forget guests that are not connected.
    /// </summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator; null for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">A client of the node is connected, or a forced detach is unfinished.
    /// </exception>
    public async ValueTask<DetachOutcome> DetachAsync(
        VolumeName name,
        string? node,
        CancellationToken cancellation = default
    ) => await DetachAsync(await BeginAsync(name, cancellation), node);

    /// <summary>Ends an attachment whatever its clients do. When this returns, no write of theirs takes effect any
    /// more, and the node cannot open the volume until it is attached again.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator; null for all.</param>
    /// <param name="cancellation">Gives up; the node may then be refused already, and not be fenced yet.</param>
    public async ValueTask<DetachOutcome> DetachByForceAsync(
        VolumeName name,
        string? node,
        CancellationToken cancellation = default
    ) => (await DetachByForceAsync(await BeginAsync(name, cancellation), node, null, cancellation))!;

    /// <summary>The same for a name that somebody has typed. The node may be attached under another of its names, so
    /// a name that the volume does not know is fenced only while nobody uses the volume.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator.</param>
    /// <param name="cancellation">Gives up; the node may then be refused already, and not be fenced yet.</param>
    /// <exception cref="VolumeException">The name is neither attached nor fenced, and the volume is in use.</exception>
    public async ValueTask<DetachOutcome> FenceNodeAsync(
        VolumeName name,
        string node,
        CancellationToken cancellation = default
    )
    {
        AttachmentSteps steps = await BeginAsync(name, cancellation);
        while (true)
        {
            VolumeAttachments before = await steps.ReadAsync();
            if (steps.Resolve(node) is not null)
            {
                // An orderly detach may remove the record first. The next round then meets an unknown name.
                DetachOutcome outcome = (await DetachByForceAsync(steps, node, null, cancellation))!;
                if (outcome.Detached.Count > 0 || steps.Resolve(node) is { State: AttachmentState.Fenced })
                {
                    return outcome;
                }

                continue;
            }

            RefuseUnlessUnused(steps, node);
            await store.Guards.ExpectLevelAsync(FormatLevel.Attachments, cancellation);
            if (await steps.TryEvictAndStoreAsync(before.With(new(node, AttachmentState.Fenced, false, Now())), []))
            {
                await store.Barriers.MoveBarrierAsync([steps.Info], cancellation);
                return new DetachOutcome(steps.Info, []);
            }
        }
    }

    /// <summary>Detaches a volume by force from a node that was found silent, unless that has changed.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="silence">The finding.</param>
    /// <param name="cancellation">Gives up; the node may then be refused already, and not be fenced yet.</param>
    /// <returns>False if nothing was done, because the node has shown a sign of life since, or was attached anew.
    /// </returns>
    public async ValueTask<bool> TryDetachSilentAsync(
        VolumeName name,
        NodeSilence silence,
        CancellationToken cancellation
    ) =>
        await DetachByForceAsync(await BeginAsync(name, cancellation), silence.Node, silence, cancellation) is not null;

    /// <summary>Voids every <see cref="NodeSilence"/> of a volume. A process that was paused between its finding and
    /// its fence then changes nothing when it goes on.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="cancellation">Gives up.</param>
    public async ValueTask SpareAsync(VolumeName name, CancellationToken cancellation)
    {
        AttachmentSteps steps = await BeginAsync(name, cancellation);
        while (await steps.ReadAsync() is { Any: true } same && !await steps.TryStoreAsync(same))
        {
            await steps.PauseAsync();
        }
    }

    /// <summary>Forgets that a volume was detached from a node by force, so that the node counts as any other again.
    /// </summary>
    /// <param name="name">The volume.</param>
    /// <param name="node">The node or initiator; null for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume afterwards.</returns>
    public async ValueTask<VolumeInfo> UnfenceAsync(
        VolumeName name,
        string? node,
        CancellationToken cancellation = default
    )
    {
        AttachmentSteps steps = await BeginAsync(name, cancellation);
        while (true)
        {
            VolumeAttachments before = await steps.ReadAsync();
            VolumeAttachment[] fenced =
            [
                .. before.All.Except(before.Active).Where(record => node is null || record == steps.Resolve(node)),
            ];
            if (fenced.Length == 0 || await steps.TryStoreAsync(before.Without(fenced)))
            {
                return steps.Info;
            }
        }
    }

    /// <summary>Whether a gateway may serve the clients of these attachments. One without clients keeps the volume for
    /// a client that was cut off, and may still be storing its cache.</summary>
    internal static bool MayServe(VolumeOpener opener, VolumeAttachment[] records) =>
        opener.ClientCount == 0
        || opener.Initiators.Any(names => names.Count == 0 || records.Any(record => record.Matches(names)));

    private static VolumeAttachment[] ActiveOf(AttachmentSteps steps, string? node) =>
        [.. steps.Info.Attachments.Active.Where(record => node is null || record == steps.Resolve(node))];

    // Not NotFound, which a driver takes for "detached".
    private static void RefuseUnlessUnused(AttachmentSteps steps, string node)
    {
        (VolumeName volume, VolumeAttachments attachments) = (steps.Info.Name, steps.Info.Attachments);
        string? user = steps.Openers.FirstOrDefault()?.Describe() ?? steps.Head.Lock?.Holder;
        if (attachments.Active.Count > 0 || user is not null)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"nobody was fenced, because volume {volume} "
                    + (
                        attachments.Active.Count > 0
                            ? $"is attached to {attachments.ActiveNames()}, not to {node}. If that is the same node, "
                                + "give the name under which it is attached"
                            : $"is open for {user} without an attachment. To shut a writer out, run 'storage volume "
                                + $"lock break {volume}'"
                    )
            );
        }
    }

    private static bool ServesOthers(VolumeOpener opener, VolumeAttachment[] records) =>
        opener.Initiators.Any(names => !records.Any(record => record.Matches(names)));

    private static VolumeException Unfinished(VolumeName volume, VolumeAttachment record) =>
        new(
            VolumeProblem.Interrupted,
            $"the forced detach of volume {volume} from {record.Name} is not finished: repeat 'storage volume detach "
                + $"{volume} --from {record.Name} --force'"
        );

    private static void RefuseConflict(
        VolumeInfo volume,
        VolumeAttachment? own,
        VolumeAttachment wanted,
        Company company
    )
    {
        VolumeAttachments attachments = volume.Attachments;
        if (own is { State: AttachmentState.Detaching } detaching)
        {
            throw Unfinished(volume.Name, detaching);
        }

        if (own is { State: AttachmentState.Attached } other && other.IsReadOnly != wanted.IsReadOnly)
        {
            throw new VolumeException(
                VolumeProblem.Exists,
                $"volume {volume.Name} is attached to {other.Name} {(other.IsReadOnly ? "read-only" : "for writing")}: "
                    + "detach it first to change that"
            );
        }

        VolumeAttachment[] others = [.. attachments.Active.Where(record => record != own)];
        (int most, string advice) = company switch
        {
            Company.None => (1, ", or add --live-migration if its guest moves"),
            Company.Source => (VolumeAttachments.MostActive, "; two attachments are the limit"),
            _ when others.All(record => record.IsReadOnly) => (
                VolumeAttachments.MostReaders,
                $"; {VolumeAttachments.MostReaders} nodes that only read are the limit"
            ),
            _ => (1, ""),
        };
        if (others.Length >= most)
        {
            throw new VolumeException(VolumeProblem.InUse, attachments.InUse(volume.Name).Message + advice);
        }
    }

    internal async ValueTask<AttachmentSteps> BeginAsync(VolumeName name, CancellationToken cancellation)
    {
        VolumeGuards.RefuseSnapshot(name);
        return new AttachmentSteps(store, await store.GetAsync(name, cancellation), cancellation);
    }

    private async ValueTask<bool> TryAttachAsync(AttachmentSteps steps, VolumeAttachment wanted, Company company)
    {
        VolumeAttachments before = await steps.ReadAsync();

        // Of two names for one node the record keeps that with the domain, which lets fewer clients in.
        VolumeAttachment? own = steps.Resolve(wanted.Name);
        bool addsDomain = own is not null && NodeNames.AddsDomain(wanted.Name, own.Name);
        if (own is { State: AttachmentState.Attached } && own.IsReadOnly == wanted.IsReadOnly && !addsDomain)
        {
            return true;
        }

        store.Guards.RefuseUnlessWhole(steps.Info);
        VolumeGuards.RefuseShare(steps.Info, "be attached to a node");
        RefuseConflict(steps.Info, own, wanted, company);
        wanted =
            own is not null && NodeNames.AddsDomain(own.Name, wanted.Name) ? wanted with { Name = own.Name } : wanted;
        VolumeAttachments after = before.Without(own is null ? [] : [own]).With(wanted);
        VolumeOpener[] inTheWay =
        [
            .. steps.Openers.Where(opener =>
                opener.Initiators.Any(names => !after.AccessOf(names).HasFlag(before.AccessOf(names)))
            ),
        ];
        bool areGone = await steps.HaveDiedAsync(
            inTheWay,
            opener => new VolumeException(
                VolumeProblem.InUse,
                $"volume {steps.Info.Name} is open for {opener.Describe()}, which the attachment to {wanted.Name} "
                    + $"would not allow: first {VolumeUse.HowToEnd(steps.Info, steps.Info.Name, [opener])}"
            ),
            _ => TimeSpan.Zero
        );
        bool isLockFree = steps.LockOfNoneBut([]) is not { } held || before.Any || steps.HasDied(held);
        return areGone && isLockFree && await steps.TryEvictAndStoreAsync(after, inTheWay);
    }

    private static async ValueTask<DetachOutcome> DetachAsync(AttachmentSteps steps, string? node)
    {
        while (true)
        {
            VolumeAttachments before = await steps.ReadAsync();
            VolumeAttachment[] ending = ActiveOf(steps, node);
            if (ending.FirstOrDefault(record => record.State == AttachmentState.Detaching) is { } detaching)
            {
                throw Unfinished(steps.Info.Name, detaching);
            }

            if (ending.Length == 0)
            {
                return new DetachOutcome(steps.Info, []);
            }

            VolumeOpener[] users = [.. steps.Openers.Where(opener => MayServe(opener, ending))];
            bool areGone = await steps.HaveLeftAsync(users, opener => new VolumeException(
                VolumeProblem.InUse,
                $"volume {steps.Info.Name} is still open for {opener.Describe()}: first "
                    + VolumeUse.HowToEnd(steps.Info, steps.Info.Name, [opener])
                    + ". Or add --force to cut that node off"
            ));
            if (areGone && await steps.TryEvictAndStoreAsync(before.Without(ending), users))
            {
                return new DetachOutcome(steps.Info, [.. ending.Select(record => record.Name)]);
            }

            await steps.PauseAsync();
        }
    }

    // Null if there is a condition that does not hold.
    private async ValueTask<DetachOutcome?> DetachByForceAsync(
        AttachmentSteps steps,
        string? node,
        NodeSilence? condition,
        CancellationToken cancellation
    )
    {
        // First no client of the node is let in any more. So the openers to be fenced can only become fewer.
        VolumeAttachments before;
        VolumeAttachment[] ending;
        bool isAttached;
        do
        {
            before = await steps.ReadAsync();
            ending = ActiveOf(steps, node);
            isAttached = ending.Any(record => record.State == AttachmentState.Attached);
            if (
                isAttached
                && condition is not null
                && !await condition.LastsAsync(steps.Info, steps.Head, cancellation)
            )
            {
                return null;
            }
        } while (
            isAttached
            && !await steps.TryStoreAsync(
                InState(before, ending, AttachmentState.Detaching),
                reliesOnOpeners: condition is not null
            )
        );

        string[] names = [.. ending.Select(record => record.Name)];
        while (true)
        {
            if (await TryFenceAsync(steps, names) is { } outcome)
            {
                return outcome;
            }

            await steps.PauseAsync();
        }
    }

    // The second half of a forced detach. Null if it needs another round.
    private async ValueTask<DetachOutcome?> TryFenceAsync(AttachmentSteps steps, string[] names)
    {
        VolumeAttachments before = await steps.ReadAsync();
        VolumeAttachment[] ending =
        [
            .. before.Active.Where(record => record.State == AttachmentState.Detaching && names.Any(record.HasName)),
        ];
        if (ending.Length == 0)
        {
            return new DetachOutcome(steps.Info, names); // nothing was attached, or another call has finished it
        }

        // A fence hits all clients of one gateway, and in a live migration both nodes may use the same gateway. If that
        // gateway is alive, it drops the one node's clients by itself, and the other node's go on.
        VolumeOpener[] users = [.. steps.Openers.Where(opener => MayServe(opener, ending))];
        await steps.AskAsync(users, GatewayRequest.Look);
        if (users.Any(opener => ServesOthers(opener, ending)) && steps.Elapsed < steps.Reaction)
        {
            return null;
        }

        foreach (VolumeOpener opener in users.Where(opener => !ServesOthers(opener, ending)))
        {
            await steps.ShutGuestsOutAsync(opener);
        }

        // The mark of unflushed writes keeps a guest from going on without them. It goes only if that guest is the one
        // that cannot return now: it may be older than the attachment.
        bool dropsCache = users.Any(opener =>
            opener.Session == steps.Info.UnflushedBy
            && (ending.Length == before.Active.Count || (opener.ClientCount > 0 && !ServesOthers(opener, ending)))
        );
        return await steps.TryEvictAndStoreAsync(InState(before, ending, AttachmentState.Fenced), users, dropsCache)
            ? new DetachOutcome(steps.Info, names, dropsCache)
            : null;
    }

    private VolumeAttachments InState(VolumeAttachments all, VolumeAttachment[] records, AttachmentState state) =>
        records.Aggregate(all, (now, record) => now.With(record with { State = state, SinceUnixMilliseconds = Now() }));

    private long Now() => store.Time.GetUtcNow().ToUnixTimeMilliseconds();
}
