using System.Diagnostics;
using System.Net.Sockets;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Volumes;

namespace Storage.Gateway.Bench;

/// <summary>What is measured: a number of volumes, each with one guest, on a number of loops.</summary>
internal sealed record Load(bool Writes, int Bytes, int Depth, int Volumes, int Loops);

/// <summary>What a load has achieved. The CPU time is that of the whole process, in user space and kernel.</summary>
internal sealed record Figures(Load Load, double OperationsPerSecond, double CpuMicroseconds);

/// <summary>Runs one load through a real gateway: NBD server, core, volume and object client on each loop.</summary>
internal static class Trial
{
    private static readonly TimeSpan s_warming = TimeSpan.FromSeconds(0.3);

    // A busy loop takes this long to find out how many of its operations others should carry out.
    private static readonly TimeSpan s_findingHelp = TimeSpan.FromSeconds(1.2);

    public static async Task<Figures> RunAsync(Load load, TimeSpan length)
    {
        var records = new MemoryObjectClient();
        LoopThread[] threads =
        [
            .. Enumerable
                .Range(0, load.Loops)
                .Select(i => new LoopThread($"loop {i}", failure => Environment.FailFast("a loop ended", failure))),
        ];
        VolumeStore[] stores = await Task.WhenAll(
            threads.Select((thread, i) => thread.InvokeAsync(() => Task.FromResult(NewStore(thread.Loop, i, records))))
        );
        var address = new UnixDomainSocketEndPoint($"\0gateway-bench-{Guid.NewGuid():n}");
        NbdServer server = await threads[0]
            .InvokeAsync(async () =>
            {
                for (int i = 0; i < load.Volumes; i++)
                {
                    await stores[0].CreateAsync(VolumeName.Parse($"disk{i}"), Guest.VolumeBytes);
                }

                var loops = new GatewayLoops(threads[0], stores[0], new("bench"), load.Loops, number =>
                    Task.FromResult((threads[number], stores[number]))
                );
                return new NbdServer(threads[0].Loop, address, loops.First.Core);
            });

        // One after the other, so that volume i is at home on loop i.
        var guests = new List<Guest>();
        foreach (LoopThread thread in threads.Take(load.Volumes))
        {
            guests.Add(new Guest($"disk{guests.Count}", load));
            await thread.InvokeAsync(() => guests[^1].StartAsync(thread.Loop, address));
        }

        await Task.Delay(load.Volumes < load.Loops ? s_findingHelp : s_warming);
        (long before, TimeSpan cpu, long began) = (Answers(), Environment.CpuUsage.TotalTime, Stopwatch.GetTimestamp());
        await Task.Delay(length);
        long done = Answers() - before;
        var figures = new Figures(
            load,
            Math.Round(done / Stopwatch.GetElapsedTime(began).TotalSeconds),
            Math.Round((Environment.CpuUsage.TotalTime - cpu).TotalMicroseconds / done, 2)
        );

        await threads[0].InvokeAsync(server.Dispose);
        Array.ForEach(threads, thread => thread.Dispose());
        return figures;

        long Answers() => guests.Sum(guest => guest.Answers);
    }

    private static VolumeStore NewStore(ReactorLoop loop, int number, MemoryObjectClient records)
    {
        ClusterMap map = TestMaps.Create(osds: 3, pgCount: 32);
        var options = new ClientOptions { MonitorAddresses = [new("monitor", 1)], ClientId = (ulong)number + 1 };
        var client = new ObjectClient(loop, new InstantOsds(loop, map), options, new Random(number));
        client.Seed(map);
        return new(
            new SplitClient(records, client),
            loop.TimeProvider,
            new Random(number),
            new MemoryAuthority(records)
        );
    }

    /// <summary>Sends data to the real client. Headers, locks and signs of life must be kept, and stay in memory.
    /// </summary>
    private sealed class SplitClient(IObjectClient records, IObjectClient data) : ForwardingClient(records)
    {
        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        ) =>
            objectName.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
                ? data.ExecuteAsync(pool, objectName, operation, context, cancellation)
                : base.ExecuteAsync(pool, objectName, operation, context, cancellation);
    }
}
