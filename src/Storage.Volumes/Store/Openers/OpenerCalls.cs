using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Who has volumes open.</summary>
public sealed class OpenerCalls(VolumeStore store)
{
    internal static readonly TimeSpan s_glance = TimeSpan.FromMilliseconds(100);

    /// <summary>Makes a process known that opens volumes for others.</summary>
    /// <param name="name">Its name, unique and the same at each start, as in the locks that it holds; at most
    /// <see cref="VolumeLockRecord.LongestHolder"/> bytes.</param>
    /// <param name="address">Where it listens, HOST:PORT, as other machines reach it: who is refused there knows that
    /// it has ended. Empty if there is no such address.</param>
    /// <returns>The process, to be used on the client's loop.</returns>
    public VolumeGateway CreateGateway(string name, string address = "")
    {
        (name, address) = store.Tenant.NameGateway(name, address);
        return new(store, store.Client, store.Time, store.NewNumber(), name, address);
    }

    /// <summary>Has the clients of a volume come back, so that they see its new size: gateways end their connections in
    /// good order.</summary>
    /// <param name="name">The volume, or a snapshot of it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Those who had it open and were asked; dead gateways' clients have to come back anyway.</returns>
    /// <exception cref="VolumeException">No such volume, or a gateway that is alive does not do what it is
    /// asked.</exception>
    public ValueTask<IReadOnlyList<VolumeOpener>> ReconnectAsync(
        VolumeName name,
        CancellationToken cancellation = default
    ) => AskAsync(name, GatewayRequest.Reconnect, cancellation);

    /// <summary>Has gateways forget clients of a volume that are not connected and will not come back. Those that are
    /// connected stay.</summary>
    /// <param name="name">The volume, or a snapshot of it.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Those who had it open and were asked.</returns>
    /// <exception cref="VolumeException">No such volume, or a gateway that is alive does not do what it is
    /// asked.</exception>
    public ValueTask<IReadOnlyList<VolumeOpener>> ForgetAbsentAsync(
        VolumeName name,
        CancellationToken cancellation = default
    ) => AskAsync(name, GatewayRequest.Forget, cancellation);

    /// <summary>Has the gateways that have a volume open read its header again with their next sign of life, and does
    /// not wait for them.</summary>
    internal async ValueTask AnnounceChangeAsync(VolumeInfo info, CancellationToken cancellation)
    {
        // Read anew: a gateway may have opened the volume just before the change.
        VolumeInfo? now = await store.Headers.ReadHeaderAsync(info.PoolId, info.Name, info.Id, cancellation);
        foreach (VolumeOpener opener in now?.Openers.All.Where(opener => opener.Snapshot == 0) ?? [])
        {
            try
            {
                await GatewayRequests.AddAsync(
                    store.Client,
                    info.PoolId,
                    opener.Gateway,
                    GatewayRequest.Look,
                    info.Id,
                    cancellation
                );
            }
            catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
            {
                // An identity with namespaces only may ask nothing of the cluster's gateways. The change is made.
                store.Waiting?.Invoke(
                    $"gateway {opener.Gateway} was not told: its clients see the change when they reconnect"
                );
            }
        }
    }

    /// <summary>Has the gateways close a volume for a moment. That moment passes while a dead one is waited for, so its
    /// entry is then removed, and the others are asked again.</summary>
    internal async ValueTask AskToLeaveAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        long began = store.Time.GetTimestamp();
        IReadOnlyList<VolumeOpener> alive = await AskAsync(volume.Name, GatewayRequest.Leave, cancellation);
        HashSet<ulong> dead =
        [
            .. volume.Openers.All.Select(one => one.Session).Except(alive.Select(one => one.Session)),
        ];
        if (alive.Count == 0 || dead.Count == 0 || store.Time.GetElapsedTime(began) < store.LockTimes.Patience)
        {
            return;
        }

        var steps = new VolumeLockSteps(store.Client, volume);
        VolumeHead now = await steps.ReadAsync(cancellation);
        if (
            now.Lock is { } held
            && now.Openers.All.Where(one => one.Gateway == held.Holder).ToArray() is [_, ..] ofHolder
            && Array.TrueForAll(ofHolder, one => dead.Contains(one.Session))
        )
        {
            await steps.FenceAsync(store.Authority, held, cancellation);
            await steps.TryReplaceAsync(held, null, cancellation);
        }

        // The lock's holder may write until it is fenced, so snapshots have to know of it.
        await steps.RemoveOpenersAsync(
            (head, one) => dead.Contains(one.Session) && one.Gateway != head.Lock?.Holder,
            cancellation
        );
        await AskAsync(volume.Name, GatewayRequest.Leave, cancellation);
    }

    internal async ValueTask<IReadOnlyList<VolumeOpener>> AskAsync(
        VolumeName name,
        GatewayRequest request,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = await store.GetAsync(name, cancellation);
        var asked = new List<VolumeOpener>();
        foreach (
            IGrouping<string, VolumeOpener> gateway in info.Openers.All.GroupBy(
                opener => opener.Gateway,
                StringComparer.Ordinal
            )
        )
        {
            if (await GatewayRequests.AddAsync(store.Client, info.PoolId, gateway.Key, request, info.Id, cancellation))
            {
                asked.AddRange(gateway);
            }
        }

        Action<string>? notice = store.Waiting;
        var gateways = new GatewayWatch(store.Client, info.PoolId, store.Time, store.LockTimes);
        long began = store.Time.GetTimestamp();
        foreach (VolumeOpener opener in asked.ToArray())
        {
            while (
                await GatewayRequests.ContainsAsync(
                    store.Client,
                    info.PoolId,
                    opener.Gateway,
                    request,
                    info.Id,
                    cancellation
                )
            )
            {
                GatewayState state = await gateways.LookAsync(opener.Gateway, opener.Instance, cancellation);
                if (state == GatewayState.Dead)
                {
                    asked.Remove(opener);
                    break;
                }

                if (state == GatewayState.Alive && store.Time.GetElapsedTime(began) > store.LockTimes.Patience)
                {
                    throw new VolumeException(
                        VolumeProblem.InUse,
                        $"gateway {opener.Gateway}, which has volume {name} open, does not react: look at its log"
                    );
                }

                if (notice is not null && store.Time.GetElapsedTime(began) > store.LockTimes.Poll * 2)
                {
                    notice($"waiting up to {store.LockTimes.Patience.TotalSeconds:0} s for gateway {opener.Gateway}");
                    notice = null;
                }

                await Task.Delay(s_glance, store.Time, cancellation);
            }

            if (asked.Contains(opener) && await WasLeftByDeadProcessAsync(gateways, info, opener, cancellation))
            {
                asked.Remove(opener);
            }
        }

        return asked;
    }

    // Requests go to a gateway's name. So after a restart the new process takes them, and that says nothing of the
    // process which has made the entry.
    private async ValueTask<bool> WasLeftByDeadProcessAsync(
        GatewayWatch gateways,
        VolumeInfo info,
        VolumeOpener opener,
        CancellationToken cancellation
    )
    {
        IReadOnlyList<GatewayLife> lives = await GatewayLife.ListAsync(
            store.Client,
            info.PoolId,
            opener.Gateway,
            cancellation
        );
        if (lives is [var only] && only.Instance == opener.Instance)
        {
            return false;
        }

        GatewayState state;
        while (
            (state = await gateways.LookAsync(opener.Gateway, opener.Instance, cancellation)) == GatewayState.Unknown
        )
        {
            await Task.Delay(s_glance, store.Time, cancellation);
        }

        // A gateway that has closed its last volume shows no sign of life either, but it has taken its entry along.
        return state == GatewayState.Dead
            && await store.Headers.ReadHeaderAsync(info.PoolId, info.Name, info.Id, cancellation) is { } now
            && now.Openers.Contains(opener.Session);
    }

    /// <summary>When a gateway that has a volume open last showed that it is alive, by its own clock.</summary>
    /// <param name="info">The volume.</param>
    /// <param name="opener">One of those who have it open.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The time; null if it is known to have ended.</returns>
    public async ValueTask<DateTimeOffset?> GetLastSeenAsync(
        VolumeInfo info,
        VolumeOpener opener,
        CancellationToken cancellation = default
    ) =>
        (await GatewayLife.ListAsync(store.Client, info.PoolId, opener.Gateway, cancellation)).FirstOrDefault(life =>
            life.Instance == opener.Instance
        )
            is { } life
            ? DateTimeOffset.FromUnixTimeMilliseconds(life.TimeUnixMilliseconds)
            : null;

    /// <summary>Waits until no command changes the volume as a whole, and gives up one that has died.</summary>
    /// <exception cref="VolumeException">A command that is alive goes on doing so, or the volume is gone.</exception>
    internal async ValueTask<VolumeHead> WaitForCommandAsync(
        VolumeLockSteps steps,
        VolumeName name,
        CancellationToken cancellation
    )
    {
        VolumeLockRecord? first = null;
        while (true)
        {
            VolumeHead head = await steps.ReadAsync(cancellation);
            if (head.Maintenance == 0)
            {
                return head;
            }

            if (head.Lock is not { } held || held.Owner != head.Maintenance)
            {
                // A build that knows nothing of commands took the lock over.
                await steps.ForgetMaintenanceAsync(head.Maintenance, cancellation);
                continue;
            }

            if (first is not null && first.Owner == held.Owner && first.Renewals != held.Renewals)
            {
                throw new VolumeException(
                    VolumeProblem.InUse,
                    $"volume {name} is being changed by {held.Holder}: try again when that is done"
                );
            }

            first = held;
            if (steps.SeemsDead(held, store.Time, store.LockTimes.Patience))
            {
                await steps.FenceAsync(store.Authority, held, cancellation);
                await steps.TryReplaceAsync(held, null, cancellation);
                continue;
            }

            await Task.Delay(s_glance, store.Time, cancellation);
        }
    }

    // Whether all who read any snapshot of a volume have died; throws if one is alive.
    internal async ValueTask<bool> HaveAllReadersDiedAsync(
        GatewayWatch gateways,
        VolumeInfo info,
        CancellationToken cancellation
    )
    {
        bool dead = true;
        foreach (VolumeSnapshot snapshot in info.Snapshots.Visible)
        {
            dead &= await HaveAllDiedAsync(gateways, info, snapshot, cancellation);
        }

        return dead;
    }

    // Whether all who read a snapshot have died; throws if one is alive.
    internal async ValueTask<bool> HaveAllDiedAsync(
        GatewayWatch gateways,
        VolumeInfo info,
        VolumeSnapshot snapshot,
        CancellationToken cancellation
    )
    {
        bool dead = true;
        foreach (VolumeOpener opener in info.Openers.All.Where(opener => opener.Snapshot == snapshot.Id))
        {
            GatewayState state = await gateways.LookAtOpenerAsync(opener, Stays, RereadAsync, cancellation);
            if (state == GatewayState.Alive)
            {
                throw MaintenanceLock.InUse(info, info.Name with { Snapshot = snapshot.Name }, [opener]);
            }

            dead &= state == GatewayState.Dead;
        }

        return dead;

        bool Stays(VolumeOpener opener) => opener.ClientCount > 0 || gateways.HasWaitedLong;

        async ValueTask<VolumeOpeners> RereadAsync() => (await store.Headers.RereadAsync(info, cancellation)).Openers;
    }
}
