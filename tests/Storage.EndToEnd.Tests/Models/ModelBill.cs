using System.Globalization;
using System.Text.Json.Nodes;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>Bytes that clients have sent and received.</summary>
internal readonly record struct Transfers(long In = 0, long Out = 0)
{
    public static Transfers operator +(Transfers one, Transfers other) => new(one.In + other.In, one.Out + other.Out);

    public bool IsWithin(Transfers most) => In <= most.In && Out <= most.Out;
}

/// <summary>Holds <c>storage usage</c> against what a model has stored and transferred.</summary>
internal sealed class ModelBill(ModelRun run, ClusterFixture cluster)
{
    private const double Gib = 1 << 30;
    private const double Precision = 1e-9; // of a bill's GiB-hours
    private const int ClockGib = 1 << 20;

    private readonly DateTime _began = DateTime.UtcNow;
    private readonly Dictionary<string, Transfers> _made = [];
    private readonly Dictionary<string, Transfers> _confirmed = [];
    private readonly Dictionary<string, Transfers> _doubtful = [];

    // A namespace with one empty volume. Its allocated GiB-hours tell the moment of a bill.
    private string Clock => $"volumes/clock-of-{run.Name}";

    public async Task BeginAsync()
    {
        (await cluster.StorageAsync("volume", "namespace", "create", Clock)).Expect();
        (await cluster.StorageAsync("volume", "create", Clock + "/v", "--size", $"{ClockGib}GiB")).Expect();
    }

    public async Task EndAsync()
    {
        (await cluster.StorageAsync("volume", "rm", Clock + "/v", "--now")).Expect();
        (await cluster.StorageAsync("volume", "namespace", "rm", Clock)).Expect();
    }

    /// <summary>Notes a request that a gateway has served.</summary>
    public void Add(string tenant, Transfers more)
    {
        lock (_made)
        {
            _made[tenant] = _made.GetValueOrDefault(tenant) + more;
        }
    }

    /// <summary>A tenant's name has passed to another one, whose bill has to begin at nothing.</summary>
    public void BeginAnew(string tenant) => _made[tenant] = _confirmed[tenant] = default;

    /// <summary>A tenant's pool is gone, and with it the counts of the hours that were not closed.</summary>
    public void Forget(string tenant)
    {
        _made.Remove(tenant);
        _confirmed.Remove(tenant);
    }

    /// <summary>Waits until the gateways have written their counts. None may ever be above the model's.</summary>
    public Task CheckTransfersAsync() => ModelRun.WaitAsync("the bill of all transfers", async () =>
        {
            await ConfirmAsync();
            return _made.All(one => one.Value.IsWithin(_confirmed[one.Key] + _doubtful.GetValueOrDefault(one.Key)));
        });

    /// <summary>The only gateway was killed, and has lost what it had not written.</summary>
    public async Task ForgiveAsync()
    {
        await ConfirmAsync();
        foreach ((string tenant, Transfers billed) in _confirmed)
        {
            _made[tenant] = billed;
        }
    }

    /// <summary>One of several gateways was killed. Of what no bill has shown yet, any part may be lost.</summary>
    public void Doubt(string tenant)
    {
        (Transfers made, Transfers billed) = (_made[tenant], _confirmed.GetValueOrDefault(tenant));
        _doubtful[tenant] = new Transfers(made.In - billed.In, made.Out - billed.Out);
    }

    /// <summary>Checks that each tenant's bill grows by what the tenant stores. Counters lag while objects move between
    /// tiers or snapshots are freed, so a difference counts only if it lasts.</summary>
    /// <param name="measure">Finds the stored bytes of the tenants of interest.</param>
    public Task CheckSpaceAsync(Func<Task<Dictionary<string, long>>> measure) =>
        ModelRun.WaitAsync("a bill of all that is stored", async () =>
        {
            ILookup<string, JsonNode> before = await ReadAsync();
            Dictionary<string, long> stored = await measure();
            ILookup<string, JsonNode> after = await ReadAsync();
            double hours = Growth(Clock, "allocated_gib_hours") / ClockGib;
            bool isEqual = hours > 0;
            foreach ((string tenant, long bytes) in stored)
            {
                double billed = Growth(tenant, "used_gib_hours") / hours * Gib;
                run.Note(
                    string.Create(CultureInfo.InvariantCulture, $"{tenant} stores {bytes}, and pays for {billed:0}")
                );
                isEqual &= Math.Abs(billed - bytes) <= 2 * Precision / hours * Gib;
            }

            return isEqual;

            double Growth(string tenant, string field) =>
                after[tenant].Sum(row => (double)row[field]!) - before[tenant].Sum(row => (double)row[field]!);
        });

    /// <summary>Checks without waiting that no tenant pays for more than it has transferred.</summary>
    public async Task ConfirmAsync()
    {
        ILookup<string, JsonNode> rows = await ReadAsync();
        foreach ((string tenant, Transfers made) in _made)
        {
            var billed = new Transfers(
                rows[tenant].Sum(row => (long)row["bytes_in"]!),
                rows[tenant].Sum(row => (long)row["bytes_out"]!)
            );
            run.Note($"{tenant} has made {made}, and pays for {billed}");
            Assert.True(billed.IsWithin(made), $"{tenant} pays for {billed}, but has made only {made}");
            Assert.True(_confirmed.GetValueOrDefault(tenant).IsWithin(billed), $"the bill of {tenant} has shrunk");
            _confirmed[tenant] = billed;
        }
    }

    // A soak may run into the next month.
    private async Task<ILookup<string, JsonNode>> ReadAsync()
    {
        var rows = new List<JsonNode>();
        foreach (string month in new[] { _began, DateTime.UtcNow }.Select(MonthOf).Distinct())
        {
            string bill = (await cluster.StorageAsync("usage", "--month", month, "--json")).Expect().Output;
            rows.AddRange(JsonNode.Parse(bill)!.AsArray().OfType<JsonNode>());
        }

        return rows.ToLookup(row => (string)row["tenant"]!);

        static string MonthOf(DateTime time) => time.ToString("yyyy-MM", CultureInfo.InvariantCulture);
    }
}
