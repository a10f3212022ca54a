using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Monitor.Clocks;

/// <summary>The clocks of daemons and commands, as the monitors report them to the leader: those that are far off, and
/// all during a leap.</summary>
internal sealed class ReportedClocks
{
    private const int MostClocks = 5000;
    private static readonly TimeSpan s_remembered = TimeSpan.FromSeconds(30);

    // Two gateways on one host have the same name.
    private readonly Dictionary<(PeerIdentity Origin, string Name), Report> _heard = [];

    /// <summary>Takes a <see cref="MessageType.WrongClock"/>.</summary>
    public void Note(PeerIdentity origin, ReadOnlySpan<byte> body, TimeSpan now)
    {
        var reader = new WireReader(body);
        (string name, string host) = (reader.ReadString(), reader.ReadString());
        var report = new Report(host, TimeReading.ReadSpan(ref reader), TimeReading.ReadSpan(ref reader), now);
        if (_heard.Count >= MostClocks)
        {
            Forget(now);
        }

        if (_heard.Count < MostClocks || _heard.ContainsKey((origin, name)))
        {
            _heard[(origin, name)] = report;
        }
    }

    /// <summary>Returns the wrong clocks that were reported lately, and how far they are ahead.</summary>
    public (string Name, TimeSpan Error)[] FindWrong(TimeSpan now)
    {
        Forget(now);
        return
        [
            .. _heard
                .Select(entry => (entry.Key.Name, entry.Value.Error))
                .Where(clock => clock.Error.Duration() > ClusterClock.Tolerance)
                .OrderBy(clock => clock.Name, StringComparer.Ordinal)
                .ThenBy(clock => clock.Error),
        ];
    }

    /// <summary>Whether some clocks have not made the monitors' leap, and no more have made it. Hosts are counted,
    /// because all daemons of a host read one clock.</summary>
    public bool Contradict(TimeSpan leap, TimeSpan now)
    {
        Forget(now);
        int against = CountHosts(haveLeapt: false);
        return against > 0 && against >= CountHosts(haveLeapt: true);

        int CountHosts(bool haveLeapt) =>
            _heard.Values.Where(clock => HasLeapt(clock) == haveLeapt).DistinctBy(clock => clock.Host).Count();

        bool HasLeapt(Report clock) =>
            (clock.Lead - leap).Duration() is var miss
            && miss <= ClusterClock.Tolerance
            && miss < clock.Lead.Duration();
    }

    private void Forget(TimeSpan now)
    {
        foreach (((PeerIdentity, string) key, Report report) in _heard)
        {
            if (now - report.At > s_remembered)
            {
                _heard.Remove(key);
            }
        }
    }

    // Lead is how far the clock is ahead of the kept time. Error is zero also if the clock has made the leap.
    private readonly record struct Report(string Host, TimeSpan Error, TimeSpan Lead, TimeSpan At);
}
