using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>A gateway's entry in the header of a volume that it has open.</summary>
public sealed class VolumeRegistration
{
    private static readonly TimeSpan s_pauseAfterFailure = TimeSpan.FromSeconds(1);

    private readonly VolumeGateway _gateway;
    private readonly VolumeLockSteps _steps;
    private readonly SilentOpeners _others;
    private readonly List<VolumeClient> _clients = [];
    private readonly long _since;
    private VolumeClient[] _machines = [];
    private Task _work = Task.CompletedTask;
    private bool _entered;
    private bool _left;
    private bool _changed;
    private bool _writes;
    private bool _warned;
    private int _absent;
    private ClientKinds _lastKind;

    internal VolumeRegistration(VolumeGateway gateway, Volume volume, ulong session)
    {
        _gateway = gateway;
        Session = session;
        _since = gateway.Time.GetUtcNow().ToUnixTimeMilliseconds();
        _steps = new VolumeLockSteps(gateway.Client, volume.Info);
        Volume = volume;
        _others = new SilentOpeners(gateway, volume) { Marked = () => OtherPassedOver?.Invoke() };
        volume.Lock?.Others = _others;
        volume.HeaderRestored = () => HeaderRestored?.Invoke();
    }

    /// <summary>Another gateway with clients of the volume has fallen silent, and this one goes on writing.</summary>
    public event Action? OtherPassedOver;

    /// <summary>The header was lost with its PG and restored, without the gateway's entry and its lock.</summary>
    public event Action? HeaderRestored;

    /// <summary>The volume.</summary>
    public Volume Volume { get; }

    /// <summary>Drawn for this entry.</summary>
    internal ulong Session { get; }

    /// <summary>What its clients do.</summary>
    public required VolumeLoad Load { get; init; }

    private bool IsMigrating => Volume.Info.Attachments.Active.Count > 1;

    private VolumeOpener Entry
    {
        get
        {
            // Clients whose names differ come first, so that many connections of one node do not hide another node.
            IReadOnlyList<VolumeClient> clients = _clients.Count > 0 && _machines.Length > 0 ? _machines : _clients;
            VolumeClient[] distinct = [.. clients.DistinctBy(client => string.Join(' ', client.Names))];
            VolumeClient[] listed =
            [
                .. distinct.Concat(clients.Where(client => !distinct.Contains(client))).Take(VolumeOpener.MostClients),
            ];
            return new VolumeOpener(
                _gateway.Name,
                _gateway.Instance,
                Session,
                Volume.Info.Snapshot?.Id ?? 0,
                _since,
                _writes,
                clients.Count,
                [.. listed.Select(client => client.Address)]
            )
            {
                AbsentCount = _absent,
                Kinds =
                    _clients.Count == 0
                        ? _lastKind
                        : _clients.Aggregate(ClientKinds.Unknown, (all, one) => all | one.Kind),
                LockOwner = Volume.Lock?.Owner ?? 0,
                ClientNames = [.. listed.Select(client => client.Names)],
                HasUnlistedNames = distinct.Length > listed.Length,
                UnlistedHosts =
                [
                    .. distinct
                        .Skip(listed.Length)
                        .SelectMany(client => client.Names)
                        .Where(HostNames.IsOfHost)
                        .Distinct()
                        .Select(HostNames.HashOf),
                ],
            };
        }
    }

    /// <summary>Completes when the header shows all changes of the clients so far, or the volume is lost.</summary>
    public Task Written => _work;

    /// <summary>One more client uses it; the header says so soon afterwards.</summary>
    /// <param name="client">The client.</param>
    public void AddClient(VolumeClient client)
    {
        _warned |= client.Names.Any(HostNames.IsOfHost); // a target is meant for several hosts and gateways at once
        if (
            !Volume.IsReadOnly
            && !_warned
            && !IsMigrating
            && _clients.Find(known => known.Host != client.Host) is { } other
        )
        {
            _warned = true;
            _gateway.Warn(
                $"volume {Volume.Info.Name} is open for clients at {other.Host} and {client.Host} at once: "
                    + "a file system on it that is not made for sharing gets damaged"
            );
        }

        _clients.Add(client);
        _others.OnClientAdded();
        Change();
    }

    /// <summary>One client less uses it.</summary>
    /// <param name="client">As it was added.</param>
    public void RemoveClient(VolumeClient client)
    {
        _clients.Remove(client);
        _lastKind = client.Kind;
        Change();
    }

    /// <summary>Has the header name the machines that use a share, in place of the gateway's own server.</summary>
    /// <param name="machines">Their addresses or names, each once.</param>
    public void SetMachines(IReadOnlyList<string> machines)
    {
        if (!machines.SequenceEqual(_machines.Select(machine => machine.Address)))
        {
            _machines = [.. machines.Select(machine => new VolumeClient(machine, []))];
            Change();
        }
    }

    /// <summary>How many of its clients are not connected, and are to come back; the header says so soon
    /// afterwards.</summary>
    /// <param name="count">At most as many as there are.</param>
    public void SetAbsent(int count)
    {
        if (_absent != count)
        {
            _absent = count;
            Change();
        }
    }

    /// <inheritdoc cref="SilentOpeners.TryTakeOwnMark"/>
    public bool TryTakePassedOverMark() => _others.TryTakeOwnMark();

    /// <summary>Nobody uses it any more.</summary>
    /// <returns>When the header no longer names the gateway, or the volume is gone.</returns>
    public async ValueTask LeaveAsync()
    {
        _left = true;
        Volume.Session = 0;
        Change();
        await _work;
        await UnlistAsync();
        _gateway.Forget(this, Volume.Info.PoolId);
    }

    /// <summary>Takes the volume out of the gateway's list, after its entry has left the header or never came
    /// there.</summary>
    internal async ValueTask UnlistAsync()
    {
        try
        {
            await _gateway.OpenedIn(Volume.Info.PoolId).RemoveAsync(Session, Volume.Info);
        }
        catch (Exception e) when (e is ObjectDisposedException or OperationCanceledException)
        {
            // The client was closed. The gateway's next life removes the entry.
        }
    }

    internal async ValueTask EnterAsync()
    {
        VolumeOpeners before;
        await _gateway.OpenedIn(Volume.Info.PoolId).AddAsync(Session, Volume.Info);
        while (true)
        {
            VolumeHead head = await _gateway.Store.Openers.WaitForCommandAsync(_steps, Volume.Info.Name, default);
            before = head.Openers;
            if (before.All.Count >= VolumeOpeners.Most)
            {
                throw new VolumeException(
                    VolumeProblem.InUse,
                    $"volume {Volume.Info.Name} is open through {before.All.Count} gateways: that is the limit"
                );
            }

            _changed = false;
            if (await _steps.TryReplaceOpenersAsync(head, before.With(Entry), enters: true, default))
            {
                break;
            }
        }

        // From here on nobody changes the volume as a whole: what the header says now holds.
        _entered = true;
        Volume.Session = Session;
        try
        {
            await _gateway.Store.RefreshAsync(Volume);
            await UnflushedMark.WaitForOthersAsync(Volume, _gateway);
        }
        catch (VolumeException)
        {
            await LeaveAsync();
            throw;
        }

        if (_changed)
        {
            Change();
        }

        if (before.All.Count > 0)
        {
            Volume.Failures.Watch(ForgetTheDeadAsync(before));
            _gateway.Peers.TellOfChange(Volume.Info); // so that they watch this gateway from now on
        }
    }

    /// <summary>The gateway has shown that it is alive: time to say whether it writes.</summary>
    internal void OnBeaten()
    {
        Volume.FollowBarrier(); // also while its guest is idle
        Volume.Lock?.Stalls.OnBeaten(Volume.Info.Openers);
        _others.OnBeaten();
        if (!_writes && Volume.Lock is { Tenure: > 0 })
        {
            _writes = true;
            Change();
        }
    }

    private bool IsOfEarlierLife(VolumeOpener opener) =>
        opener.Gateway == _gateway.Name
        && opener.Instance != _gateway.Instance
        && opener.Snapshot == (Volume.Info.Snapshot?.Id ?? 0);

    private void Change()
    {
        _changed = true;
        if (_entered && _work.IsCompleted)
        {
            _work = WriteAsync();
        }
    }

    // Entries outlive their gateways. An earlier life of this one is forgotten soon, unless it is alive after all: then
    // two have the same name.
    private async Task ForgetTheDeadAsync(VolumeOpeners others)
    {
        try
        {
            VolumeLockTimes times = _gateway.Store.LockTimes;
            GatewayWatch watch = _steps.WatchGateways(_gateway.Time, times);
            // Others may only be silent, and come back.
            List<VolumeOpener> unknown = [.. others.All.Where(IsOfEarlierLife)];
            long began = _gateway.Time.GetTimestamp();
            while (unknown.Count > 0 && !_left)
            {
                var dead = new HashSet<ulong>();
                foreach (VolumeOpener opener in unknown.ToArray())
                {
                    GatewayState state = await watch.LookAsync(opener.Gateway, opener.Instance, default);
                    if (state == GatewayState.Unknown && _gateway.Time.GetElapsedTime(began) < times.Silence)
                    {
                        continue;
                    }

                    unknown.Remove(opener);
                    if (state != GatewayState.Alive)
                    {
                        dead.Add(opener.Session);
                    }
                }

                if (dead.Count > 0)
                {
                    await _steps.RemoveOpenersAsync((_, one) => dead.Contains(one.Session), default);
                    if (Volume.Info.PathOwner != 0)
                    {
                        // The announced path may have been the earlier life's, and then is none any more.
                        await _gateway.Store.RefreshAsync(Volume);
                        _gateway.Peers.TellOfChange(Volume.Info);
                    }
                }

                await Task.Delay(times.Silence, _gateway.Time);
            }
        }
        catch (Exception e)
            when (e
                    is VolumeException
                        or ObjectOperationException
                        or ObjectDisposedException
                        or OperationCanceledException
                        or MalformedDataException
            )
        {
            // The volume is gone, or cannot be written to: the entries stay, and are taken for dead by who minds them.
        }
    }

    private async Task WriteAsync()
    {
        while (_changed)
        {
            _changed = false;
            try
            {
                _changed = !await TryWriteAsync() || _changed;
            }
            catch (VolumeException)
            {
                return; // the volume is gone
            }
            catch (ObjectOperationException e) when (e.Result != ResultCode.Blocklisted)
            {
                _changed = true;
                await Task.Delay(s_pauseAfterFailure, _gateway.Time);
            }
            catch (Exception e)
                when (e
                        is ObjectOperationException
                            or ObjectDisposedException
                            or OperationCanceledException
                            or MalformedDataException
                )
            {
                return; // the client was fenced or closed, or a later build uses the volume
            }
        }
    }

    private async ValueTask<bool> TryWriteAsync()
    {
        VolumeHead head = await _steps.ReadAsync(default);
        Volume.NoteVoucher(head.Voucher);
        if (!head.Openers.Contains(Session))
        {
            Volume.Lose(); // a command took this gateway for dead
            return true;
        }

        if (
            _writes
            && !_warned
            && !Volume.Info.IsShare // its lock lets one gateway write, and the other entry is that of the former server
            && head.Attachments.Active.Count < VolumeAttachments.MostActive
            && head.Openers.All.FirstOrDefault(opener =>
                opener.Session != Session && opener.Writes && !IsOfEarlierLife(opener)
            )
                is { } other
        )
        {
            _warned = true;
            _gateway.Warn(
                $"volume {Volume.Info.Name} is written to here and by {other.Describe()}: a file system on it that "
                    + "is not made for sharing gets damaged"
            );
        }

        return await _steps.TryReplaceOpenersAsync(
            head,
            _left ? head.Openers.Without(opener => opener.Session == Session) : head.Openers.With(Entry),
            enters: false,
            default
        );
    }
}
