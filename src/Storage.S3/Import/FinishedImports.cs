using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Access;
using Storage.S3.Backend;

namespace Storage.S3.Import;

/// <summary>How the import of one bucket has ended.</summary>
internal sealed record FinishedImport(string BucketId, ImportReport Report, int Version = 1) : IVersioned;

/// <summary>Remembers the finished buckets of one account's import of a whole store. Clients may have changed or
/// removed them since, so a repeated run could not tell by looking at them.</summary>
internal sealed class FinishedImports(Pool pool, Caller owner, Uri endpoint)
{
    private readonly string _name = NameOf(owner, endpoint.GetLeftPart(UriPartial.Authority));

    /// <summary>Null if the bucket is not finished.</summary>
    internal async ValueTask<FinishedImport?> FindAsync(string bucket, CancellationToken cancellation) =>
        await pool.GetOmapAsync(_name, Encoding.UTF8.GetBytes(bucket), cancellation) is { } data
            ? Json.Read(data, FinishedImportContext.Default.FinishedImport)
            : null;

    internal async ValueTask AddAsync(BucketRecord bucket, ImportReport report, CancellationToken cancellation)
    {
        byte[] key = Encoding.UTF8.GetBytes(bucket.Name);
        byte[] mark = Json.Write(new FinishedImport(bucket.Id, report), FinishedImportContext.Default.FinishedImport);
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.SetOmap, key: key, value: mark);
        (await pool.ExecuteAsync(_name, operation, cancellation)).ThrowUnlessOk(_name);
    }

    internal async ValueTask ClearAsync(CancellationToken cancellation)
    {
        PoolResult result = await pool.RemoveAsync(_name, cancellation);
        if (result.Code != ResultCode.NotFound)
        {
            result.ThrowUnlessOk(_name);
        }
    }

    private static string NameOf(Caller account, string store)
    {
        string run = FormattableString.Invariant($"{account.Account} {account.Incarnation} {store}");
        return "imports-done." + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(run)));
    }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(FinishedImport))]
internal sealed partial class FinishedImportContext : JsonSerializerContext;
