using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Messaging.Links;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Client;

/// <summary>Tells the monitors once a second that a gateway lives, and at the end that it stops on purpose. It runs on
/// the loop of the gateway's client, so a loop that hangs counts as a dead gateway.</summary>
/// <param name="client">The gateway's client, whose connection to a monitor carries the reports.</param>
/// <param name="self">What the gateway says of itself.</param>
[Experimental(NoPromise.Id)]
public sealed class GatewayBeacon(ObjectClient client, GatewayReport self)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_retry = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_amongOlderMonitors = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_stopPoll = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_stopPatience = TimeSpan.FromSeconds(3);

    private readonly WireWriter _body = new(256);
    private readonly LinkWatch _links = new(client.Loop, client.Transport);
    private readonly ulong _placeInRing = Coding.Crc32C.Compute(System.Text.Encoding.UTF8.GetBytes(self.Name));
    private readonly OsdReach _reach = new();
    private GatewayReport _report = self;
    private bool _wasUp;
    private ILoopTimer? _timer;

    /// <summary>Is asked for <see cref="GatewayReport.DroppedClients"/> before each report.</summary>
    public Func<string> DroppedClients { get; set; } = static () => "";

    /// <summary>Is asked for <see cref="GatewayReport.FullShares"/> before each report.</summary>
    public Func<IReadOnlyList<string>> FullShares { get; set; } = static () => [];

    /// <summary>Is asked for <see cref="GatewayReport.FailingChores"/> before each report.</summary>
    public Func<IEnumerable<string>> FailingChores { get; set; } = static () => [];

    /// <summary>Is asked for <see cref="GatewayReport.UnfinishedVolumes"/> before each report.</summary>
    public Func<IReadOnlyList<string>> UnfinishedVolumes { get; set; } = static () => [];

    /// <summary>Is asked for <see cref="GatewayReport.SharedAddresses"/> and <see cref="GatewayReport.HeldAddresses"/>
    /// before each report.</summary>
    public Func<(string Shared, string Held)> SharedAddresses { get; set; } = static () => ("", "");

    /// <summary>Why clients are better off at another gateway; null if nothing is known to be wrong.</summary>
    public string? WhyUnfit =>
        _report.IsStopping ? "it stops"
        : client.IsFenced ? "the cluster has fenced it"
        : !_wasUp ? "the monitors do not know it yet"
        : _reach.Problem;

    private bool IsExpected =>
        client.Map is { } map && GatewayRecord.Find(map, _report.Name) is { State: not GatewayState.Stopped };

    /// <summary>Begins to report; called when the gateway serves clients.</summary>
    public void Start() => Report();

    /// <summary>Reports other portals, or none, from now on, and at once if the beacon has been started.</summary>
    public void Announce(GatewayPortals? portals)
    {
        _report = _report with { Portals = portals };
        if (_timer is not null && !_report.IsStopping)
        {
            _timer.Cancel();
            Report();
        }
    }

    /// <summary>Announces that the gateway stops, and waits up to 3 s until the map says so.</summary>
    /// <returns>False if the monitors have not confirmed it: they may report the gateway as down.</returns>
    public async Task<bool> StopAsync()
    {
        _timer?.Cancel();
        _links.Close();
        _report = _report with { IsStopping = true };
        Report();
        TimeSpan limit = client.Loop.Now + s_stopPatience;
        while (IsExpected && client.Loop.Now < limit)
        {
            await Task.Delay(s_stopPoll, client.Loop.TimeProvider);
        }

        _timer?.Cancel();
        return !IsExpected;
    }

    private void Report() =>
        _timer = client.Loop.Schedule(TrySend(), static beacon => ((GatewayBeacon)beacon!).Report(), this);

    // Returns the time until the next report.
    private TimeSpan TrySend()
    {
        MonitorLink link = client.MonitorLink;
        bool hasBadLinks =
            _report.Level >= FormatLevel.SickDisks && _links.Tick(client.Map, EntityKind.Client, _placeInRing);
        if (client.Map is { } map)
        {
            _wasUp = _wasUp || GatewayRecord.Find(map, _report.Name) is { State: GatewayState.Up };
            _reach.Update(client.Loop.Now, _links.Useless.Where(link => map.IsUp(link.Osd)));
        }

        // A fenced gateway can serve nobody, so the monitors shall count it as down.
        if (link.Level is not { } level || (client.IsFenced && !_report.IsStopping))
        {
            return s_retry;
        }

        if (level < FormatLevel.Gateways)
        {
            // An older monitor would close the connection. The leader may be a new one that waits for reports, so the
            // gateway tries the other monitors, and quickly if the map says that it is being watched.
            link.Rotate();
            return IsExpected ? s_retry : s_amongOlderMonitors;
        }

        _body.Clear();
        string chores = string.Join("; ", FailingChores());
        (string shared, string held) = SharedAddresses();
        GatewayReport report = _report with
        {
            SharedAddresses = shared,
            HeldAddresses = held,
            DroppedClients = DroppedClients(),
            FailingChores = chores,
            FullShares = GatewayReport.Summarize(FullShares()),
            UnfinishedVolumes = GatewayReport.Summarize(UnfinishedVolumes()),
        };
        report.Encode(_body);
        link.SendAsPing(MessageType.GatewayReport, _body.WrittenSpan);
        if (hasBadLinks && level >= FormatLevel.SickDisks)
        {
            link.SendAsPing(MessageType.LinkReport, new LinkReport(_report.Name, _links.Bad).Encode());
        }

        return _report.IsStopping ? s_retry : s_interval;
    }
}
