using System.Globalization;
using System.Text.Json;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>A small cluster of separate processes for one test, for what would leave the shared one in
/// pieces.</summary>
public sealed class OwnCluster : IAsyncDisposable
{
    private readonly ClusterFixture _shared;

    private OwnCluster(ClusterFixture shared, string name, int portBase)
    {
        _shared = shared;
        Data = Path.Combine(shared.Folder, name);
        PortBase = portBase;
    }

    public string Data { get; }

    public int PortBase { get; }

    public int NbdPort => PortBase + 9;

    /// <summary>What <c>cluster/up</c> makes it with.</summary>
    public string[] Making =>
        ["--data", Data, "--port-base", PortBase.ToString(CultureInfo.InvariantCulture), "--osd-size", "512MiB"];

    /// <summary>A cluster that the test starts itself.</summary>
    public static OwnCluster At(ClusterFixture shared, string name, int portBase) => new(shared, name, portBase);

    /// <param name="portOffset">From the shared cluster's first port; 29 ports are used.</param>
    public static async Task<OwnCluster> UpAsync(
        ClusterFixture shared,
        string name,
        int portOffset,
        params string[] arguments
    )
    {
        var cluster = new OwnCluster(shared, name, shared.PortBase + portOffset);
        try
        {
            (await Tool.RunAsync(Path.Combine(shared.Root, "cluster/up"), [.. cluster.Making, .. arguments])).Expect();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync(); // or its daemons would keep the next test's ports
            throw;
        }
    }

    /// <summary>Runs <c>cluster/down</c>, which keeps the cluster's folder.</summary>
    public Task<Tool.Result> DownAsync() => Tool.RunAsync(Path.Combine(_shared.Root, "cluster/down"), "--data", Data);

    /// <summary>Runs <c>cluster/up</c> on the folder of a cluster that has run before.</summary>
    public Task<Tool.Result> UpAgainAsync(params string[] arguments) =>
        Tool.RunAsync(Path.Combine(_shared.Root, "cluster/up"), ["--data", Data, .. arguments]);

    /// <summary>Of each daemon.</summary>
    public async Task<int[]> ProcessesAsync()
    {
        using JsonDocument daemons = await JsonAsync("daemons");
        return [.. daemons.RootElement.EnumerateArray().Select(daemon => daemon.GetProperty("pid").GetInt32())];
    }

    public Task<Tool.Result> StorageAsync(params string[] arguments) =>
        Tool.RunAsync(Path.Combine(_shared.Root, "cluster/storage"), ["--data", Data, .. arguments]);

    public async Task OkAsync(params string[] arguments) => (await StorageAsync(arguments)).Expect();

    public async Task RefusedAsync(string reason, params string[] arguments) =>
        Assert.Contains(reason, (await StorageAsync(arguments)).Expect(1).Error, StringComparison.Ordinal);

    public async Task<JsonDocument> JsonAsync(params string[] arguments) =>
        JsonDocument.Parse((await StorageAsync([.. arguments, "--json"])).Expect().Output);

    /// <summary>Runs the program without naming this cluster, as a daemon's verbs need it.</summary>
    public Task<Tool.Result> PlainAsync(params string[] arguments) => _shared.PlainAsync(arguments);

    public Task WaitAsync(string what, Func<Task<bool>> condition) => _shared.WaitAsync(what, condition);

    /// <summary>Waits for what the monitors can tell, without starting a command for each look.</summary>
    public async Task WaitAsync(string what, Func<AdminClient, Task<bool>> condition)
    {
        using AdminClient admin = ClusterFile.Find(Data).ConnectAdmin();
        await WaitAsync(what, () => condition(admin));
    }

    public async ValueTask DisposeAsync()
    {
        await DownAsync();
        if (Environment.GetEnvironmentVariable("STORAGE_KEEP") is null && Directory.Exists(Data))
        {
            Directory.Delete(Data, recursive: true);
        }
    }
}
