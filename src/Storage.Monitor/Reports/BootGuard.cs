using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Monitor.Sessions;

namespace Storage.Monitor.Reports;

/// <summary>On the leader: keeps a copy of a running OSD's disk, as in a cloned machine, from taking that OSD's place.
/// Only a process that boots at another address while the map shows the OSD up waits for a probe.</summary>
internal sealed class BootGuard(MonitorContext context, RaftDriver driver, RefusedDaemons refused)
{
    private readonly HashSet<(OsdId Osd, ulong Instance)> _probing = [];

    /// <summary>Hands a boot to the map's leader, unless the OSD still answers where it was.</summary>
    public void OnBoot(OsdBoot boot)
    {
        if (
            context.Map?.FindOsd(boot.Osd) is not { IsUp: true } first
            || first.Instance == boot.Instance
            || first.Address == boot.Address
            || first.Uuid != boot.Uuid
            || boot.NewestMap < first.UpFrom // of a process that may be long dead; the leader ignores it
        )
        {
            context.Leader.HandleBoot(boot, context.Loop.Now);
        }
        else if (_probing.Add((boot.Osd, boot.Instance)))
        {
            LifeProbe.Start(context, first.Address, answer => OnProbed(boot, first, answer?.Peer));
        }
    }

    private void OnProbed(OsdBoot boot, OsdInfo first, PeerIdentity? answer)
    {
        _probing.Remove((boot.Osd, boot.Instance));
        if (answer is { Kind: EntityKind.Osd } alive && alive.Instance == first.Instance)
        {
            refused.Note(RefusedDaemon.OfClone($"{boot.Osd}", first.Address, boot.Address.ToString()));
            LifeProbe.Start(context, boot.Address, clone =>
                RefusedDaemon.Dismiss(clone?.Peer.Instance == boot.Instance ? clone : null, first.Address)
            );
        }
        else
        {
            context.Leader.HandleBoot(boot, context.Loop.Now);
        }

        driver.SchedulePump();
    }
}
