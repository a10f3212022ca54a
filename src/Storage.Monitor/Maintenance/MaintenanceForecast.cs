using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Maintenance;

/// <summary>Finds out what clients would notice if a host were stopped, and whether it is back afterwards. Hosts that
/// are in maintenance already count as stopped, since they may be switched off at any moment.</summary>
internal sealed class MaintenanceForecast
{
    private readonly ClusterMap _map;
    private readonly PgView[] _views;
    private readonly QuorumView _quorum;
    private readonly string _host;
    private readonly HostDaemons _own;
    private readonly string[] _others;
    private readonly HostDaemons[] _stopped;
    private readonly HashSet<OsdId> _stoppedOsds;

    public MaintenanceForecast(ClusterMap map, PgView[] views, QuorumView quorum, string host)
    {
        (_map, _views, _quorum, _host, _own) = (map, views, quorum, host, HostDaemons.Of(map, host));
        _others = [.. HostMaintenance.HostsOf(map).Select(other => other.Host).Except([host])];
        _stopped = [_own, .. _others.Select(other => HostDaemons.Of(map, other))];
        _stoppedOsds = [.. _stopped.SelectMany(daemons => daemons.Osds).Select(osd => osd.Id)];
    }

    /// <summary>The erasure-coded pools whose writes would wait with their present <c>min_size</c>.</summary>
    public PoolInfo[] Lowerable =>
        [.. FindWaiting(_map).Pools.Where(pool => pool.Layout is not null && pool.MinSize > pool.MinSizeToRead)];

    /// <summary>Says who would have to wait; null if nobody would.</summary>
    /// <param name="lowered">Pools that are taken to need no spare shard.</param>
    public string? FindHarm(PoolInfo[] lowered)
    {
        var lowering = new ClusterMapIncrement { Epoch = _map.Epoch.Next };
        lowering.Pools.AddRange(lowered.Select(pool => pool with { MinSize = pool.MinSizeToRead }));
        (PoolInfo[] pools, string? reason) = FindWaiting(lowered.Length > 0 ? _map.Apply(lowering) : _map);
        string?[] harms =
        [
            reason is null ? null : $"clients of {NamesOf(pools)} would wait ({reason})",
            FindLostQuorum(),
            FindLostS3(),
        ];
        return harms.Any(harm => harm is not null) ? string.Join("; ", harms.OfType<string>()) : null;
    }

    /// <summary>A refusal that names the harm, and the choices that the operator has.</summary>
    public string Explain(string harm, MapDraft draft, Principal? asker)
    {
        OsdId[] osds = [.. _own.Osds.Where(osd => osd.IsIn).Select(osd => osd.Id)];
        string numbers = string.Join(' ', osds.Select(osd => osd.Value));
        bool isOnlyData = FindLostQuorum() is null && FindLostS3() is null;
        bool canMove =
            isOnlyData
            && osds.Length > 0
            && PlacementRoom.Judge(draft, draft.Crush, osd => _stoppedOsds.Contains(osd.Id) ? 0 : osd.Weight) is null;

        // A node without a monitor may change no pool.
        bool mayLower = asker?.RightsIn(_map)?.Cluster is null or Access.All;
        string lower = mayLower ? "Add --lower-min-size" : "On a node that has a monitor, add --lower-min-size";
        string?[] choices =
        [
            _others.Length > 0 ? $"End the maintenance of {CauseText.Join(_others)} first." : null,
            _views.Any(view => !view.Is("clean")) ? "Wait until all PGs are clean; see 'storage health'." : null,
            FindHarm(Lowerable) is null
                ? $"{lower}: writes go on without a spare shard, so one more failure can lose them."
                : null,
            canMove
                ? $"Move its data away first: run 'storage osd out {numbers}', wait until all PGs are clean, and run "
                    + $"'storage osd in {numbers}' after the work."
                : null,
            $"Add --let-clients-wait: they wait until {_host} is back.",
        ];
        return $"without {_host}, {harm}. Nothing was changed. The choices are:"
            + string.Concat(choices.OfType<string>().Select(choice => "\n  " + choice));
    }

    /// <summary>Says what the host still lacks to take its share again; null if it lacks nothing.</summary>
    public string? FindUnready()
    {
        string[] absent =
        [
            .. _own.Monitors.Select(one => one.Name).Except(_quorum.InQuorum).Select(name => "mon." + name),
            .. _own.Osds.Where(osd => osd is { IsUp: false, IsIn: true }).Select(osd => osd.Id.ToString()),
            .. _own.Gateways.Where(gateway => gateway.State != GatewayState.Up).Select(gateway => gateway.Name),
        ];
        if (absent.Length > 0)
        {
            return $"{_host} is not back: it lacks {CauseText.Join(absent)}. Boot it, or run 'storage node start' "
                + "there";
        }

        HashSet<OsdId> own = [.. _own.Osds.Select(osd => osd.Id)];
        Epoch returned = _own.Osds.Select(osd => osd.UpFrom).DefaultIfEmpty().Max();
        int behind = _views.Count(view =>
            view.Mapping.Up.Any(own.Contains)
            && (
                view is not { Report: { } report }
                || view.ReportEpoch < returned
                || !view.Is("active")
                || view.Mapping.Up.Intersect(own).Except(report.Acting).Any()
                || report.MissingCopies > (_map.FindPool(view.Group.Pool)!.Size - report.Acting.Count) * report.Objects
            )
        );
        return behind > 0 ? $"{_host} still lacks what was written to {HealthReport.Plural(behind, "pg")}" : null;
    }

    /// <summary>Pools as operators call them, as in <c>pools a and b</c>.</summary>
    public string NamesOf(PoolInfo[] pools) =>
        $"{(pools.Length == 1 ? "pool" : "pools")} "
        + CauseText.Join(pools.Select(pool => Tiers.TierNames.LabelOf(_map, pool)));

    // A PG that has no member on this host loses nothing by its stop. But if it lacks one already, the maintenance
    // would keep it from being healed.
    private (PoolInfo[] Pools, string? Reason) FindWaiting(ClusterMap map)
    {
        HashSet<OsdId> own = [.. _own.Osds.Select(osd => osd.Id)];
        (PoolInfo Pool, string Reason)[] harms =
        [
            .. from view in _views
            where view.Mapping.Acting.Any(own.Contains)
            group view by view.Group.Pool into views
            let verdict = OsdSafety.JudgeStop(map, views, _stoppedOsds)
            where !verdict.Safe
            select (map.FindPool(views.Key)!, verdict.Reasons[0]),
            .. from view in _views
            let pool = map.FindPool(view.Group.Pool)!
            where view.Mapping.Acting.Length < pool.MinSize && _map.AssignedTo(view.Group).Any(own.Contains)
            select (
                pool,
                $"pg {view.Group} has only {view.Mapping.Acting.Length} of the {pool.MinSize} {pool.PartsName} that "
                    + "writes need"
            ),
        ];
        return ([.. harms.Select(harm => harm.Pool).DistinctBy(pool => pool.Id)], harms.FirstOrDefault().Reason);
    }

    private string? FindLostQuorum()
    {
        int left = _quorum
            .InQuorum.Except(_stopped.SelectMany(daemons => daemons.Monitors).Select(monitor => monitor.Name))
            .Count();
        return _own.Monitors.Count > 0 && 2 * left <= _map.Monitors.Count
            ? $"only {left} of {_map.Monitors.Count} monitors would be left, which is no quorum"
            : null;
    }

    private string? FindLostS3()
    {
        return
            _own.Gateways.Any(Serves)
            && !GatewayRecord
                .AllOf(_map)
                .Where(Serves)
                .ExceptBy(_stopped.SelectMany(daemons => daemons.Names), gateway => gateway.Name)
                .Any()
            ? "no S3 gateway would be left"
            : null;

        static bool Serves(GatewayRecord gateway) => gateway is { Kind: "s3", State: GatewayState.Up };
    }
}
