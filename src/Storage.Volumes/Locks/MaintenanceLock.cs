using Storage.Block;

namespace Storage.Volumes;

/// <summary>The exclusive lock in the hands of a command that changes a volume as a whole. It is to be had only while
/// nobody who is alive has the volume open, and shuts out the others. Unlike <see cref="VolumeLock"/> it has no loop of
/// its own: the command shows that it is alive between its steps. Should it be too slow, it is fenced, and its next
/// step fails.</summary>
internal sealed class MaintenanceLock
{
    // Between two looks at who has the volume open; and how long one who is leaving may take.
    private static readonly TimeSpan s_glance = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_leaving = TimeSpan.FromMilliseconds(300);
    private static readonly TimeSpan s_fencing = TimeSpan.FromSeconds(5);

    private readonly VolumeLockSteps _steps;
    private readonly IVolumeAuthority _authority;
    private readonly TimeProvider _time;
    private readonly VolumeLockTimes _times;
    private VolumeLockRecord _record;
    private long _renewed;
    private Task? _renewal;

    private MaintenanceLock(
        VolumeLockSteps steps,
        IVolumeAuthority authority,
        TimeProvider time,
        VolumeLockTimes times,
        VolumeLockRecord record
    )
    {
        _steps = steps;
        _authority = authority;
        _time = time;
        _times = times;
        _record = record;
        _renewed = time.GetTimestamp();
    }

    /// <summary>The number that its writes name.</summary>
    public ulong Owner => _record.Owner;

    /// <summary>Something that the command sent may still be under way, though it waits for it no longer.</summary>
    public bool HasStrays { get; set; }

    /// <summary>Takes the lock, from a dead owner if need be.</summary>
    /// <param name="steps">The volume's.</param>
    /// <param name="volume">The volume.</param>
    /// <param name="authority">The monitors, who fence.</param>
    /// <param name="time">The clock.</param>
    /// <param name="times">The pace.</param>
    /// <param name="owner">A number drawn at random.</param>
    /// <param name="notice">Told whom the command waits for; may be null.</param>
    /// <param name="evenIfAttached">Whether the volume may have attachments.</param>
    /// <param name="evenIfExported">Whether the volume may have a target.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">Somebody who is alive holds it or has the volume open, or the volume is
    /// gone.</exception>
    public static async ValueTask<MaintenanceLock> TakeAsync(
        VolumeLockSteps steps,
        VolumeInfo volume,
        IVolumeAuthority authority,
        TimeProvider time,
        VolumeLockTimes times,
        ulong owner,
        Action<string>? notice,
        bool evenIfAttached,
        bool evenIfExported,
        CancellationToken cancellation
    )
    {
        GatewayWatch gateways = steps.WatchGateways(time, times);
        VolumeLockRecord? first = null;
        long began = time.GetTimestamp();
        while (true)
        {
            VolumeHead head = await steps.ReadAsync(cancellation);
            if (head.Mirror != volume.Mirror)
            {
                throw new VolumeException(
                    VolumeProblem.Conflict,
                    $"mirroring of volume {volume.Name} has changed meanwhile: try again"
                );
            }

            // The attachments of a moved volume have gone with it; those that stay behind only serve to undo the move.
            if (head.Attachments.Active.Count > 0 && !evenIfAttached && volume.MovedTo is null)
            {
                VolumeOpener[] users = [.. head.Openers.All.Where(one => one is { Snapshot: 0, ClientCount: > 0 })];
                string? ending = users.Length == 0 ? null : VolumeUse.HowToEnd(volume, volume.Name, users);
                throw head.Attachments.InUse(volume.Name, ending);
            }

            if (!evenIfExported && volume.MovedTo is null)
            {
                head.Targets.RefuseExported(volume.Name, snapshot: 0);
            }

            if (head.KeyLock is { } keys)
            {
                await KeySlotLock.WaitForAsync(steps, keys, authority, time, times, notice, cancellation);
                continue;
            }

            VolumeOpener? waitsFor = null;
            foreach (VolumeOpener opener in head.Openers.All.Where(opener => opener.Snapshot == 0))
            {
                GatewayState state = await gateways.LookAtOpenerAsync(opener, Stays, RereadAsync, cancellation);
                if (state == GatewayState.Alive)
                {
                    throw InUse(
                        volume,
                        volume.Name,
                        [
                            opener,
                            .. head.Openers.All.Where(other =>
                                other != opener && other is { Snapshot: 0, ClientCount: > 0 }
                            ),
                        ]
                    );
                }

                waitsFor = state == GatewayState.Dead ? waitsFor : opener;
            }

            VolumeLockRecord? held = head.Lock;
            if (held?.Owner == owner)
            {
                // An earlier try had worked, and nobody said so.
                return new MaintenanceLock(steps, authority, time, times, held);
            }

            bool seemsDead = held is null || steps.SeemsDead(held, time, times.Patience);
            if (
                held is not null
                && first is not null
                && (held.Owner != first.Owner || held.Renewals != first.Renewals)
                && waitsFor is null
            )
            {
                throw new VolumeException(
                    VolumeProblem.InUse,
                    head.Maintenance == held.Owner
                        ? $"volume {volume.Name} is being changed by {held.Holder}: try again when that is done"
                        : $"volume {volume.Name} is written to by {held.Holder}: stop its client there first"
                );
            }

            first ??= held;
            if (waitsFor is not null || !seemsDead)
            {
                if (notice is not null && time.GetElapsedTime(began) > times.Poll * 2)
                {
                    notice(
                        $"waiting up to {times.Patience.TotalSeconds:0} s for a sign of life of "
                            + $"{waitsFor?.Describe() ?? held!.Holder}"
                    );
                    notice = null;
                }

                await Task.Delay(s_glance, time, cancellation);
                continue;
            }

            if (held is not null)
            {
                await steps.FenceAsync(authority, held, cancellation);
            }

            var mine = new VolumeLockRecord(
                owner,
                1,
                time.GetUtcNow().ToUnixTimeMilliseconds(),
                steps.Job?.Holder ?? $"storage command {owner:x}"
            );
            var taken = new MaintenanceLock(steps, authority, time, times, mine);
            if (await taken.TryTakeAsync(head, cancellation))
            {
                return taken;
            }
        }

        bool Stays(VolumeOpener opener) =>
            opener.ClientCount > 0 ? time.GetElapsedTime(began) >= s_leaving : gateways.HasWaitedLong;

        async ValueTask<VolumeOpeners> RereadAsync() => (await steps.ReadAsync(cancellation)).Openers;
    }

    /// <summary>The refusal to change a volume or snapshot that some gateways, at least one, have open.</summary>
    public static VolumeException InUse(VolumeInfo volume, VolumeName name, IReadOnlyList<VolumeOpener> openers) =>
        new(
            VolumeProblem.InUse,
            string.Create(
                System.Globalization.CultureInfo.InvariantCulture,
                $"{(name.Snapshot is null ? "volume" : "snapshot")} {name} is open since "
                    + $"{DateTimeOffset.FromUnixTimeMilliseconds(openers[0].SinceUnixMilliseconds):s}Z "
                    + $"for {string.Join(", and for ", openers.Select(one => one.Describe()))}: "
                    + $"first {VolumeUse.HowToEnd(volume, name, openers)}"
            )
        );

    /// <summary>Shows that the command is alive, if that is due.</summary>
    /// <exception cref="VolumeException">The lock was taken away.</exception>
    public async ValueTask KeepAsync(CancellationToken cancellation)
    {
        // Two parts of a command may call this by turns; each renewal has to begin with the record of the one before.
        if (_renewal is not { IsCompleted: false } && _time.GetElapsedTime(_renewed) >= _times.Renewal)
        {
            _renewal = RenewAsync(cancellation);
        }

        await (_renewal ?? Task.CompletedTask);
    }

    private async ValueTask<bool> TryTakeAsync(VolumeHead head, CancellationToken cancellation)
    {
        try
        {
            VolumeOpeners stay = head.Openers.Without(opener => opener.Snapshot == 0);
            bool isTaken = await _steps.TryTakeForMaintenanceAsync(head, _record, stay, cancellation);
            _renewed = _time.GetTimestamp();
            return isTaken;
        }
        catch (OperationCanceledException)
        {
            // The OSD may have carried the step out. Guests and commands would then wait for a holder that has left.
            HasStrays = true;
            await EndAsync();
            throw;
        }
    }

    private async Task RenewAsync(CancellationToken cancellation)
    {
        _renewed = _time.GetTimestamp();
        VolumeLockRecord next = _record with { Renewals = _record.Renewals + 1 };
        if (
            !await _steps.TryReplaceAsync(_record, next, cancellation)
            && (await _steps.ReadAsync(cancellation)).Lock?.Owner != Owner
        )
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                "the volume's lock was taken away from this command, which seemed dead"
            );
        }

        _record = next;
    }

    /// <summary>Gives the lock up, if it is still there. What may still be under way is fenced first; if no monitor
    /// does that soon, the lock stays, and who wants it next fences.</summary>
    public async ValueTask EndAsync()
    {
        if (!HasStrays || await TryFenceAsync())
        {
            await ReleaseAsync();
        }
    }

    private async ValueTask ReleaseAsync()
    {
        try
        {
            await _steps.Unfenced.TryReplaceAsync(_record, null, default);
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound)
        {
            // The volume was removed, and its lock with it.
        }
    }

    private async ValueTask<bool> TryFenceAsync()
    {
        using var patience = new CancellationTokenSource(s_fencing, _time);
        try
        {
            await _steps.FenceAsync(_authority, _record, patience.Token);
            return true;
        }
#pragma warning disable CA1031 // what made the command fail is the error to report; the lock stays
        catch (Exception)
        {
            return false;
        }
#pragma warning restore CA1031
    }
}
