using System.Xml.Linq;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Cluster;
using Storage.S3;
using Storage.S3.Buckets;
using Storage.S3.Users;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Buckets;

/// <summary>Makes the buckets before the faults. After them it reads everything, also after the loss of a PG, and
/// removes it by S3's own means, so that the search for leaks finds what those have lost sight of.</summary>
/// <param name="node">The client as which it is called.</param>
/// <param name="model">What has to be there.</param>
internal sealed class BucketOwner(ClientNode node, BucketModel model)
{
    public const string User = "owner";
    private const string Bypass = "x-amz-bypass-governance-retention:true";

    private readonly IObjectClient _client = node.Client!;
    private readonly TimeProvider _time = node.Loop!.TimeProvider;
    private TimeSpan _ahead;

    private IndexAudit Audit => new(_client, BucketNode.Options, _time);

    private UserStore Users => new(_client, BucketNode.Options, _time);

    public async Task BeginAsync()
    {
        model.Credentials = (await Users.CreateAsync(User, "", "", "", default)).Keys[0];
        GatewayLink link = NewLink();

        // Side by side: on slow disks with tiers, each bucket takes eight seconds.
        await Task.WhenAll([.. BucketModel.Buckets.Select(MakeAsync), Vault.MakeAsync(link)]);

        async Task MakeAsync(string bucket)
        {
            string? locks = bucket == BucketModel.Versioned ? "x-amz-bucket-object-lock-enabled:true" : null;
            (await link.SendAsync("PUT", $"/{bucket}/", header: locks)).ExpectOk();
            (await link.SendAsync("PUT", $"/{bucket}/?lifecycle", Vault.Lifecycle)).ExpectOk();
        }
    }

    public async Task EndAsync()
    {
        await CheckCountersAsync(); // with the uploads that are unfinished
        await CollectAsync(); // first: it must not take what is needed
        GatewayLink link = NewLink();
        var client = new BucketClient(link, model, node.Cluster.Coverage);
        await client.ListVersionsAsync();
        foreach (KeyModel key in model.Keys)
        {
            (await link.SendAsync("GET", key.Path)).Expect(404);
            await client.GetAsync(key);
            await Task.WhenAll(
                key.Writes.Where(write => write.Version is not null).Select(write => client.GetVersionAsync(key, write))
            );
        }

        await CheckCountersAsync();
        foreach (string bucket in BucketModel.Buckets)
        {
            await client.ListAsync(bucket);
        }

        await model.Vault.CheckAsync(link);
        await RemoveAsync(link, Vault.Bucket);

        var loss = new GroupLoss(_client, _time, node.Cluster.Coverage);
        await loss.LoseGroupAsync(NewLink(), model, node.Cluster.NextRandom());
        foreach (string bucket in BucketModel.Buckets)
        {
            if (await Audit.ReadGenerationAsync(bucket, default) is { } generation)
            {
                node.Cluster.Coverage.Count("s3.resharded", generation);
                await RemoveAsync(link, bucket);
            }
        }

        await CollectAsync();
        await Users.RemoveAsync(User, default);

        await loss.Audit.RunAsync(default); // removes the empty second places that late steps have made

        // The lists of background work stay for as long as the pool does.
        await Audit.RemoveWorkListsAsync(default);
    }

    private async Task CheckCountersAsync()
    {
        foreach (string name in BucketModel.Buckets)
        {
            if (await Audit.CompareCountersAsync(name, default) is var (ranges, counted, listed))
            {
                node.Cluster.Coverage.Count("s3.split", ranges - 1);
                node.Cluster.Coverage.Count("s3.cut", await Audit.CountCutRangesAsync(name, default));
                if (counted != listed)
                {
                    throw new SimulationFailedException($"bucket {name} has counted {counted}, and holds {listed}");
                }
            }
        }
    }

    private static async Task RemoveAsync(GatewayLink link, string bucket)
    {
        while (
            (await link.SendAsync("GET", $"/{bucket}/?versions")).ExpectOk().All("Version", "DeleteMarker").ToArray()
                is { Length: > 0 } page
        )
        {
            await Task.WhenAll(page.Select(RemoveAsync));
        }

        (await link.SendAsync("DELETE", $"/{bucket}/")).ExpectOk();

        async Task RemoveAsync(XElement entry)
        {
            string path = $"/{bucket}/{S3Answer.TextOf(entry, "Key")}";
            string version = "versionId=" + S3Answer.TextOf(entry, "VersionId");
            if (!(await link.SendAsync("DELETE", $"{path}?{version}", header: Bypass)).Expect(403).IsOk)
            {
                byte[] off = "<LegalHold><Status>OFF</Status></LegalHold>"u8.ToArray();
                (await link.SendAsync("PUT", $"{path}?legal-hold&{version}", off)).ExpectOk();
            }
        }
    }

    // Rounds, weeks apart: what one leaves for later is due at the next.
    private async Task CollectAsync()
    {
        S3Options options = BucketNode.Options with { MostShardEntries = int.MaxValue };
        for (int round = 0; round < 4; round++)
        {
            _ahead += TimeSpan.FromDays(14);
            var later = new LaterClock(_time, _ahead);
            await new S3Gateway(
                _client,
                options,
                new ClusterClock(later, () => new TimeReading(TimeState.Agreed, later.GetUtcNow())),
                NullLogger.Instance
            ).CollectGarbageOnceAsync(default);
        }
    }

    private GatewayLink NewLink() =>
        new(new S3Gateway(_client, BucketNode.Options, _time, NullLogger.Instance), model.Credentials!, _time, () =>
            Timeout.InfiniteTimeSpan
        );

    private sealed class LaterClock(TimeProvider inner, TimeSpan ahead) : TimeProvider
    {
        public override long TimestampFrequency => inner.TimestampFrequency;

        public override long GetTimestamp() => inner.GetTimestamp();

        public override DateTimeOffset GetUtcNow() => inner.GetUtcNow() + ahead;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            inner.CreateTimer(callback, state, dueTime, period);
    }
}
