using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// The steps of the lock protocol on a volume's header object. Each change compares the whole record that was read
/// before, so that of several who want the lock one gets it. A record whose owner seems dead is replaced only after the
/// owner was fenced and the client has the map that says so: an operation sent afterwards brings that map to the OSD,
/// which refuses the old owner from then on.
/// </summary>
internal sealed class VolumeLockSteps(IObjectClient client, VolumeInfo volume)
{
    private const int AnswersBeforeGivingUp = 5;

    private VolumeLockRecord? _watched;
    private long _watchedSince;
    private int _watchedAnswers;

    /// <summary>The job in whose name the steps are taken; null for none.</summary>
    public JobClient? Job => SecondPlaceClient.Behind(client) as JobClient;

    /// <summary>These steps in the process's own name, for a job that gives a lock up after it was fenced.</summary>
    public VolumeLockSteps Unfenced => Job is { } job ? new(job.Inner, volume) : this;

    /// <summary>Reads who uses the volume.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask<VolumeHead> ReadAsync(CancellationToken cancellation)
    {
        using OperationResult result = await ExecuteAsync(
            new ObjectOperation().Add(OperationCode.GetAttributes),
            cancellation
        );
        Succeeded(result, "read");
        return VolumeHead.Decode(volume.Name, result.AttributesOf(0));
    }

    /// <summary>Puts a record in place of what was read. False if it is not there any more.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask<bool> TryReplaceAsync(
        VolumeLockRecord? before,
        VolumeLockRecord? after,
        CancellationToken cancellation
    )
    {
        Invariant.Holds(before is not null || after is not null);
        Invariant.Holds(after?.Owner != 0); // writes that name 0 cannot be fenced
        ObjectOperation operation = Guarded(before);
        if (after is null)
        {
            operation
                .AddAttribute(OperationCode.RemoveAttribute, VolumeLockRecord.Attribute)
                .AddAttribute(OperationCode.RemoveAttribute, VolumeLockRecord.WantedAttribute)
                .AddAttribute(OperationCode.RemoveAttribute, VolumeHead.MaintenanceAttribute);
        }
        else
        {
            operation.AddAttribute(OperationCode.SetAttribute, VolumeLockRecord.Attribute, after.Encode());
            if (after.Owner != before?.Owner)
            {
                // Who else wants it asks again.
                operation
                    .AddAttribute(OperationCode.RemoveAttribute, VolumeLockRecord.WantedAttribute)
                    .AddAttribute(OperationCode.RemoveAttribute, VolumeHead.MaintenanceAttribute);
            }
        }

        ulong taker = after is not null && after.Owner != before?.Owner ? after.Owner : 0;
        using OperationResult result = await ExecuteAsync(operation, cancellation, taker);
        return Succeeded(result, "change");
    }

    /// <summary>Takes the lock for a command, which shuts out everybody who had the volume open. False if anybody came
    /// or went since the look.</summary>
    /// <param name="head">What was seen.</param>
    /// <param name="mine">The command's record.</param>
    /// <param name="stay">Who may go on: readers of snapshots.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask<bool> TryTakeForMaintenanceAsync(
        VolumeHead head,
        VolumeLockRecord mine,
        VolumeOpeners stay,
        CancellationToken cancellation
    )
    {
        Invariant.Holds(head.KeyLock is null);
        Invariant.Holds(stay.All.All(opener => opener.Snapshot != 0)); // nobody keeps the volume itself open
        ObjectOperation operation = Guarded(head.Lock)
            .AddAttribute(OperationCode.CompareAttribute, KeySlotLock.Attribute)
            .AddAttribute(OperationCode.CompareAttribute, MirrorMark.Attribute, head.Mirror.Encode())
            .AddAttribute(OperationCode.CompareAttribute, VolumeAttachments.Attribute, head.Attachments.Packed)
            .AddAttribute(OperationCode.CompareAttribute, TargetMarks.Attribute, head.Targets.Packed)
            .AddAttribute(OperationCode.CompareAttribute, VolumeOpeners.Attribute, head.Openers.Packed)
            .AddAttribute(OperationCode.SetAttribute, VolumeLockRecord.Attribute, mine.Encode())
            .AddAttribute(OperationCode.SetAttribute, VolumeHead.MaintenanceAttribute, HeaderNumber.Encode(mine.Owner))
            .AddAttribute(OperationCode.RemoveAttribute, VolumeLockRecord.WantedAttribute);

        // A job may take the lock several times under one number.
        VolumeHead.Stamp(operation, client.Map, unchecked(head.CommandStamp + mine.Owner) | 1);
        using OperationResult result = await ExecuteAsync(Put(operation, stay), cancellation, mine.Owner);
        return Succeeded(result, "take");
    }

    /// <summary>Puts a record in place of the <see cref="KeySlotLock"/> that was read. False if that is not there any
    /// more; for who takes or renews the lock also if a command changes the volume as a whole.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask<bool> TryReplaceKeyLockAsync(
        VolumeLockRecord? before,
        VolumeLockRecord? after,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, KeySlotLock.Attribute, before?.Encode() ?? []);
        if (after is not null)
        {
            operation.AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute);
        }

        VolumeHeaders.Put(operation, KeySlotLock.Attribute, after?.Encode() ?? []);
        using OperationResult result = await ExecuteAsync(operation, cancellation);
        return Succeeded(result, "change");
    }

    /// <summary>Puts a list of openers in place of the one that was seen. False if it is not there any more; for who
    /// enters also if a command holds the lock.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask<bool> TryReplaceOpenersAsync(
        VolumeHead head,
        VolumeOpeners after,
        bool enters,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeOpeners.Attribute, head.Openers.Packed);
        if (enters)
        {
            operation.AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute);
        }

        using OperationResult result = await ExecuteAsync(Put(operation, after), cancellation);
        return Succeeded(result, "enter who uses");
    }

    /// <summary>Removes the openers that a condition selects. If the list changes meanwhile, it reads the header again
    /// and applies the condition again.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask RemoveOpenersAsync(
        Func<VolumeHead, VolumeOpener, bool> leaves,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            VolumeHead head = await ReadAsync(cancellation);
            VolumeOpeners rest = head.Openers.Without(opener => leaves(head, opener));
            if (await TryReplaceOpenersAsync(head, rest, enters: false, cancellation))
            {
                return;
            }
        }
    }

    /// <summary>Forgets a command that no longer holds the lock.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask ForgetMaintenanceAsync(ulong owner, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute, HeaderNumber.Encode(owner))
            .AddAttribute(OperationCode.RemoveAttribute, VolumeHead.MaintenanceAttribute);
        using OperationResult result = await ExecuteAsync(operation, cancellation);
        Succeeded(result, "mend");
    }

    /// <summary>Asks the owner to let go.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    public async ValueTask AskForAsync(VolumeLockRecord held, CancellationToken cancellation)
    {
        ObjectOperation operation = Guarded(held)
            .AddAttribute(OperationCode.SetAttribute, VolumeLockRecord.WantedAttribute, [1]);
        using OperationResult result = await ExecuteAsync(operation, cancellation);
        Succeeded(result, "ask for");
    }

    /// <summary>Watches the signs of life of gateways that may hold the lock.</summary>
    public GatewayWatch WatchGateways(TimeProvider time, VolumeLockTimes times) =>
        new(client, volume.PoolId, time, times);

    /// <summary>Notes what was read of an owner. It seems dead once it showed no sign of life for as long as given, in
    /// at least a few answers: the owner cannot renew while the header cannot be read, or takes no writes.
    /// </summary>
    public bool SeemsDead(VolumeLockRecord record, TimeProvider time, TimeSpan patience)
    {
        if (client.Map?.Blocklist.ContainsKey(record.Owner) == true)
        {
            return true; // nobody waits for a transfer that a failover has ended, or for a job's last runner
        }

        if (
            _watched is not { } watched
            || watched.Owner != record.Owner
            || watched.Renewals != record.Renewals
            || WriteOutage.Affects(client, volume.PoolId, volume.HeaderObject)
        )
        {
            _watched = record;
            _watchedSince = time.GetTimestamp();
            _watchedAnswers = 0;
            return false;
        }

        return ++_watchedAnswers >= AnswersBeforeGivingUp && time.GetElapsedTime(_watchedSince) >= patience;
    }

    /// <summary>What was noted of owners before does not count.</summary>
    public void ForgetWatched() => _watched = null;

    /// <summary>Fences an owner, and waits until this client knows.</summary>
    public async ValueTask FenceAsync(IVolumeAuthority authority, VolumeLockRecord held, CancellationToken cancellation)
    {
        await client.WaitForMapAsync(await authority.FenceAsync(held.Owner, cancellation), cancellation);
    }

    private static ObjectOperation Put(ObjectOperation operation, VolumeOpeners openers) =>
        openers.All.Count == 0
            ? operation.AddAttribute(OperationCode.RemoveAttribute, VolumeOpeners.Attribute)
            : operation.AddAttribute(OperationCode.SetAttribute, VolumeOpeners.Attribute, openers.Packed);

    private static ObjectOperation Guarded(VolumeLockRecord? before) =>
        new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeLockRecord.Attribute, before?.Encode() ?? []);

    // A lock is taken in its new owner's name, so that the client doubts that owner if it sleeps through a fence.
    private ValueTask<OperationResult> ExecuteAsync(
        ObjectOperation operation,
        CancellationToken cancellation,
        ulong taker = 0
    ) =>
        client.ExecuteAsync(
            volume.PoolId,
            volume.HeaderObject,
            operation,
            new OperationContext(EvenIfFull: true, LockOwner: Job is null ? taker : 0) { IsRepeatable = true },
            cancellation
        );

    private bool Succeeded(OperationResult result, string verb)
    {
        if (result.Result == ResultCode.GuardFailed)
        {
            return false;
        }

        if (result.Result == ResultCode.NotFound)
        {
            throw new VolumeException(VolumeProblem.NotFound, $"volume {volume.Name} is gone");
        }

        result.ThrowIfFailed($"{verb} the lock of volume {volume.Name}");
        return true;
    }
}
