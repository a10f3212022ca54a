using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Asks the monitors to mark this OSD up, when that makes sense.</summary>
internal sealed partial class BootRequests(
    OsdState state,
    Membership membership,
    MonitorLink monitor,
    PeerTable peers,
    DatabaseRoom database,
    DiskWatch disk
)
{
    private static readonly TimeSpan s_longestProof = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_settling = TimeSpan.FromSeconds(5);

    private TimeSpan _dueAt;
    private TimeSpan _delay;
    private TimeSpan _askedAt = TimeSpan.FromDays(-1);
    private TimeSpan? _provingSince;

    /// <summary>Whether this OSD was marked down while it runs and has to find out whether others hear it. Up again
    /// while they do not, it would be marked down again after another grace, during which its groups stand
    /// still.</summary>
    public bool IsProving => _provingSince is not null && !state.IsUp;

    /// <summary>Whether this OSD returns from a maintenance, and lets its first seconds pass before it asks. In them a
    /// process is busy with the rest of its start, and with a TLS handshake for each probe of its link. Once it is up,
    /// the clients of its PGs would wait for all that, and no PG is in a hurry to have it back.</summary>
    public bool IsSettling =>
        state.Now - state.StartedAt < s_settling && state.Map is { } map && HostMaintenance.Covers(map, state.Id);

    /// <summary>The newest map shows it down.</summary>
    /// <param name="wasUp">It was up in the map before. One who is marked down again and again waits longer each
    /// time.</param>
    public void OnDown(bool wasUp)
    {
        if (wasUp && !membership.MustLeave && !database.MayBeAside && !disk.MayBeAside)
        {
            state.RarePaths.Reached(RarePath.WronglyMarkedDown);
            Log.WronglyDown(state.Logger, state.Id, state.Epoch);
        }

        if (wasUp)
        {
            _delay =
                state.Now - _askedAt > OsdBoot.LongestDelay * 4
                    ? TimeSpan.Zero
                    : TimeSpan.FromSeconds(
                        Math.Min(OsdBoot.LongestDelay.TotalSeconds, (_delay.TotalSeconds * 2) + 0.5)
                    );
            _dueAt = state.Now + _delay;
            _provingSince = state.Now;
            peers.HeartbeatNow();
        }

        Try();
    }

    /// <summary>A peer has answered a ping.</summary>
    public void OnAnswer()
    {
        if (IsProving && _askedAt < _provingSince)
        {
            Try();
        }
    }

    public void Tick()
    {
        if (!state.IsUp && !state.IsStopping && state.Now - _askedAt >= TimeSpan.FromSeconds(1))
        {
            Try();
        }
    }

    /// <summary>Asks, unless it is too early.</summary>
    public void Try()
    {
        if (!monitor.IsOpen || state.IsUp || state.IsStopping || state.Map is null)
        {
            return;
        }

        if (membership.MustLeave)
        {
            _askedAt = state.Now;
            monitor.Ask(MessageType.OsdStopping, Goodbye());
            return;
        }

        if (state.Now < _dueAt || disk.IsStalled || IsSettling)
        {
            return;
        }

        // Peers that hang, and are up in the map all the same, must not keep this OSD down for good.
        if (_provingSince is { } since && state.Now - since < s_longestProof && !peers.Answer(since))
        {
            return;
        }

        _askedAt = state.Now;
        WireWriter body = state.Body();
        new OsdBoot(state.Id, state.Identity!.Uuid, state.Options.Instance, state.Address, state.Epoch).Encode(body);
        if (state.Map.IsSick(state.Id))
        {
            monitor.Send(MessageType.OsdBoot, body.WrittenSpan); // a monitor that gives no map is right, and is kept
        }
        else
        {
            monitor.Ask(MessageType.OsdBoot, body.WrittenSpan);
        }
    }

    /// <summary>Asks to be marked down at once.</summary>
    public void Leave() => monitor.Send(MessageType.OsdStopping, Goodbye());

    private ReadOnlySpan<byte> Goodbye()
    {
        WireWriter body = state.Body();
        body.WriteInt32(state.Id.Value);
        body.WriteUInt32(state.Epoch.Value);
        return body.WrittenSpan;
    }

    private static partial class Log
    {
        [LoggerMessage(3, LogLevel.Warning, "{Osd} was marked down in map {Epoch} while it runs; it boots again")]
        public static partial void WronglyDown(ILogger logger, OsdId osd, Epoch epoch);
    }
}
