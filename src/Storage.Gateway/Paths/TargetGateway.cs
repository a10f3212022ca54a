using Storage.Block;
using Storage.Messaging;
using Storage.Reactor.Metrics;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Serves a <see cref="GatewayCore"/>'s volumes to iSCSI and NVMe hosts, as one of their several paths. One
/// instance serves both protocols. Used on the loop only.</summary>
public sealed class TargetGateway : ITargetProvider, IDisposable
{
    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(200);

    private readonly GatewayCore _core;
    private readonly List<ExportedVolume> _exports = [];
    private readonly PathCounters _counters = new();
    private readonly PerLoop<TargetGateway> _loops;
    private ITimer? _timer; // runs while a volume is exported
    private long _ticked;

    /// <summary>Creates it. It asks nothing of the cluster before a session is opened.</summary>
    /// <param name="core">The gateway's volumes. Its name is its portals' <see cref="TargetPortal.OpenerName"/>.
    /// </param>
    /// <param name="directory">The targets.</param>
    /// <param name="portals">The portals.</param>
    /// <param name="directoryOf">Makes the directory of a further loop, on which it is called. Null takes the targets
    /// that the cluster stores.</param>
    public TargetGateway(
        GatewayCore core,
        ITargetDirectory directory,
        IPortals portals,
        Func<GatewayCore, ITargetDirectory>? directoryOf = null
    )
    {
        (_core, Directory, Portals) = (core, directory, portals);
        directoryOf ??= static other => new StoredTargetDirectory(other.Store, other.Options.Warn);
        _loops = new(this, loop => new TargetGateway(loop.Core, directoryOf(loop.Core), this));
        portals.Changed += OnPortalsChanged;
    }

    private TargetGateway(GatewayCore core, ITargetDirectory directory, TargetGateway first) =>
        (_core, Directory, Portals, _loops, Contended) = (
            core,
            directory,
            first.Portals,
            first._loops,
            first.Contended
        );

    /// <inheritdoc/>
    public GatewayLoop? Loop => _core.Loop;

    /// <inheritdoc/>
    public RequestMemory Memory => _core.Memory;

    /// <inheritdoc/>
    public ITargetDirectory Directory { get; }

    /// <inheritdoc/>
    public IPortals Portals { get; }

    /// <summary>The volumes of all loops whose locks go round without end.</summary>
    public ContendedVolumes Contended { get; } = new();

    private TimeProvider Time => _core.Store.Time;

    private bool IsFirst => Loop is not { Number: > 0 };

    /// <inheritdoc/>
    public ITargetProvider On(GatewayLoop loop) => _loops.On(loop);

    /// <inheritdoc/>
    public async ValueTask<TargetSession> OpenAsync(
        Target target,
        TargetHost host,
        Nexus nexus,
        Initiator initiator,
        CancellationToken cancellation
    )
    {
        initiator = initiator with
        {
            Names = [.. initiator.Names.Prepend(host.Name).Distinct()],
            Kind = target.Protocol == TargetProtocol.Iscsi ? ClientKinds.Iscsi : ClientKinds.Nvme,
        };
        VolumeSession volume = await OpenVolumeAsync(target, initiator, cancellation);
        ExportedVolume export = volume.Open.Export ??= Export(volume.Open);
        var session = new TargetSession(export, volume, Directory, (target, host, nexus));
        if (!volume.Listing.IsCompleted)
        {
            session.IsUnlisted = true;
            export.Failures.Watch(FollowListingAsync(export, session, host));
        }

        try
        {
            bool isDurable = await export.JoinAsync(session) == ResultCode.Ok;

            // If the header lists the host by now, a removal waits for this session, or is seen here.
            session.OnTargetChanged(await Directory.FindAsync(target.Protocol, target.Name, cancellation));

            // A host that was removed and added again meanwhile has proved a secret that no longer counts.
            return isDurable && !session.HasEnded && session.Target.FindHost(host.Name) == host
                ? session
                : throw new VolumeException(
                    VolumeProblem.Conflict,
                    $"target {target.Name} or its volume has changed while {host.Name} logged in: log in again"
                );
        }
        catch
        {
            session.Dispose();
            throw;
        }
    }

    /// <inheritdoc/>
    public void ContainFailures(Action<string, Exception> report) => _core.ContainFailures(report);

    /// <summary>Adds the figures of sessions and paths to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        TargetProtocol[] open =
        [
            .. _exports.SelectMany(export => export.Sessions).Select(each => each.Target.Protocol),
        ];
        page.Gauge("storage_target_sessions", "iSCSI sessions and NVMe controllers that have a volume open")
            .Add(open.Count(protocol => protocol == TargetProtocol.Iscsi), ("protocol", "iscsi"))
            .Add(open.Count(protocol => protocol == TargetProtocol.Nvme), ("protocol", "nvme"));
        page.Gauge("storage_target_contended_volumes", "Volumes whose locks have gone round for half a minute")
            .Add(_exports.Count(export => export.IsContended));
        _counters.Write(page);
    }

    /// <summary>Adds the figures of all loops to a page of metrics, which is to be added up afterwards.</summary>
    public Task WriteMetricsAsync(MetricPage page)
    {
        WriteMetrics(page);
        return _loops.VisitOthersAsync(other => other.WriteMetrics(page));
    }

    /// <summary>Stops following the portals. The protocols end their sessions themselves.</summary>
    public void Dispose()
    {
        _timer?.Dispose();
        if (IsFirst)
        {
            Portals.Changed -= OnPortalsChanged;
            _loops.CloseOthers();
        }
    }

    // A removal of the host has not waited for a session that it could not see, so the login's check is repeated.
    private async Task FollowListingAsync(ExportedVolume export, TargetSession session, TargetHost host)
    {
        await session.Volume.Listing;
        try
        {
            session.OnTargetChanged(await Directory.FindAsync(session.Target.Protocol, session.Target.Name, default));
            if (!session.HasEnded && session.Target.FindHost(host.Name) == host)
            {
                export.Queue.OnListed(session);
                return;
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            _core.Options.Warn($"{host.Name} has to log in to target {session.Target.Name} again: {e.Message}");
        }

        session.EndPath();
    }

    private async ValueTask<VolumeSession> OpenVolumeAsync(
        Target target,
        Initiator initiator,
        CancellationToken cancellation
    )
    {
        VolumeSession volume = await OpenByNameAsync(target, initiator, cancellation);
        if (volume.EndIfFencedBefore())
        {
            volume = await OpenByNameAsync(target, initiator, cancellation);
        }

        if (volume.Info.Uuid != target.VolumeUuid)
        {
            volume.Dispose();
            throw HasOtherName(target);
        }

        return volume;
    }

    private async ValueTask<VolumeSession> OpenByNameAsync(
        Target target,
        Initiator initiator,
        CancellationToken cancellation
    )
    {
        try
        {
            return await _core.OpenAsync(target.Volume.ToString(), initiator, cancellation);
        }
        catch (OtherLoopException elsewhere)
        {
            // The caller keeps the target's volume on this loop, so the name has led to another volume.
            elsewhere.Home.Dispose();
            throw HasOtherName(target);
        }
    }

    private static VolumeException HasOtherName(Target target) =>
        new(
            VolumeProblem.NotFound,
            $"the volume of target {target.Name} is no longer called {target.Volume}: try again"
        );

    private ExportedVolume Export(OpenVolume open)
    {
        var export = new ExportedVolume(open, _core.Registry, Portals, _counters, Contended);
        export.Closed += () => _exports.Remove(export);
        _exports.Add(export);
        if (_timer is null)
        {
            _ticked = Time.GetTimestamp();
            _timer = Time.CreateTimer(_ => OnTick(), null, s_tick, s_tick);
        }

        return export;
    }

    private void OnPortalsChanged()
    {
        TellOfPaths();
        _loops.TellOthers(other => other.TellOfPaths());
    }

    private void TellOfPaths() => ForEachExport(export => export.TellOfPaths(havePortalsChanged: true));

    private void OnTick()
    {
        TimeSpan gap = Time.GetElapsedTime(_ticked);
        _ticked = Time.GetTimestamp();
        if (_exports.Count == 0)
        {
            _timer!.Dispose();
            _timer = null;
        }
        else if (gap < LockLease.TermOf(_core.Store.LockTimes))
        {
            ForEachExport(static export => export.OnTick());
        }
        else
        {
            // Hosts may have given this path up and repeated their writes on another. The first copies still lie in
            // the sockets here, and would overwrite newer data.
            _core.Options.Warn($"the gateway was frozen for {gap.TotalSeconds:0} s; its targets' hosts connect again");
            ForEachExport(static export => export.EndPaths());
        }
    }

    private void ForEachExport(Action<ExportedVolume> action)
    {
        foreach (ExportedVolume export in _exports.ToArray())
        {
            try
            {
                action(export);
            }
            catch (Exception failure) when (export.Failures.AreContained)
            {
                export.Failures.Report(failure);
            }
        }
    }
}
