using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;
using Storage.Monitor.Status;

namespace Storage.Monitor.Notifications;

/// <summary>Finds out who waits while there is no leader. Nobody marks a dead OSD down then, and its PGs neither write
/// nor renew their leases for reading. So this monitor dials every OSD that its map has as up.</summary>
internal sealed class OsdRollCall(
    MonitorContext context,
    MonitorRoster roster,
    PeerTable peers,
    RaftDriver driver,
    QuorumStatus status
)
{
    // Most elections are over by then.
    private static readonly TimeSpan s_delay = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(3);

    private Round? _round;
    private TimeSpan _due;

    /// <summary>The result of the last round; <see cref="ClientOutlook.Unknown"/> while there is a leader.</summary>
    public ClientOutlook Outlook { get; private set; } = ClientOutlook.Unknown;

    public void Tick()
    {
        if (!context.Raft.Leader.IsNone || context.Loop.Now - driver.LeaderlessSince < s_delay)
        {
            (_round, _due, Outlook) = (null, default, ClientOutlook.Unknown);
        }
        else if (_round is null && context.Loop.Now >= _due && context.Map is { } map)
        {
            Begin(map.WithoutTrash);
        }
    }

    /// <summary>The pools that suffer while some OSDs are silent, by their ids; one may stand more than once.</summary>
    public static KeyValuePair<long, DataState>[] FindHarms(ClusterMap map, ISet<OsdId> silent) =>
        [
            .. from pool in map.Pools
            where pool.PgCount > 0 // a pool whose first tier was drained has none of its own
            let worst = Enumerable
                .Range(0, pool.PgCount)
                .Max(seed => Judge(map, pool, map.Locate(new PgId(pool.Id, (uint)seed)).Acting, silent))
            where worst != DataState.Healthy
            select KeyValuePair.Create(pool.OwnerId, worst),
        ];

    private static DataState Judge(ClusterMap map, PoolInfo pool, OsdId[] acting, ISet<OsdId> silent) =>
        map.Flags.HasFlag(ClusterFlags.Pause) || acting.Any(silent.Contains) || !map.AreEnough(pool, acting)
            ? DataState.Unavailable
        : acting.Length < pool.MinSize ? DataState.ReadOnly
        : DataState.Healthy;

    private void Begin(ClusterMap map)
    {
        OsdInfo[] up = [.. map.Osds.Where(osd => osd.IsUp)];
        Round round = _round = new Round(map) { Open = up.Length };
        foreach (OsdInfo osd in up)
        {
            LifeProbe.Start(context, osd.Address, answer =>
            {
                // A process that has started since cannot join its PGs without a new map.
                if (answer?.Peer is not { Kind: EntityKind.Osd } peer || peer.Instance != osd.Instance)
                {
                    round.Silent.Add(osd.Id);
                }

                round.Open--;
                EndIfComplete(round);
            });
        }

        EndIfComplete(round);
    }

    private void EndIfComplete(Round round)
    {
        if (round != _round || round.Open > 0)
        {
            return;
        }

        // All PGs are located, so a large cluster is judged less often.
        long groups = round.Map.Pools.Sum(pool => (long)pool.PgCount);
        (_round, _due) = (null, context.Loop.Now + s_interval + TimeSpan.FromMilliseconds(groups / 10.0));
        Outlook = Describe(round.Map, round.Silent);
    }

    private ClientOutlook Describe(ClusterMap map, HashSet<OsdId> silent)
    {
        // Only a refused connection proves a monitor dead. The others may be behind a cut link, and have a quorum.
        int unheard = peers.All.Count(peer => peer is { IsOpen: false, IsRefused: false });
        bool mayBeCutOff = 2 * unheard > roster.Monitors.Count;
        KeyValuePair<long, DataState>[] harms = FindHarms(map, silent);
        if (harms.Length == 0)
        {
            return new ClientOutlook(
                DataState.Healthy,
                "connected clients go on reading and writing until an OSD fails"
            )
            {
                MayBeCutOff = mayBeCutOff,
            };
        }

        bool isAlone = mayBeCutOff && unheard == peers.All.Count() && AnswersOnlyOwnHost(map, silent);
        var text = new CauseText(map, status.View(), new PoolStates(map, context.Leader.Statistics, [], 1));
        string[] names = [.. silent.OrderBy(osd => osd.Value).Select(osd => osd.ToString())];
        string why =
            isAlone || names.Length == 0
                ? ""
                : $"{CauseText.Join(names)} {(names.Length == 1 ? "does" : "do")} not answer, so ";
        string doubt = mayBeCutOff ? $"if only mon.{context.Name} is cut off, the others go on; otherwise " : "";
        return new ClientOutlook(harms.Max(harm => harm.Value), doubt + why + text.Effect(harms))
        {
            MayBeCutOff = mayBeCutOff,
            IsAlone = isAlone,
        };
    }

    // In a cluster on one machine all hosts have one address.
    private bool AnswersOnlyOwnHost(ClusterMap map, HashSet<OsdId> silent)
    {
        string? own = roster.Monitors.FirstOrDefault(monitor => monitor.Id == context.Id)?.Address.Host;
        OsdInfo[] heard = [.. map.Osds.Where(osd => osd.IsUp && !silent.Contains(osd.Id))];
        var domains = new Core.FailureDomains(map.Crush);
        return heard.All(osd => osd.Address.Host == own) && heard.CountBy(osd => domains.DomainOf(osd.Id)).Count() < 2;
    }

    private sealed class Round(ClusterMap map)
    {
        public ClusterMap Map => map;

        public HashSet<OsdId> Silent { get; } = [];

        public int Open { get; set; }
    }
}
