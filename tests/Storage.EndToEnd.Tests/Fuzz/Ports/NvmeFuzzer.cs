using Storage.Fuzz.Tests.Kit;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>NVMe/TCP sessions with the discovery subsystem, a small volume, a huge one and a snapshot.</summary>
internal sealed class NvmeFuzzer(int port, string[] subsystems) : IFuzzer
{
    private const string Host = "nqn.2026-01.test:fuzzer";

    public static async Task<NvmeFuzzer> CreateAsync(FuzzedCluster cluster)
    {
        await Task.WhenAll(
            cluster.StorageAsync("volume", "create", "nvme-huge", "--size", "1TiB"),
            cluster.StorageAsync("volume", "create", "nvme-small", "--size", "4MiB")
        );
        await cluster.StorageAsync("volume", "snapshot", "create", "nvme-small@then");
        string[] names = await Task.WhenAll(
            ExportAsync("nvme-huge"),
            ExportAsync("nvme-small"),
            ExportAsync("nvme-small@then")
        );
        return new NvmeFuzzer(cluster.PortOf("nvme"), names);

        async Task<string> ExportAsync(string volume) =>
            (string)(await cluster.JsonAsync("target", "add", volume, "--nvme", "--host", Host))["name"]!;
    }

    public Task RunAsync(Session session) =>
        Task.Run(() =>
        {
            var random = new RandomSession(session.Random, status =>
                session.Count(status == NvmeStatus.Success ? Session.Served : status.ToString())
            );
            session.Step = session.Random.Pick(subsystems);
            session.Keep(random.Run(port, session.Step, Host));
        });
}
