using Storage.Block;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Benchmark;

/// <summary>The open scratch volumes of a benchmark, each with a client and a loop of its own.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="first">The client of the first volume, which stays the caller's.</param>
/// <param name="admin">The monitors.</param>
internal sealed class VolumeJobs(ClusterFile cluster, ClientSession first, AdminClient admin) : IAsyncDisposable
{
    private readonly List<ClientSession> _sessions = [];
    private readonly List<(Volume Volume, VolumeWorkload Workload)> _jobs = [];

    public IReadOnlyList<ClientSession> Sessions => _sessions;

    /// <summary>The bytes that <see cref="FillAsync"/> has begun to write.</summary>
    public long Filled => _jobs.Sum(job => job.Workload.Filled);

    /// <summary>Opens the volumes with their locks. So a run that was taken for dead cannot write again.</summary>
    public async Task OpenAsync(
        IEnumerable<VolumeName> names,
        string holder,
        BenchData data,
        CancellationToken cancellation
    )
    {
        foreach (VolumeName name in names)
        {
            ClientSession session =
                _sessions.Count == 0 ? first : await CommandSession.OpenAsync(cluster, cancellation);
            _sessions.Add(session);
            Volume volume = await session.Thread.InvokeAsync(() =>
                session.NewServices(holder, () => admin).Context.Store.OpenAsync(name, holder, cancellation).AsTask()
            );
            _jobs.Add((volume, new VolumeWorkload(volume, _jobs.Count, data, ClientSession.NewRandom())));
        }
    }

    public async Task FillAsync(CancellationToken cancellation)
    {
        var tally = new LoadTally(0);
        await using (cancellation.Register(tally.Stop))
        {
            await RunAsync(_jobs.Count, workload => workload.FillAsync(tally));
        }

        cancellation.ThrowIfCancellationRequested();
    }

    public Task RunAsync(BenchLoad load, LoadTally tally) =>
        RunAsync(load.Jobs, workload => workload.RunAsync(load, tally));

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        foreach ((ClientSession session, (Volume volume, _)) in _sessions.Zip(_jobs))
        {
            await session.Thread.InvokeAsync(() => volume.Lock!.ReleaseAsync().AsTask());
        }

        foreach (ClientSession session in _sessions.Skip(1))
        {
            await session.DisposeAsync();
        }
    }

    private Task RunAsync(int jobs, Func<VolumeWorkload, Task> work) =>
        Task.WhenAll(_jobs.Take(jobs).Zip(_sessions, (job, its) => its.Thread.InvokeAsync(() => work(job.Workload))));
}
