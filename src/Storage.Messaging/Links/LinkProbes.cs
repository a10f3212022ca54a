using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Messaging.Links;

/// <summary>Probes the links to a changing set of daemons of one kind.</summary>
/// <param name="loop">The prober's loop.</param>
/// <param name="transport">Its transport.</param>
/// <param name="kind">The kind of the daemons at the other ends.</param>
public sealed class LinkProbes(IEventLoop loop, ITransport transport, EntityKind kind)
{
    // A little below a second, so that a caller's tick of one second is never too early.
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(0.9);

    private readonly SortedDictionary<ulong, LinkProbe> _probes = [];
    private TimeSpan _nextAt;

    /// <summary>The links that were bad at the last tick, by the id of the other end.</summary>
    public IReadOnlyList<(ulong Peer, LinkCondition Condition)> Bad { get; private set; } = [];

    /// <summary>Whether most links are bad, which points to the prober's own host.</summary>
    public bool AreMostBad => Bad.Count > 1 && 2 * Bad.Count > _probes.Count;

    /// <summary>For how many ticks each link has carried no data. That is 0 or 1 for a sound one.</summary>
    public IEnumerable<(ulong Peer, int Seconds)> Useless => _probes.Select(one => (one.Key, one.Value.UselessSeconds));

    /// <summary>Whether it is time for <see cref="Tick"/>.</summary>
    public bool IsDue => loop.Now >= _nextAt;

    /// <summary>Probes these daemons, and no others any more.</summary>
    /// <param name="wanted">The daemons.</param>
    /// <param name="shouldAnswer">Whether the silence of a daemon counts as a bad link; null for never.</param>
    public void Tick((ulong Peer, NodeAddress Address)[] wanted, Func<ulong, bool>? shouldAnswer = null)
    {
        _nextAt = loop.Now + s_interval;
        foreach ((ulong peer, LinkProbe probe) in _probes.ToArray())
        {
            if (!wanted.Contains((peer, probe.Address)))
            {
                probe.Close();
                _probes.Remove(peer);
            }
        }

        foreach ((ulong peer, NodeAddress address) in wanted.Where(one => !_probes.ContainsKey(one.Peer)))
        {
            _probes.Add(peer, new LinkProbe(loop, transport, kind, peer, address));
        }

        List<(ulong, LinkCondition)>? bad = null;
        foreach ((ulong peer, LinkProbe probe) in _probes)
        {
            probe.Tick();
            if (
                probe.Condition == LinkCondition.Silent
                    ? shouldAnswer?.Invoke(peer) == true
                    : probe.Condition != LinkCondition.Sound
            )
            {
                (bad ??= []).Add((peer, probe.Condition));
            }
        }

        Bad = bad ?? [];
    }

    /// <summary>Ends all probes for good.</summary>
    public void Close()
    {
        Tick([]);
        _nextAt = TimeSpan.MaxValue;
    }
}
