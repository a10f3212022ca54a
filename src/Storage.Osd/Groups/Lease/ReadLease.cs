using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Read leases. Members promise, for a while from the moment they receive the request, to help no other primary; the
/// primary counts from the moment it sent it, and less, because clocks do not run alike
/// (<see cref="OsdOptions.LargestClockDrift"/>).
/// </summary>
/// <param name="host">For time and messages.</param>
/// <param name="monitors">Knows which primaries are dead.</param>
/// <param name="state">The group's.</param>
/// <param name="renewed">Called when the primary holds the lease again: operations may wait for it.</param>
/// <param name="committed">Says up to which write all members have them.</param>
internal sealed class ReadLease(
    IGroupMessages host,
    IMonitorRequests monitors,
    GroupState state,
    Action renewed,
    Func<PgVersion> committed
)
{
    private TimeSpan _sentAt = GroupState.Never;

    // The map that the last shares name. Members refuse the reads of clients that have a newer one.
    private Epoch _sharedBy;

    /// <summary>Until when members may read by the shares that this OSD has given them, in this life or the one
    /// before.</summary>
    public TimeSpan SharedUntil { get; set; } = host.StartedAt + host.Options.LeaseLength;

    /// <summary>Until when the members' consent to serve lasts, by this OSD's clock.</summary>
    public TimeSpan Until { get; private set; } = GroupState.Never;

    /// <summary>The latest time until which this OSD promised some primary not to help another one. What an earlier run
    /// of this process promised is not remembered, but it cannot last longer than the first value.</summary>
    public TimeSpan PromisedUntil { get; private set; } = host.StartedAt + host.Options.LeaseLength;

    /// <summary>Whether this primary may answer clients now.</summary>
    public bool IsHeld => state.Acting.Length == 1 || host.Now < Until;

    // Whether all members have answered the latest request.
    private bool HaveAllAgreed => Until >= _sentAt + SafeLength(host.Options);

    /// <summary>When the last lease may end that an older primary still holds: no primary serves before.</summary>
    public TimeSpan EndOfOlderLeases()
    {
        bool needed = state.History.HasGap,
            dead = false; // an interval that nobody knows of had a primary too
        foreach (PastInterval interval in state.Map.Stretch is null ? state.History.Past : SinceLastStart())
        {
            // One who is up has answered us in this interval, and stopped serving in his.
            bool mayServe = interval.Primary != state.Self && !state.Map.IsUp(interval.Primary);
            bool isDead = mayServe && monitors.IsKnownDead(interval.Primary, interval.PrimaryUpFrom);
            needed |= mayServe && !isDead;
            dead |= isDead;
        }

        if (dead && !needed)
        {
            host.Reached(RarePath.LeaseWaitSkipped);
        }

        PastInterval[] shared = FindSharedLeases();
        if (!needed && Array.TrueForAll(shared, interval => interval.Primary == state.Self))
        {
            return shared.Length > 0 ? SharedUntil : TimeSpan.Zero;
        }

        TimeSpan until = PromisedUntil;
        foreach (PeerState peer in state.Peers.Values)
        {
            until = peer.HasInfo && peer.PromisedUntil > until ? peer.PromisedUntil : until;
        }

        return until;
    }

    /// <summary>The members have started the interval.</summary>
    /// <param name="sentAt">When they were asked to.</param>
    public void Begin(TimeSpan sentAt)
    {
        _sentAt = sentAt;
        Update();
    }

    private void Update()
    {
        TimeSpan agreed = TimeSpan.MaxValue;
        foreach (OsdId osd in state.Acting)
        {
            if (osd != state.Self)
            {
                TimeSpan at = state.Peers[osd].LeaseAgreedAt;
                agreed = agreed == TimeSpan.MaxValue || at < agreed ? at : agreed;
            }
        }

        Until = agreed == TimeSpan.MaxValue ? agreed : agreed + SafeLength(host.Options);
    }

    public void Tick()
    {
        // An interval's first share takes two rounds, and until then every small read of a code costs a detour.
        bool hurries = state.Layout is not null && state.CanServe && _sharedBy < state.Interval && HaveAllAgreed;
        if (state.Phase == GroupPhase.Active && (hurries || host.Now - _sentAt >= host.Options.LeaseLength / 3))
        {
            Renew();
        }
        else if (_sharedBy < state.Map.Epoch && (state.Layout is not null || _sharedBy >= state.Interval))
        {
            Share();
        }
    }

    /// <summary>Asks the members again.</summary>
    public void Renew()
    {
        // Those that wait must not make a request each.
        if (state.Acting.Length == 1 || host.Now - _sentAt < TimeSpan.FromMilliseconds(50))
        {
            return;
        }

        _sentAt = host.Now;
        foreach (OsdId osd in state.Acting)
        {
            if (osd != state.Self)
            {
                state.Peers[osd].Clock.BeforeRenewal = state.Peers[osd].Clock.Last;
                WireWriter body = state.Begin();
                body.WriteInt64(_sentAt.Ticks);
                host.Send(osd, OsdMessageType.Lease, body);
            }
        }
    }

    /// <summary>Asks at once, however short ago that was done last: a member may have missed it.</summary>
    public void RenewNow()
    {
        _sentAt = GroupState.Never;
        Renew();
    }

    /// <summary>Promises the present primary to help no other one for the length of a lease.</summary>
    public void Promise() => Keep(host.Now + host.Options.LeaseLength);

    /// <summary>A promise counts here that this OSD need not have given itself.</summary>
    public void Keep(TimeSpan promisedUntil) =>
        PromisedUntil = promisedUntil > PromisedUntil ? promisedUntil : PromisedUntil;

    public void HandleRequest(OsdId from, ref WireReader reader, bool wantsShare)
    {
        long sent = reader.ReadInt64();
        if (from == state.Primary && state.IsReplicaActive)
        {
            Promise();
            WireWriter body = state.Begin();
            body.WriteInt64(sent);
            if (wantsShare)
            {
                body.WriteInt64(host.Now.Ticks);
            }

            host.Answer(from, OsdMessageType.LeaseReply, body);
        }
    }

    public void HandleReply(OsdId from, ref WireReader reader)
    {
        var sent = new TimeSpan(reader.ReadInt64());
        if (
            state.Phase == GroupPhase.Active
            && state.Peers.TryGetValue(from, out PeerState? peer)
            && sent > peer.LeaseAgreedAt
            && sent <= host.Now
        )
        {
            peer.Clock.Last = reader.Remaining > 0 ? reader.ReadInt64() : null;
            peer.LeaseAgreedAt = sent;
            Update();
            Share();
            if (IsHeld)
            {
                renewed();
            }
        }
    }

    /// <summary>For how long a promise can be relied on: the holder's clock may be slow, and the giver's
    /// fast.</summary>
    public static TimeSpan SafeLength(OsdOptions options) =>
        options.LeaseLength * ((1 - OsdOptions.LargestClockDrift) / (1 + OsdOptions.LargestClockDrift));

    // An interval that started has waited for the leases before it.
    private List<PastInterval> SinceLastStart() =>
        state.History.Past.FindAll(interval => interval.Last >= state.History.LastEpochStarted);

    // Intervals in which a member that we cannot ask may still read.
    private PastInterval[] FindSharedLeases() =>
        state.Map.Level < FormatLevel.LocalReads && !state.Map.Configuration.ContainsKey(Stretch.StateKey)
            ? []
            :
            [
                .. SinceLastStart()
                    .Where(interval =>
                        interval.Acting.Any(osd =>
                            !state.Map.IsUp(osd)
                            && !(state.Map.FindOsd(osd) is { } record && monitors.IsKnownDead(osd, record.UpFrom))
                        )
                    ),
            ];

    // All members have promised after we had a member's time, so it may read for a lease's length from that time on.
    private void Share()
    {
        if (!state.CanServe || !HaveAllAgreed)
        {
            return;
        }

        if (state.Layout is null && state.Map.Stretch is { } stretch)
        {
            ShareWith(stretch.FirstAt(stretch.OtherThan(stretch.SiteOf(state.Self) ?? ""), state.Acting));
            return;
        }

        foreach (OsdId osd in state.Acting.AsSpan(1))
        {
            if (state.Layout is not { } layout || state.Peers[osd].Info.Shard < layout.DataShards)
            {
                ShareWith(osd);
            }
        }
    }

    private void ShareWith(OsdId member)
    {
        if (member.IsSome && state.Peers[member].Clock.BeforeRenewal is { } since)
        {
            Keep(SharedUntil = _sentAt + host.Options.LeaseLength); // the member's time is from before the request
            _sharedBy = state.Map.Epoch;
            WireWriter body = state.Begin();
            body.WriteInt64(since);
            body.WriteUInt32(state.Map.Epoch.Value);
            body.WriteVersion(state.Info.LastUpdate);
            body.WriteVersion(committed());
            host.Send(member, OsdMessageType.LeaseShare, body);
        }
    }
}
