using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Vhost;

/// <summary>
/// Guards the <i>leftovers</i>: the changes that a ring already holds when it starts. If a guest migrates while its
/// gateway is down, the source keeps them too, and offers them when that gateway returns. So each hypervisor enters
/// itself in the <see cref="HypervisorRecord"/> before its first change. Leftovers run only if no other hypervisor has
/// done so since the guest was last seen to run in this one. Nothing runs if the <see cref="GuestMarks"/> say that a
/// command has taken the volume from the guest. Used on the loop.
/// </summary>
/// <remarks>An idle guest sends no request that would show where it runs, and a reset clears the area. So the record is
/// also read when the hypervisor starts and when its queues start, and kept in the <see cref="SightingFile"/>.
/// </remarks>
internal sealed class LeftoverGuard(
    VhostLoop home,
    FollowedVolume volume,
    IReadOnlyList<VirtQueue> queues,
    SightingFile sightings
)
{
    private TimeSpan _nextLook;
    private ulong _generation; // as in the area, which a reset of the disk clears
    private ulong _lockOwner; // likewise
    private ulong _seenBeforeLeftovers; // a newer request says nothing of who has written while they waited
    private Sighting? _sightingBeforeLeftovers; // likewise
    private bool _wantsIdleLook;
    private bool _isLookingIdle;
    private VolumeSession? _admitted; // its changes need no check, unless they are leftovers

    /// <summary>Null after the connection's end, and for a client that keeps no such memory.</summary>
    public InflightArea? Area
    {
        get;
        set
        {
            (field, _nextLook, _admitted) = (value, TimeSpan.Zero, null);
            if (value is { Hypervisor: 0 })
            {
                value.Hypervisor = home.Core.Store.NewNumber();
            }

            if (value is not null)
            {
                _generation = value.Generation == 0 ? _generation : value.Generation;
                _lockOwner = value.LockOwner == 0 ? _lockOwner : value.LockOwner;
                OnLeftovers();
                CheckMarks(volume.Session);
            }
        }
    }

    /// <summary>The hypervisor has started during this connection, so no guest can have left it unseen.</summary>
    public bool IsHypervisorNew { get; private set; }

    /// <summary>The hypervisor is starting, and has no guest yet. If nobody begins to write after this moment, nobody
    /// has taken a guest over from it.</summary>
    public async Task OnHypervisorStartingAsync()
    {
        IsHypervisorNew = true;
        if (volume.Session is { IsReadOnly: false } session && await TryReadRecordAsync(session) is { } record)
        {
            // The guest that migrates to it may bring writes from before the command.
            int safeQueues = record.Newest == HypervisorRecord.Command ? 0 : VirtioBlock.MostQueues;
            sightings.Put(record.Newest, GuestMarks.GenerationOf(session.Info), safeQueues);
        }
    }

    /// <summary>The requests that the rings hold now are leftovers.</summary>
    public void OnLeftovers() =>
        (_seenBeforeLeftovers, _sightingBeforeLeftovers) = (Area?.NewestSeen ?? 0, sightings.Find());

    /// <summary>A queue has started.</summary>
    public void OnQueueStarted() => _wantsIdleLook = true;

    /// <summary>No request is under way.</summary>
    public void OnIdle()
    {
        if (
            _wantsIdleLook
            && !_isLookingIdle
            && volume.Session is { IsReadOnly: false } session
            && Area is { } area
            && !queues.Any(static queue => queue.HasLeftovers)
        )
        {
            (_wantsIdleLook, _isLookingIdle) = (false, true);
            LookAtIdleGuestAsync(area, session).Watch(WarnOfHeader);
        }
    }

    /// <summary>The volume was opened, and no request has started in that session.</summary>
    public void OnOpened(VolumeSession session)
    {
        CheckMarks(session);
        if (session.Info.Snapshot is null)
        {
            // Reads do not wait for this, because the pool may take no writes.
            GuestMarks
                .BeginAsync(home.Core.Store, session.Info)
                .Watch(failure => volume.Warn($"its header could not be marked: {failure.Message}"));
        }
    }

    /// <summary>A request shows that the guest runs here, unless it is a leftover. So a hypervisor that has come
    /// meanwhile has another guest, with which this one shares the volume.</summary>
    public void OnStarting(VirtioRequest request)
    {
        if (
            request.Began >= _nextLook
            && Area is { } area
            && request is { IsLeftover: false, Session: { IsReadOnly: false } session }
        )
        {
            _nextLook = request.Began + home.Options.LookForOthers;
            LookAsync(area, session, request.Queue).Watch(WarnOfHeader);
        }
    }

    /// <summary>Runs a write, a discard or zeroes, unless it would replace a later hypervisor's data.</summary>
    public ValueTask<ResultCode> RunAsync(VirtioRequest change) =>
        Area is not { } area || (change.Session == _admitted && !change.IsLeftover)
            ? change.ChangeVolume()
            : RunUnderLockAsync(change, area);

    private void CheckMarks(VolumeSession? session)
    {
        if (session is { HasHungUp: false, Info: { Snapshot: null } info } && !volume.IsShutOut)
        {
            ulong generation = GuestMarks.GenerationOf(info);
            _generation = _generation == 0 ? generation : _generation;
            if (generation > _generation)
            {
                volume.ShutOut("a rollback, an import or a shrink has replaced its data");
            }
            else if (GuestMarks.WasBroken(info, _lockOwner))
            {
                volume.ShutOut("its lock was broken");
            }
        }

        if (Area is { } area)
        {
            area.Generation = _generation;
            area.LockOwner = _lockOwner;
        }
    }

    private async Task LookAsync(InflightArea area, VolumeSession session, VirtQueue queue)
    {
        HypervisorRecord record = await HypervisorRecord.ReadAsync(home.Core.Store.Client, session.Info);
        if (Area == area && queue.IsStarted) // otherwise the answer may be from after a migration
        {
            area.NewestSeen = record.Newest;
            sightings.Put(record.Newest, _generation, VirtioBlock.MostQueues);
        }
    }

    // QEMU starts the queues one by one. A later one may still bring leftovers, so the sighting does not cover it.
    private async Task LookAtIdleGuestAsync(InflightArea area, VolumeSession session)
    {
        int served = CountServedQueues();
        HypervisorRecord? record = await TryReadRecordAsync(session);
        _isLookingIdle = false;
        if (record is { Newest: var newest } && Area == area && served > 0 && CountServedQueues() >= served)
        {
            long known = sightings.Find() is { } last && IsUnchangedSince(last, newest) ? last.Queues : 0;
            sightings.Put(newest, _generation, Math.Max(served, known));
        }

        OnIdle();

        int CountServedQueues() => queues.TakeWhile(static queue => queue.IsServed).Count();
    }

    private async Task<HypervisorRecord?> TryReadRecordAsync(VolumeSession session)
    {
        try
        {
            return await HypervisorRecord.ReadAsync(home.Core.Store.Client, session.Info);
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            WarnOfHeader(e);
            return null;
        }
    }

    private void WarnOfHeader(Exception failure) => volume.Warn($"its header could not be read: {failure.Message}");

    // With the lock kept from the look until the change has ended, a later hypervisor's writes come after this one.
    private ValueTask<ResultCode> RunUnderLockAsync(VirtioRequest change, InflightArea area) =>
        change.Session!.KeepLockThroughAsync(() => LookAndRunAsync(change, change.Session, area));

    // After a hang-up the hypervisor's memory is gone, or the next session repeats the request.
    private async ValueTask<ResultCode> LookAndRunAsync(VirtioRequest change, VolumeSession session, InflightArea area)
    {
        CheckMarks(session); // taking the lock has read the header again
        if (change.IsLeftover)
        {
            HypervisorRecord record = await HypervisorRecord.ReadAsync(home.Core.Store.Client, session.Info);
            if (!session.HasHungUp && IsSuperseded(area, record, change.Queue))
            {
                volume.ShutOut("another hypervisor or client has begun to write while its writes had no answer");
            }
        }

        if (volume.IsShutOut || session.HasHungUp)
        {
            return ResultCode.IoError;
        }

        if (!area.HasArrived)
        {
            var arrival = new HypervisorRecord(area.Hypervisor, HasHadHeir: change.IsLeftover);
            await GuestMarks.BeginAsync(home.Core.Store, session.Info);
            ResultCode result = await arrival.WriteAsync(home.Core.Store.Client, session.Info);
            if (result != ResultCode.Ok || session.HasHungUp)
            {
                return session.HasHungUp ? ResultCode.IoError : result;
            }

            area.HasArrived = true;
            area.NewestSeen = area.Hypervisor; // an earlier writer may come back under its old number
            sightings.Put(area.Hypervisor, _generation, VirtioBlock.MostQueues);
        }

        area.LockOwner = _lockOwner = session.LockOwner;
        _admitted = session;
        return await change.ChangeVolume();
    }

    private bool IsSuperseded(InflightArea area, HypervisorRecord record, VirtQueue queue)
    {
        if (record.Newest == area.Hypervisor)
        {
            return false;
        }

        if (area.HasArrived || _seenBeforeLeftovers != 0)
        {
            return record.Newest != _seenBeforeLeftovers;
        }

        Sighting? last = queue.Number < _sightingBeforeLeftovers?.Queues ? _sightingBeforeLeftovers : null;
        if (last is { } sighting && IsUnchangedSince(sighting, record.Newest))
        {
            return false;
        }

        // An old hypervisor may be a destination whose source has begun to write during the migration. But one that has
        // had the guest unseen and has passed it on looks the same, and its writes would replace newer data.
        return record.Newest == HypervisorRecord.Command
            || (!IsHypervisorNew && record.Newest != HypervisorRecord.Nobody);
    }

    // All commands have the same number, so only the generation tells two of them apart.
    private bool IsUnchangedSince(Sighting sighting, ulong newest) =>
        (sighting.Newest, sighting.Generation) == (newest, _generation);
}
