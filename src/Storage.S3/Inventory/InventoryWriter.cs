using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Inventory;

/// <summary>
/// Writes inventories as S3 does: <c>data/ID.csv.gz</c>, then <c>TIME/manifest.json</c>, which names these files, and
/// at last <c>TIME/manifest.checksum</c>. TIME is when the day or week began; until that last file is there, each round
/// begins anew.
/// </summary>
/// <param name="pool">The pool of indexes.</param>
/// <param name="buckets">Finds the targets.</param>
/// <param name="callers">Finds what the buckets' owners may do.</param>
/// <param name="put">Writes an object: bucket, key and content.</param>
/// <param name="time">The clock.</param>
internal sealed class InventoryWriter(
    Pool pool,
    BucketStore buckets,
    ICallerDirectory callers,
    Func<string, string, byte[], CancellationToken, Task> put,
    TimeProvider time
) : IBucketChore
{
    private const int PageSize = 1000;
    private const int FileCharacters = 8 << 20;

    public string Name => "inventory";

    public bool Concerns(BucketRecord bucket) => InventorySetting.Of(bucket.Settings).Any(setting => setting.IsEnabled);

    public async ValueTask RunAsync(BucketRecord bucket, TimeSpan day, CancellationToken cancellation)
    {
        S3Exception? failure = null;
        foreach (InventorySetting setting in InventorySetting.Of(bucket.Settings).Where(one => one.IsEnabled))
        {
            try
            {
                await WriteAsync(bucket, setting, day * setting.Days, cancellation);
            }
            catch (S3Exception error)
            {
                // The others are written all the same.
                failure = new S3Exception(error.Error, $"{setting.Id}, to {setting.Target}: {error.Message}");
            }
        }

        if (failure is not null)
        {
            throw failure;
        }
    }

    private async Task WriteAsync(
        BucketRecord bucket,
        InventorySetting setting,
        TimeSpan period,
        CancellationToken cancellation
    )
    {
        DateTimeOffset now = time.GetUtcNow();
        DateTimeOffset begun = now.AddTicks(-(now.UtcTicks % period.Ticks));
        string name = string.Create(
            CultureInfo.InvariantCulture,
            $"{setting.FolderOf(bucket)}{begun:yyyy-MM-dd'T'HH-mm}Z/manifest"
        );
        BucketRecord target = await buckets.FindNowAsync(setting.Target, cancellation);
        if (await new BucketIndex(pool).FindAsync(target, name + ".checksum", cancellation) is not null)
        {
            return;
        }

        await ExpectAllowedAsync(bucket, setting, name + ".json", cancellation);
        var columns = new InventoryColumns(setting);
        var manifest = new JsonObject
        {
            ["sourceBucket"] = bucket.Name,
            ["destinationBucket"] = InventorySetting.BucketArn + target.Name,
            ["version"] = "2016-11-30",
            ["creationTimestamp"] = now.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture),
            ["fileFormat"] = "CSV",
            ["fileSchema"] = columns.Schema,
            ["files"] = await WriteFilesAsync(bucket, setting, columns, cancellation),
        };
        byte[] text = Encoding.UTF8.GetBytes(manifest.ToJsonString());
        await PutAsync(bucket, setting, name + ".json", text, cancellation);
        await PutAsync(bucket, setting, name + ".checksum", Encoding.ASCII.GetBytes(Md5Of(text)), cancellation);
    }

    private async Task<JsonArray> WriteFilesAsync(
        BucketRecord bucket,
        InventorySetting setting,
        InventoryColumns columns,
        CancellationToken cancellation
    )
    {
        var files = new JsonArray();
        var lines = new StringBuilder();
        var listing = new BucketListing(pool, bucket);
        bool hasVersions = setting.HasVersions;
        (string key, string place) = ("", "");
        ListingPage page;
        do
        {
            page = await listing.ListVersionsAsync(setting.Filter, "", key, place, PageSize, cancellation);
            foreach ((string next, ObjectEntry entry) in page.Objects)
            {
                if (hasVersions || (next != key && !entry.IsMarker))
                {
                    lines.Append(columns.LineOf(bucket.Name, next, entry with { IsLatest = next != key }));
                }

                (key, place) = (next, VersionId.PlaceOf(entry));
            }

            if (lines.Length > (page.More ? FileCharacters : 0))
            {
                string name = $"{setting.FolderOf(bucket)}data/{RandomText.Hex(32)}.csv.gz";
                byte[] content = Compress(lines);
                await PutAsync(bucket, setting, name, content, cancellation);
                files.Add(
                    new JsonObject
                    {
                        ["key"] = name,
                        ["size"] = content.Length,
                        ["MD5checksum"] = Md5Of(content),
                    }
                );
                lines.Clear();
            }
        } while (page.More);
        return files;
    }

    // A large inventory takes hours, in which the target's policy or owner may change.
    private async Task PutAsync(
        BucketRecord bucket,
        InventorySetting setting,
        string key,
        byte[] content,
        CancellationToken cancellation
    )
    {
        await ExpectAllowedAsync(bucket, setting, key, cancellation);
        await put(setting.Target, key, content, cancellation);
    }

    private async Task ExpectAllowedAsync(
        BucketRecord bucket,
        InventorySetting setting,
        string key,
        CancellationToken cancellation
    )
    {
        BucketRecord target = await buckets.FindNowAsync(setting.Target, cancellation);
        if (!DestinationOwner.IsUnchanged(bucket, InventorySetting.Settings + setting.Id, target))
        {
            throw new S3Exception(S3Error.AccessDenied, "The bucket has another owner now. Set the inventory again.");
        }

        Caller owner = await callers.FindAccountAsync(bucket.Owner, cancellation) ?? Caller.Anonymous;
        setting.ExpectAllowed(owner, bucket, target, key);
    }

    private static byte[] Compress(StringBuilder text)
    {
        var packed = new MemoryStream();
        using (var writer = new StreamWriter(new GZipStream(packed, CompressionLevel.Fastest)))
        {
            writer.Write(text);
        }

        return packed.ToArray();
    }

    [SuppressMessage("Security", "CA5351", Justification = "The format has MD5; it guards against accidents only.")]
    private static string Md5Of(byte[] content) => Convert.ToHexStringLower(MD5.HashData(content));
}
