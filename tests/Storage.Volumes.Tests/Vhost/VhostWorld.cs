using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Gateway;
using Storage.Tests.Kit.Vhost;
using Xunit;

namespace Storage.Vhost.Tests;

/// <summary>A vhost server on several loops. At the end it has met no exception, and holds no volume or memory.
/// </summary>
internal sealed class VhostWorld : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("vhost").FullName;
    private readonly List<VhostFrontEnd> _guests = [];
    private ulong _connecting; // stands for the process of the hypervisor that connects

    public VhostWorld(IVolumeKeys? keys = null)
    {
        Gateway = new(keys: keys);
        Restart();
    }

    public LoopsWorld Gateway { get; }

    public VhostServer Server { get; private set; } = null!;

    /// <summary>For the next <see cref="Restart"/>.</summary>
    public TimeSpan SlowAfter { get; set; } = TimeSpan.FromMinutes(10);

    public static bool IsDataWrite(string name, ObjectOperation operation) =>
        operation.IsWrite && name.Contains("data.", StringComparison.Ordinal);

    public void Restart(double patienceSeconds = 30)
    {
        var options = new VhostOptions(_folder)
        {
            HostNames = ["here"],
            Retry = TimeSpan.FromMilliseconds(10),
            Patience = TimeSpan.FromSeconds(patienceSeconds),
            LookForOthers = TimeSpan.FromMilliseconds(1),
            SlowAfter = SlowAfter,
            IdentifyProcess = _ => _connecting,
            Warn = Gateway.Warnings.Enqueue,
        };
        Server = Gateway.Run(() =>
        {
            Server?.Dispose();
            return new VhostServer(Gateway.First.Loop, Gateway.Core, options);
        });
    }

    public VhostExport Export(string volume) => new(Gateway.Create(volume).Uuid, 0, false);

    /// <summary>A hypervisor that has connected, and has not started its queues.</summary>
    public VhostFrontEnd Connect(VhostExport export, int queues = 1)
    {
        Run(() => Server.AddAsync(export));
        ulong process = (ulong)_guests.Count + 1;
        _guests.Add(new VhostFrontEnd(StateOf(export).Path, queues) { Connecting = () => _connecting = process });
        return _guests[^1].Connect();
    }

    public VhostSocketState StateOf(VhostExport export) => Gateway.Run(() => Server.StateOf(export));

    /// <summary>Waits until the server has noted that a guest runs in a hypervisor, with so many queues.</summary>
    public void AwaitSighting(VhostExport export, VhostFrontEnd hypervisor, int queues)
    {
        var file = new SightingFile(new VhostOptions(_folder), export, (ulong)_guests.IndexOf(hypervisor) + 1);
        LoopsWorld.Until(() => file.Find()?.Queues == queues);
    }

    public void ForgetSightings(VhostExport export) => File.Delete(SightingFile.PathOf(_folder, export));

    public double Metric(string name) => Gateway.Metric($"storage_vhost_{name}", Server.WriteMetricsAsync).Single();

    public void Run(Func<Task> work) =>
        Gateway.Run(async () =>
        {
            await work();
            return true;
        });

    /// <summary>Holds the next write of data back in the cluster.</summary>
    public (Task Arrived, Action Release) HoldNextWrite()
    {
        (TaskCompletionSource arrived, TaskCompletionSource released) = (new(), new());
        Gateway.Client.Gate = (_, name, operation) =>
            IsDataWrite(name, operation) && arrived.TrySetResult() ? released.Task : Task.CompletedTask;
        return (arrived.Task, released.SetResult);
    }

    public void Dispose()
    {
        _guests.ForEach(guest => guest.Dispose());
        using LoopsWorld gateway = Gateway;
        Assert.True(Metric("failures_total") == 0, string.Join('\n', gateway.Warnings));
        gateway.Stop(Server);
        Directory.Delete(_folder, recursive: true);
    }
}
