using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The runs of benchmarks that may have scratch data in a pool. The omap of the object <c>bench_runs</c> has
/// each run's name, with a decimal number that the run raises while it lives. A run is entered before it makes
/// anything, and leaves after it has removed everything. The object goes with the last run.</summary>
internal readonly struct BenchLedger(IObjectClient client, long pool)
{
    /// <summary>How often a run raises its number.</summary>
    public static readonly TimeSpan BeatInterval = TimeSpan.FromSeconds(2);

    private const string ObjectName = "bench_runs";

    private RecordObject Records => new(client, pool, ObjectName);

    public async Task<Dictionary<string, string>> ReadAsync(CancellationToken cancellation) =>
        (await Records.ListAsync("", cancellation, most: 1000))
            .Where(entry => BenchNames.IsRun(entry.Key))
            .ToDictionary(entry => entry.Key, entry => Encoding.UTF8.GetString(entry.Value));

    public async Task BeatAsync(string run, long beat, CancellationToken cancellation) =>
        await Records.TryChangeAsync(new RecordChanges().Set(run, $"{beat}"), cancellation);

    public async Task ForgetAsync(string run, CancellationToken cancellation)
    {
        await Records.TryChangeAsync(new RecordChanges().Remove(run), cancellation);
        await RemoveIfEmptyAsync(cancellation);
    }

    public async Task RemoveIfEmptyAsync(CancellationToken cancellation)
    {
        var unlessUsed = new RecordChanges();
        unlessUsed.Operation.Add(OperationCode.AssertNoOmap).Add(OperationCode.Remove);
        await Records.TryChangeAsync(unlessUsed, cancellation);
    }
}
