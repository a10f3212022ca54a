using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Monitor.Quorum;

/// <summary>
/// Exchanges <see cref="MonitorBulletin"/>s, and with them protects Raft from disks that forget. A monitor cannot tell
/// by itself that its folder is an older copy, or that the end of its log has rotted and was not torn. So it hears the
/// others before its first vote, and votes for no log that lacks what one of them has applied. Monitors that have
/// applied different entries all the same take no Raft messages from each other.
/// </summary>
internal sealed class BulletinExchange(
    MonitorContext context,
    MonitorRoster roster,
    PeerTable peers,
    RaftDriver driver,
    MonitorDisk disk
)
{
    private static readonly TimeSpan s_longestAbstention = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(10);

    private readonly WireWriter _writer = new();
    private readonly SortedDictionary<ulong, Sender> _senders = [];
    private TimeSpan _startedAt;
    private bool _hasToldOfWait;

    /// <summary>What this monitor tells the others of its health.</summary>
    public MonitorAilments Ailments { get; set; }

    /// <summary>What this monitor tells the others of the checks of its files.</summary>
    public MonitorScrubState Scrubs { get; set; } = new(0, 0, "");

    /// <summary>Returns this monitor's bulletin, or another one's if it is recent.</summary>
    public MonitorBulletin? Of(ulong monitor) =>
        monitor == context.Id ? Own(seesFork: false) : Within(s_fresh, monitor);

    /// <summary>Returns another monitor's last bulletin; null if none has arrived within this time.</summary>
    public MonitorBulletin? Within(TimeSpan age, ulong monitor) =>
        _senders.TryGetValue(monitor, out Sender? sender) && context.Loop.Now - sender.HeardAt < age
            ? sender.Last
            : null;

    /// <summary>Returns whether another monitor's history differs from this one's.</summary>
    public bool IsForked(ulong monitor) => _senders.GetValueOrDefault(monitor) is { IsForked: true };

    /// <summary>Keeps Raft out of elections until the other monitors are heard.</summary>
    public void Start()
    {
        _startedAt = context.Loop.Now;
        context.Raft.Abstains = context.Options.Level >= FormatLevel.SickDisks;
        EndAbstentionIfDue();
    }

    /// <summary>Lets Raft vote once each other monitor was heard, cannot be heard, or has had its time.</summary>
    public void EndAbstentionIfDue() =>
        context.Raft.Abstains =
            context.Raft.Abstains && context.Loop.Now - _startedAt < s_longestAbstention && peers.All.Any(IsAwaited);

    /// <summary>Sends a bulletin to every monitor.</summary>
    public void Tick()
    {
        foreach (MonitorPeer peer in peers.All)
        {
            SendTo(peer);
        }

        foreach (ulong gone in _senders.Keys.Where(roster.IsGone).ToArray())
        {
            _senders.Remove(gone);
        }

        bool waits =
            context.Raft is { IsBehind: true, Leader.IsNone: true }
            && context.Loop.Now - driver.LeaderlessSince > s_fresh;
        if (waits && !_hasToldOfWait)
        {
            context.Log.LogWarning(
                "mon.{Name} cannot lead: its log ends at entry {Last}, and another monitor has applied entry "
                    + "{Applied}. Start that monitor. If it is lost, see 'storage mon rebuild'",
                context.Name,
                context.Raft.LastIndex,
                context.Raft.CommittedElsewhere.Index
            );
        }

        _hasToldOfWait = waits;
    }

    /// <summary>Sends a bulletin, if both builds know them.</summary>
    public void SendTo(MonitorPeer peer)
    {
        if (Math.Min(peer.Level, context.Options.Level) >= FormatLevel.SickDisks)
        {
            _writer.Clear();
            Own(_senders.GetValueOrDefault(peer.Info.Id) is { WasContradicted: true }).Encode(_writer);
            peer.TrySend(MessageType.MonitorBulletin, _writer.WrittenSpan);
        }
    }

    /// <summary>Takes another monitor's bulletin.</summary>
    public void OnBulletin(PeerIdentity from, MonitorBulletin bulletin)
    {
        if (roster.IsGone(from.Id))
        {
            return;
        }

        if (!_senders.TryGetValue(from.Id, out Sender? sender) || sender.Instance != from.Instance)
        {
            _senders[from.Id] = sender = new Sender(from.Instance, bulletin.Applied);
        }

        bool wasForked = sender.IsForked;
        (sender.Last, sender.HeardAt) = (bulletin, context.Loop.Now);
        sender.WasContradicted |= Contradicts(bulletin);
        if (sender.IsForked && !wasForked)
        {
            LogFork(from.Id);
            Tick(); // only the monitor that is ahead can see it
        }
        else if (!sender.IsForked)
        {
            context.Raft.ForfeitVote(bulletin.Term);
        }

        context.Raft.CommittedElsewhere = _senders
            .Values.Where(other => !other.IsForked)
            .Select(other => other.FirstApplied)
            .DefaultIfEmpty()
            .MaxBy(position => position.Index);
        EndAbstentionIfDue();
        driver.SchedulePump();
    }

    // A monitor that is no member is heard too, because it may have been added after this one's folder was copied.
    // Health knows only the members, though.
    private void LogFork(ulong other)
    {
        if (roster.IsMember(other))
        {
            context.Log.LogError(
                "mon.{Name} and mon.{Other} have different histories, because monitors have run from older copies "
                    + "of their folders. 'storage health' says what to do",
                context.Name,
                roster.NameOf(other)
            );
        }
        else
        {
            context.Log.LogWarning(
                "mon.{Name} ignores a monitor with the id {Other}, which is no member and has a different history. "
                    + "Stop that monitor, unless 'storage health' says that these monitors' state is old",
                context.Name,
                other
            );
        }
    }

    private bool IsAwaited(MonitorPeer peer) =>
        !_senders.ContainsKey(peer.Info.Id) && !peer.IsRefused && !(peer.IsOpen && peer.Level < FormatLevel.SickDisks);

    // In one history, the same entries have the same terms, and more entries never give an older map.
    private bool Contradicts(MonitorBulletin other) =>
        context.State.Contradicts(other.Map)
        || (other.Applied.Index >= driver.AppliedIndex && other.Map.Epoch < context.State.Epoch)
        || (
            other.Applied.Index <= driver.AppliedIndex
            && (other.Map.Epoch > context.State.Epoch || HasOtherTerm(other.Applied))
        );

    private bool HasOtherTerm(LogPosition entry) =>
        entry.Term != 0 && context.Raft.TermAt(entry.Index) is { } term && term != entry.Term;

    private MonitorBulletin Own(bool seesFork) =>
        new(
            context.Raft.Term,
            new LogPosition(driver.AppliedIndex, context.Raft.TermAt(driver.AppliedIndex) ?? 0),
            context.Map?.Stamp ?? default,
            seesFork,
            Ailments,
            disk.SyncMilliseconds,
            Ailments == MonitorAilments.None && Scrubs.Damage.Length == 0 ? "" : context.Options.Place
        )
        {
            Scrubs = Scrubs,
        };

    // One process of another monitor. Only a start can make a monitor forget, so the first bulletin that a process
    // gets covers all that it may have forgotten.
    private sealed class Sender(ulong instance, LogPosition firstApplied)
    {
        public ulong Instance => instance;

        public LogPosition FirstApplied => firstApplied;

        public MonitorBulletin? Last { get; set; }

        public TimeSpan HeardAt { get; set; }

        public bool WasContradicted { get; set; }

        public bool IsForked => WasContradicted || Last is { SeesFork: true };
    }
}
