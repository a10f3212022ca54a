using Storage.Block;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Gateway;

/// <summary>
/// Keeps one gateway's copy of an exported volume's reservations, and carries out the commands that change them.
/// <para>
/// A change is stored by the owner of the volume's lock while no request is under way. Requests run only under that
/// lock, and whoever takes it reads the header first. So once a change can be read anywhere, no request that it forbids
/// is running or can start. Changes without the lock only ever allow more. Used on the loop only.
/// </para>
/// </summary>
internal sealed class VolumeReservations
{
    private static readonly TimeSpan s_longestRefresh = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_holderPoll = TimeSpan.FromMilliseconds(500);

    private readonly Volume _volume;
    private readonly VolumeGateway _gateway;
    private readonly IReservationGate _gate;
    private readonly ReservationStore _store;
    private readonly PacedRefresh _refresh;
    private readonly PacedRefresh _briefRefresh;
    private readonly List<HostReservations> _hosts = [];
    private UnitHolderWatch? _holderWatch;
    private bool _isWatchingHolder;
    private ulong _lastSession;

    /// <summary>Begins with what the volume's header said when it was last read.</summary>
    public VolumeReservations(Volume volume, VolumeGateway gateway, IReservationGate gate)
    {
        (_volume, _gateway, _gate) = (volume, gateway, gate);
        _store = new ReservationStore(gateway.Store);
        _refresh = new PacedRefresh(gateway.Time, () => TryRefreshAsync());
        _briefRefresh = new PacedRefresh(gateway.Time, TryRefreshBrieflyAsync);
        OnHeaderRead();
    }

    /// <summary>The newest state that this gateway has read or written.</summary>
    public ReservationState State { get; private set; } = ReservationState.None;

    /// <summary>The record cannot be decoded. Since it may have kept any host out, it now keeps all out.</summary>
    public bool IsDamaged { get; private set; }

    private ulong LockOwner => _volume.Lock?.Owner ?? 0;

    /// <summary>Adds a session, which is to be disposed when it ends.</summary>
    public HostReservations Join(TargetSession session)
    {
        var host = new HostReservations(this, new UnitReservation(session.Nexus, LockOwner, ++_lastSession), session);
        _hosts.Add(host);
        WatchUnitHolder();
        return host;
    }

    /// <summary>Removes a session.</summary>
    public void Leave(HostReservations host)
    {
        if (_hosts.Remove(host) && State.UnitHolder == host.Sender)
        {
            _volume.Failures.Watch(TryRefreshAsync()); // ends its RESERVE(6) now, and not at the next poll
        }
    }

    /// <summary>To be called whenever <see cref="Volume.Info"/> was read again.</summary>
    public void OnHeaderRead() => Learn(_volume.Info);

    /// <inheritdoc cref="HostReservations.ReadAsync"/>
    public async ValueTask<ReservationState?> ReadAsync() => await _refresh.RunAsync() && !IsDamaged ? State : null;

    /// <summary>Reads the header, but does not wait long: a path check has to be answered while OSDs are down.
    /// </summary>
    public Task RefreshBrieflyAsync() => _briefRefresh.RunUnlessRecentAsync();

    /// <inheritdoc cref="HostReservations.ChangeAsync"/>
    public async ValueTask<ReservationOutcome> ChangeAsync(TargetSession session, ReservationCommand command)
    {
        UnitReservation sender = session.Reservations.Sender;
        if (await ReadAsync() is not { } current)
        {
            return ReservationOutcome.PathError;
        }

        // Cluster nodes repeat their RESERVE every few seconds. Neither that nor a refusal is to move the lock.
        (ReservationOutcome outcome, ReservationState after) = ReservationMachine.Apply(current, sender, command);
        if (ReferenceEquals(after, current))
        {
            return outcome;
        }

        return await _gate.RunAloneAsync(session, async () => outcome = await StoreAsync(sender, command))
            ? outcome
            : ReservationOutcome.PathError;
    }

    private async ValueTask<ReservationOutcome> StoreAsync(UnitReservation sender, ReservationCommand command)
    {
        try
        {
            while (!IsDamaged)
            {
                ReservationState before = State;
                (ReservationOutcome outcome, ReservationState after) = ReservationMachine.Apply(
                    before,
                    sender,
                    command
                );
                if (
                    ReferenceEquals(after, before)
                    || await _store.TryReplaceAsync(_volume.Info, before, after, LockOwner)
                )
                {
                    Publish(after);
                    return outcome;
                }

                await RereadAsync(default); // an operator has cleared them, or a RESERVE(6) has ended
                if (ReferenceEquals(State, before))
                {
                    throw new MalformedDataException("their record is damaged, or was replaced by an older one");
                }
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The change may be stored all the same. Serving on with the old state would let a preempted host write,
            // so the volume has to be opened anew.
            _gateway.Warn($"the reservations of volume {_volume.Info.Name} could not be changed: {e.Message}");
            _volume.Lose();
        }

        return ReservationOutcome.PathError;
    }

    private async Task<bool> TryRefreshBrieflyAsync()
    {
        using var limit = new CancellationTokenSource(s_longestRefresh, _gateway.Time);
        return await TryRefreshAsync(limit.Token);
    }

    private async Task<bool> TryRefreshAsync(CancellationToken cancellation = default)
    {
        if (_volume.IsReadOnly)
        {
            return true;
        }

        try
        {
            await EndAbandonedUnitAsync(await RereadAsync(cancellation)).WaitAsync(cancellation);
            return true;
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            return false; // the caller's host gets a path error, or the poll comes again
        }
    }

    private async ValueTask<VolumeInfo> RereadAsync(CancellationToken cancellation)
    {
        VolumeInfo header = await _gateway.Store.Headers.RereadAsync(_volume.Info, cancellation);
        if (header.MovedTo is not null)
        {
            throw new VolumeException(VolumeProblem.NotFound, $"volume {header.Name} was moved meanwhile");
        }

        Learn(header);
        return header;
    }

    // Other gateways learn the state when they take the lock. Only notices for their idle hosts need to be sent.
    private void Publish(ReservationState stored)
    {
        Learn(stored);
        if (stored.HasNewNotices)
        {
            _gateway.Peers.TellOfChange(_volume.Info);
        }
    }

    private void Learn(VolumeInfo header)
    {
        try
        {
            Learn(ReservationStore.Of(header));
        }
        catch (MalformedDataException e)
        {
            if (!IsDamaged)
            {
                IsDamaged = true;
                _hosts.ForEach(host => host.Judge());
                _gateway.Warn(
                    $"no host can use volume {header.Name}: {e.Message}. Clear its reservations with 'storage target "
                        + "reservations', and let the hosts register again"
                );
            }
        }
    }

    // Answers can overtake each other, so an older state may come after a newer one.
    private void Learn(ReservationState state)
    {
        if (state.Revision <= State.Revision)
        {
            return;
        }

        (State, IsDamaged) = (state, false);

        // All are judged before any is told, since a listener may send the next request at once.
        HostReservations[] hosts = [.. _hosts];
        Array.ForEach(hosts, host => host.Judge());
        Array.ForEach(hosts, host => host.CollectNotices());
        WatchUnitHolder();
    }

    private async Task EndAbandonedUnitAsync(VolumeInfo header)
    {
        ReservationState state = IsDamaged ? ReservationState.None : ReservationStore.Of(header);
        if (state.UnitHolder is not { } holder)
        {
            return;
        }

        bool isOwn = holder.LockOwner == LockOwner;
        bool isAbandoned = isOwn
            ? !_hosts.Exists(host => host.Sender == holder)
            : await (_holderWatch ??= new(_gateway, header.PoolId)).IsGoneAsync(holder, header);
        if (isAbandoned)
        {
            ReservationState after = ReservationMachine.EndUnitReservation(state, tellsHolder: !isOwn);
            if (await _store.TryReplaceAsync(header, state, after, lockOwner: 0))
            {
                Publish(after);
            }
            else
            {
                await RereadAsync(default);
            }
        }
    }

    private void WatchUnitHolder()
    {
        if (!_isWatchingHolder && NeedsHolderWatch)
        {
            _volume.Failures.Watch(WatchUnitHolderAsync());
        }
    }

    // A RESERVE(6) concerns this gateway if it keeps a session here out, or if a session here has made it.
    private bool NeedsHolderWatch =>
        State.UnitHolder is { } holder && !_volume.IsLost && (_hosts.Count > 0 || holder.LockOwner == LockOwner);

    private async Task WatchUnitHolderAsync()
    {
        _isWatchingHolder = true;
        do
        {
            await Task.Delay(s_holderPoll, _gateway.Time);
        } while (NeedsHolderWatch && (await TryRefreshAsync() || _hosts.Count > 0));

        (_isWatchingHolder, _holderWatch) = (false, null);
    }
}
