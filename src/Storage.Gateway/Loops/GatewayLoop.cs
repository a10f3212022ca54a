using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Gateway;

/// <summary>One of the <see cref="GatewayLoops"/>, with its core.</summary>
public sealed class GatewayLoop
{
    internal GatewayLoop(GatewayLoops all, int number, LoopThread thread, VolumeStore store, GatewayOptions options)
    {
        (All, Number, Thread) = (all, number, thread);
        if (all.Count > 1)
        {
            BufferPool.KeepForThisThread();
            Load = new LoopLoad(thread.Loop);
            store.Relay = new ObjectRelay(thread.Loop, store.DataClient, new LoopHelpers(this).Pick);
        }

        Core = new GatewayCore(store, options, all.Count > 1 ? this : null);
    }

    /// <summary>All loops of the gateway.</summary>
    public GatewayLoops All { get; }

    /// <summary>0 for the first loop.</summary>
    public int Number { get; }

    /// <summary>Its thread, through which other threads reach it.</summary>
    public LoopThread Thread { get; }

    /// <summary>Serves the volumes whose home it is; used on this loop only.</summary>
    public GatewayCore Core { get; }

    /// <summary>Its clock of CPU time, of which each observer takes a copy; null if it is the only loop.</summary>
    internal LoopLoad? Load { get; }

    /// <summary>The connections that have moved here.</summary>
    internal long Arrivals { get; set; }

    /// <summary>Runs an action on this loop, in order with the caller's other calls through <see cref="Thread"/>. An
    /// exception ends the caller's loop.</summary>
    internal async void Send(Action action)
    {
        try
        {
            await Thread.InvokeAsync(action);
        }
        catch (ObjectDisposedException)
        {
            // The gateway ends, and this loop has ended already.
        }
    }

    internal void WriteMetrics(MetricPage page)
    {
        (string, string) own = ("loop", Number.ToString(CultureInfo.InvariantCulture));
        page.Gauge("storage_gateway_loop_volumes", "Volumes and snapshots that are open on a loop")
            .Add(Core.OpenVolumes, own);
        page.Counter("storage_gateway_moved_connections_total", "Connections that have moved to their volume's loop")
            .Add(Arrivals);
        page.Counter("storage_gateway_helped_reads_total", "Reads that another loop has fetched for a busy one")
            .Add(Core.Store.Relay?.Reads ?? 0);
        page.Counter("storage_gateway_helped_writes_total", "Writes that another loop has sent for a busy one")
            .Add(Core.Store.Relay?.Writes ?? 0);
        if (Number > 0)
        {
            Core.WriteRefusals(page);
        }
    }
}
