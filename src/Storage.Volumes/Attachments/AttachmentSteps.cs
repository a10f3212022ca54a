using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// The steps of one attach or detach on a volume's header. Each round reads the header, decides, and writes with a
/// guard on everything that it has read. A gateway lists a client in the header first and checks the attachments
/// afterwards. So either the change sees the client and respects it, or the client sees the change.
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="volume">The volume, as it was found by its name.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class AttachmentSteps(VolumeStore store, VolumeInfo volume, CancellationToken cancellation)
{
    // How long a client that has hung up may take to disappear from the header.
    private static readonly TimeSpan s_leaving = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_shortPause = TimeSpan.FromMilliseconds(10);

    private readonly VolumeLockSteps _lock = new(store.Client, volume);
    private readonly GatewayWatch _gateways = new(store.Client, volume.PoolId, store.Time, store.LockTimes);
    private readonly HashSet<ulong> _fenced = [];
    private readonly HashSet<(string Gateway, GatewayRequest Request)> _asked = [];
    private readonly long _began = store.Time.GetTimestamp();
    private Action<string>? _notice = store.Waiting;
    private VolumeLockRecord? _firstLock;

    /// <summary>The header, as of the last <see cref="ReadAsync"/>.</summary>
    public VolumeInfo Info { get; private set; } = volume;

    /// <summary>The lock and the openers, as of the last <see cref="ReadAsync"/>.</summary>
    public VolumeHead Head { get; private set; } = null!;

    /// <summary>The gateways that have the volume itself open. Attachments do not concern snapshots.</summary>
    public IEnumerable<VolumeOpener> Openers => Head.Openers.All.Where(opener => opener.Snapshot == 0);

    /// <summary>The time since the first step.</summary>
    public TimeSpan Elapsed => store.Time.GetElapsedTime(_began);

    /// <summary>How long a living gateway may take to react: it takes up a request with its next sign of life.
    /// </summary>
    public TimeSpan Reaction => store.LockTimes.Beat * 4;

    /// <summary>Begins a round, once no command changes the volume as a whole.</summary>
    /// <exception cref="VolumeException">A command goes on doing so, or the volume is gone or was moved.</exception>
    public async ValueTask<VolumeAttachments> ReadAsync()
    {
        Head = await store.Openers.WaitForCommandAsync(_lock, Info.Name, cancellation);
        Info = await store.Headers.RereadAsync(Info, cancellation);
        VolumeGuards.RefuseMoved(Info);
        return Info.Attachments;
    }

    /// <summary>The record that a name means, as of the last <see cref="ReadAsync"/>; null if there is none.</summary>
    /// <exception cref="VolumeException">It may mean several.</exception>
    public VolumeAttachment? Resolve(string node)
    {
        // An attachment to "node1" is not that of node1.b.com while node1.a.com is using it.
        VolumeAttachment? record = Info.Attachments.Resolve(node);
        bool isOfOtherDomain =
            record is not null
            && NodeNames.AddsDomain(node, record.Name)
            && Openers.SelectMany(opener => opener.Initiators).Where(record.Matches).ToArray() is [_, ..] clients
            && !clients.Any(names => NodeNames.IsOf(node, names));
        return isOfOtherDomain ? null : record;
    }

    /// <summary>Waits between two rounds.</summary>
    public Task PauseAsync() =>
        Task.Delay(Elapsed < s_leaving ? s_shortPause : OpenerCalls.s_glance, store.Time, cancellation);

    /// <summary>Leaves a request for each of these gateways, once, and does not wait for them.</summary>
    public async ValueTask AskAsync(IEnumerable<VolumeOpener> openers, GatewayRequest request)
    {
        foreach (VolumeOpener opener in openers.Where(opener => _asked.Add((opener.Gateway, request))))
        {
            try
            {
                await GatewayRequests.AddAsync(
                    store.Client,
                    Info.PoolId,
                    opener.Gateway,
                    request,
                    Info.Id,
                    cancellation
                );
            }
            catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
            {
                // An identity with namespaces only may ask nothing of the cluster's gateways, but it may fence them.
                store.Waiting?.Invoke($"gateway {opener.Gateway} was not told: this identity may not ask it");
            }
        }
    }

    /// <summary>Whether the gateways of all these openers have been silent for so long that they count as dead.
    /// </summary>
    /// <param name="openers">The openers that stand in the way.</param>
    /// <param name="refusal">Makes the exception for an opener whose gateway is alive and keeps its clients.</param>
    /// <param name="grace">How long a living gateway may take to leave, beside the time for a client's goodbye.</param>
    public async ValueTask<bool> HaveDiedAsync(
        IEnumerable<VolumeOpener> openers,
        Func<VolumeOpener, VolumeException> refusal,
        Func<VolumeOpener, TimeSpan> grace
    )
    {
        bool allDead = true;
        foreach (VolumeOpener opener in openers)
        {
            GatewayState state = await _gateways.LookAsync(opener.Gateway, opener.Instance, cancellation);
            if (state == GatewayState.Alive && Elapsed >= s_leaving + grace(opener))
            {
                throw refusal(opener);
            }

            if (state == GatewayState.Unknown)
            {
                TellOfWaiting(opener.Describe());
            }

            allDead &= state == GatewayState.Dead;
        }

        return allDead;
    }

    /// <summary>Has these openers forget the clients that are not connected, and tells whether all that remain are
    /// dead.</summary>
    /// <param name="openers">The openers that stand in the way.</param>
    /// <param name="refusal">Makes the exception for an opener whose gateway is alive and keeps its clients.</param>
    public async ValueTask<bool> HaveLeftAsync(VolumeOpener[] openers, Func<VolumeOpener, VolumeException> refusal)
    {
        await AskAsync(
            openers.Where(opener => opener.AbsentCount > 0 || opener.ClientCount == 0),
            GatewayRequest.Forget
        );
        return await HaveDiedAsync(openers, refusal, opener => opener.AbsentCount == opener.ClientCount
                ? store.LockTimes.Patience
            : opener.AbsentCount > 0 ? Reaction
            : TimeSpan.Zero);
    }

    /// <summary>The lock, if its owner is none of the openers that stay; else null.</summary>
    public VolumeLockRecord? LockOfNoneBut(IReadOnlyCollection<VolumeOpener> leaving) =>
        Head.Lock is { } held && !Openers.Any(opener => opener.LockOwner == held.Owner && !leaving.Contains(opener))
            ? held
            : null;

    /// <summary>Whether the owner of a lock has been silent for so long that it counts as dead.</summary>
    /// <exception cref="VolumeException">The owner is alive.</exception>
    public bool HasDied(VolumeLockRecord held)
    {
        if (_firstLock is { } first && first.Owner == held.Owner && first.Renewals != held.Renewals)
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {Info.Name} is written to by {held.Holder}: close it there first"
            );
        }

        _firstLock = held;
        TellOfWaiting(held.Holder);
        return _lock.SeemsDead(held, store.Time, store.LockTimes.Patience);
    }

    /// <summary>Keeps an opener's vhost-user guests out even after their node has been attached again.</summary>
    public Task ShutGuestsOutAsync(VolumeOpener opener) =>
        GuestMarks.NoteBreakAsync(store, Info, opener.LockOwner, cancellation);

    /// <summary>Ends a round: stores the attachments. Openers that have to go are fenced first, and so is the owner of
    /// a lock that would be left without an opener.</summary>
    /// <param name="after">The new attachments.</param>
    /// <param name="evicted">The openers to shut out. A gateway that misses its entry has lost the volume.</param>
    /// <param name="dropsCache">Whether to remove the mark of unflushed writes.</param>
    /// <returns>False if the header has changed since it was read: the next round decides anew.</returns>
    public async ValueTask<bool> TryEvictAndStoreAsync(
        VolumeAttachments after,
        IReadOnlyCollection<VolumeOpener> evicted,
        bool dropsCache = false
    )
    {
        VolumeLockRecord? broken = LockOfNoneBut(evicted);
        await FenceAsync([broken?.Owner ?? 0, .. evicted.Select(opener => opener.LockOwner)]);
        ObjectOperation operation = Guarded()
            .AddAttribute(OperationCode.CompareAttribute, VolumeOpeners.Attribute, Head.Openers.Packed)
            .AddAttribute(OperationCode.CompareAttribute, VolumeLockRecord.Attribute, Head.Lock?.Encode() ?? [])
            .AddAttribute(
                OperationCode.CompareAttribute,
                UnflushedMark.Attribute,
                HeaderNumber.Encode(Info.UnflushedBy)
            );
        VolumeHeaders.Put(operation, VolumeOpeners.Attribute, Head.Openers.Without(evicted.Contains).Packed);
        if (broken is not null)
        {
            VolumeHeaders.Put(operation, VolumeLockRecord.Attribute, []);
            VolumeHeaders.Put(operation, VolumeLockRecord.WantedAttribute, []);
        }

        if (dropsCache)
        {
            VolumeHeaders.Put(operation, UnflushedMark.Attribute, []);
        }

        return await TryStoreAsync(operation, after);
    }

    /// <summary>Ends a round: stores the attachments, whoever has the volume open.</summary>
    /// <param name="after">The new attachments.</param>
    /// <param name="reliesOnOpeners">The decision no longer holds if the openers have changed, or a command has run.
    /// </param>
    /// <returns>False if the header has changed since it was read.</returns>
    public ValueTask<bool> TryStoreAsync(VolumeAttachments after, bool reliesOnOpeners = false)
    {
        ObjectOperation operation = Guarded();
        if (reliesOnOpeners)
        {
            byte[] stamp = HeaderNumber.Encode(Head.CommandStamp);
            operation
                .AddAttribute(OperationCode.CompareAttribute, VolumeOpeners.Attribute, Head.Openers.Packed)
                .AddAttribute(OperationCode.CompareAttribute, VolumeHead.StampAttribute, stamp);
        }

        return TryStoreAsync(operation, after);
    }

    // Without the second step an OSD that lacks the newest map would still take a fenced owner's write, also after the
    // next node has read or written that place. The barrier makes whoever only reads look at the header again.
    private async ValueTask FenceAsync(ulong[] owners)
    {
        ulong[] fresh = [.. owners.Where(owner => owner != 0 && _fenced.Add(owner))];
        foreach (ulong owner in fresh)
        {
            await store.Authority.FenceAsync(owner, cancellation);
        }

        if (fresh.Length > 0)
        {
            await store.ReachGroupsAsync(
                Info,
                await store.Barriers.MoveBarrierAsync([Info], cancellation),
                cancellation
            );
        }
    }

    private ObjectOperation Guarded() =>
        new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute)
            .AddAttribute(OperationCode.CompareAttribute, VolumeState.Attribute, Info.State.Encode())
            .AddAttribute(OperationCode.CompareAttribute, VolumeInfo.HeaderAttribute, Info.EncodeHeader())
            .AddAttribute(OperationCode.CompareAttribute, VolumeAttachments.Attribute, Info.Attachments.Packed);

    private async ValueTask<bool> TryStoreAsync(ObjectOperation operation, VolumeAttachments after)
    {
        VolumeInfo changed = Info with { Attachments = after };
        VolumeHeaders.Put(operation, VolumeAttachments.Attribute, after.Packed);
        VolumeHeaders.Put(operation, VolumeInfo.HeaderAttribute, changed.EncodeHeader());
        VolumeHead.Stamp(operation, store.Client.Map, store.NewNumber());
        ResultCode result = await store.Client.TryRunAsync(
            Info.PoolId,
            Info.HeaderObject,
            operation,
            cancellation,
            evenIfFull: true
        );
        if (result is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            return false;
        }

        ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"change the attachments of volume {Info.Name}");
        Info = changed;
        return true;
    }

    private void TellOfWaiting(string whom)
    {
        if (_notice is not null && Elapsed > store.LockTimes.Poll * 2)
        {
            _notice($"waiting up to {store.LockTimes.Patience.TotalSeconds:0} s for a sign of life of {whom}");
            _notice = null;
        }
    }
}
