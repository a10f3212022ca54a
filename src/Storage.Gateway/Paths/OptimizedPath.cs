using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Decides which portal of an exported volume is optimized. The path follows the lock, but only once the lock has
/// stayed with one gateway for a while. While hosts pull the lock back and forth, all of them are thus told the same
/// portal and gather there; if the path followed each hand-over, they would chase each other. A host that has
/// lost its path to that portal cannot follow, so the path then moves to a portal that all busy hosts reach.
/// </summary>
internal sealed class OptimizedPath
{
    private static readonly TimeSpan s_settling = TimeSpan.FromMilliseconds(200);

    // Just after a move, hosts that have not heard of it yet still use the old path. That must not move it back.
    private static readonly TimeSpan s_justMoved = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_settlingAfterMove = TimeSpan.FromSeconds(1.5);

    private readonly IPortals _portals;
    private readonly TimeProvider _time;
    private readonly LockLease? _lease;
    private readonly AnnouncedPath? _announced; // null for a snapshot
    private readonly VolumeFailures _failures;
    private Task _work = Task.CompletedTask;
    private string? _gateway;
    private long? _moved;

    public OptimizedPath(Volume volume, VolumeGateway gateway, LockLease? lease, IPortals portals)
    {
        (_portals, _time, _lease, _failures) = (portals, gateway.Time, lease, volume.Failures);
        _announced = lease is null ? null : new AnnouncedPath(volume, gateway);
        _gateway = _announced?.Gateway;
    }

    /// <summary>The id of the optimized portal.</summary>
    public ushort PortalFor(Target target) =>
        (PortalChoice.Choose(_portals.All(target.Protocol), target.Uuid, _gateway) ?? _portals.Own(target.Protocol)).Id;

    /// <summary>Takes note of the announcement in the header.</summary>
    /// <returns>Whether it has changed.</returns>
    public bool Learn()
    {
        string? before = _gateway;
        _gateway = _announced?.Gateway;
        if (_gateway != before && before is not null && _gateway is not null)
        {
            _moved = _time.GetTimestamp();
        }

        return _gateway != before;
    }

    /// <summary>Announces this gateway if it has held the lock for long enough.</summary>
    public void ClaimIfDue()
    {
        if (_announced is not { IsOwn: false } || !_work.IsCompleted || _lease!.HeldFor is not { } held)
        {
            return;
        }

        bool hasJustMoved = _moved is { } moved && _time.GetElapsedTime(moved) < s_justMoved;

        // On a slow cluster the announced gateway needs as long to get the lock back as this one needed to get it.
        TimeSpan settling = (hasJustMoved ? s_settlingAfterMove : s_settling) + _lease.WaitedFor;
        if (_announced.Gateway is null || held >= settling)
        {
            _work = TryAsync(_announced.AnnounceAsync);
        }
    }

    /// <summary>Called every few seconds while the lock goes round.</summary>
    /// <param name="busy">The sessions that have had requests since the last call.</param>
    /// <param name="mayMove">The other gateways have had the time to tell of their busy hosts.</param>
    public void Gather(IReadOnlyList<TargetSession> busy, bool mayMove)
    {
        if (_announced is not null && busy.Count > 0 && _work.IsCompleted)
        {
            _work = TryAsync(() => GatherAsync(_announced, busy, mayMove));
        }
    }

    /// <summary>No host is connected here any more, so none should be sent here.</summary>
    public void Withdraw()
    {
        if (_announced is { IsOwn: true })
        {
            _work = TryAsync(_announced.WithdrawAsync);
        }
    }

    private async ValueTask GatherAsync(AnnouncedPath announced, IReadOnlyList<TargetSession> busy, bool mayMove)
    {
        List<VolumeOpener> common = await announced.ShareBusyHostsAsync([.. busy.Select(session => session.HostName)]);
        IReadOnlyList<TargetPortal> portals = _portals.All(busy[0].Target.Protocol);
        common.RemoveAll(opener => !portals.Any(portal => portal.IsUp && portal.OpenerName == opener.Gateway));
        if (mayMove && common is [var best, ..] && !common.Exists(opener => opener.Gateway == announced.Gateway))
        {
            await announced.AnnounceAsync(best.LockOwner);
        }
    }

    private async Task TryAsync(Func<ValueTask> change)
    {
        try
        {
            await change();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // Every path serves, optimized or not. A claim is made again for as long as the lock is held.
        }
        catch (Exception e) when (_failures.AreContained)
        {
            _failures.Report(e);
        }
    }
}
