using System.Globalization;
using System.IO.Compression;
using System.Text.Json;
using System.Text.Json.Nodes;
using Storage.Client;
using Storage.S3.Users;

namespace Storage.Observability;

/// <summary>The bucket of hourly records: <c>YYYY-MM/DDTHH.jsonl.gz</c>, UTC, with a line for each volume and
/// bucket.</summary>
internal sealed class UsageBucket(OperatorBuckets s3, Guid cluster)
{
    public const string Owner = "storage-usage";

    private const string KeyFormat = "yyyy-MM'/'dd'T'HH'.jsonl.gz'";

    private readonly OwnedBucket _bucket = new($"{Owner}-{cluster.ToString()[..8]}", Owner);

    public async Task CreateAsync(CancellationToken cancellation)
    {
        _ = await s3.Users.FindAsync(Owner, cancellation)
            ?? await s3.Users.CreateAsync(Owner, "Records of usage", "", "", cancellation);
        await s3.CreateAsync(_bucket, cancellation);
    }

    /// <summary>The hours that it holds.</summary>
    public async Task<SortedSet<long>> ListAsync(CancellationToken cancellation)
    {
        var hours = new SortedSet<long>();
        try
        {
            foreach (
                ListedObject month in s3.IndexPool is null
                    ? []
                    : (await s3.BrowseAsync(_bucket, "", "", cancellation)).Entries
            )
            {
                hours.UnionWith(
                    (await s3.BrowseAsync(_bucket, month.Key, "", cancellation))
                        .Entries.Select(entry => HourOf(entry.Key))
                        .OfType<long>()
                );
            }
        }
        catch (FileNotFoundException)
        {
            // No hour was closed yet.
        }

        return hours;
    }

    public async Task<List<UsageRecord>> ReadAsync(long hour, CancellationToken cancellation)
    {
        using var packed = new MemoryStream();
        await s3.GetAsync(_bucket, KeyOf(hour), () => packed, cancellation);
        using var lines = new StreamReader(
            new GZipStream(new MemoryStream(packed.ToArray()), CompressionMode.Decompress)
        );
        var records = new List<UsageRecord>();
        try
        {
            while (lines.ReadLine() is { } line)
            {
                records.Add(UsageRecord.FromJson(JsonNode.Parse(line)));
            }
        }
        catch (Exception e) when (e is JsonException or FormatException or InvalidDataException)
        {
            throw new IOException(
                $"s3://{_bucket.Name}/{KeyOf(hour)} is no record of usage; remove it: {e.Message}",
                e
            );
        }

        return records;
    }

    public async Task WriteAsync(long hour, IEnumerable<UsageRecord> records, CancellationToken cancellation)
    {
        using var packed = new MemoryStream();
        using (var lines = new StreamWriter(new GZipStream(packed, CompressionLevel.Optimal, leaveOpen: true)))
        {
            foreach (UsageRecord record in records)
            {
                lines.WriteLine(record.ToJson().ToJsonString());
            }
        }

        packed.Position = 0;
        await s3.PutAsync(_bucket, KeyOf(hour), packed, packed.Length, cancellation);
    }

    public Task RemoveAsync(long hour, CancellationToken cancellation) =>
        s3.RemoveAsync(_bucket, KeyOf(hour), cancellation);

    private static string KeyOf(long hour) => UsageKey.StartOf(hour).ToString(KeyFormat, CultureInfo.InvariantCulture);

    private static long? HourOf(string key) =>
        DateTimeOffset.TryParseExact(
            key,
            KeyFormat,
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out DateTimeOffset time
        )
            ? UsageKey.HourOf(time)
            : null;
}
