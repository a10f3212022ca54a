using System.Net.Sockets;
using Storage.Block;
using Storage.Client;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.MappedVolumes.Servers;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Security;
using Storage.Security.Tls;
using Storage.Services;
using Storage.Volumes;

namespace Storage.MappedVolumes.Shares;

/// <summary>What a <see cref="MapServer"/> does for a mounted share: it runs the <see cref="ShareRelay"/>. The kernel
/// keeps the mount and its calls while there is no relay, so no failure is final.</summary>
internal static class RelayServer
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);

    /// <summary>Relays until the share is unmounted, a signal comes, or something fails.</summary>
    public static async Task RunAsync(MapFolder map, ServerLock held, CancellationToken signalled)
    {
        try
        {
            // At once: the cluster may not answer for long, and nobody else must get the kernel's calls meanwhile.
            using Socket taken = ShareRelay.Listen(map.Record.Mount!.Port);
            var cluster = ClusterFile.Find(map.Record.ClusterFolder);
            await using ClientSession client = await CommandSession.OpenAsync(cluster, signalled);
            using MapAdmin admin = client.NewAdmin();
            var identity = new IdentityFolder(cluster.Folder);
            ReactorLoop loop = client.Thread.Loop;
            await client.Thread.InvokeAsync(async () =>
            {
                using var guard = new NbdGuard(identity, () => client.Inner.Map);
                var authority = new AdminVolumeAuthority(() => admin.Client);
                var store = new VolumeStore(client.Inner, loop.TimeProvider, ClientSession.NewRandom(), authority);
                (MapRecord record, int port) = (map.Record, map.Record.Mount!.Port);
                var request = new RelayRequest(record.Uuid, record.NodeNames[0], record.ReadOnly, AllowsRoot: true);
                using var relay = new ShareRelay(loop, taken, new ShareGateways(loop, store, request, Prove), Note);
                MemoryGuard.TrimWhileIdleAsync(loop.TimeProvider, MapServer.Log).Watch();
                map.Status = new MapStatus();
                held.ShowServing();
                MapServer.Log($"the share is relayed at port {port} by process {Environment.ProcessId}");
                while (!signalled.IsCancellationRequested && !map.IsStopping)
                {
                    await Task.Delay(s_poll, loop.TimeProvider, CancellationToken.None);
                }

                // The certificate is renewed while the relay runs.
                TlsContext? Prove()
                {
                    identity.Reload();
                    return identity.AllowsPlain ? null : guard.Context;
                }
            });
        }
        catch (OperationCanceledException) when (signalled.IsCancellationRequested)
        {
            MapServer.Log("the relay ends before it has served");
        }
        catch (Exception e) when (Failures.Describe(e) is { } reason)
        {
            Note(reason);
        }

        void Note(string? trouble)
        {
            MapServer.Log(trouble ?? "a gateway has taken the share");
            try
            {
                map.Status = new MapStatus { Trouble = trouble };
            }
            catch (IOException e)
            {
                MapServer.Log($"its status cannot be written: {e.Message}");
            }
        }
    }
}
