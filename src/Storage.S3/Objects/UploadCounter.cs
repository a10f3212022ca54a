using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Users;

namespace Storage.S3.Objects;

/// <summary>
/// The bytes that a multipart upload stores. A part that was replaced counts too, because it stays until the upload
/// ends. The counter stands in the upload's own object, since the operation that commits a part changes only that. It
/// has the form of <see cref="ShardCounters"/>; its first number is 1 if it has been there since the upload began.
/// </summary>
internal static class UploadCounter
{
    /// <summary>Adds the step that begins the counter to the operation that makes an upload's object.</summary>
    internal static void AddBeginning(ObjectOperation operation) =>
        operation
            .Add(OperationCode.CompareOmap, key: ShardCounters.Total)
            .Add(OperationCode.SetOmap, key: ShardCounters.Total, value: ValueOf(0));

    /// <summary>Adds the step that counts a part to the operation that commits it.</summary>
    internal static void AddPart(ObjectOperation operation, long bytes) =>
        ShardCounters.Add(operation, ShardCounters.Total, new QuotaAmount(0, bytes));

    /// <summary>Finds out how many bytes an upload stores.</summary>
    /// <param name="index">The pool of indexes.</param>
    /// <param name="upload">The name of the upload's object.</param>
    /// <param name="trusts">Whether to use its counter, if it has one; else its parts are read.</param>
    /// <param name="cancellation">Gives up.</param>
    internal static async Task<long> ReadAsync(
        Pool index,
        string upload,
        bool trusts,
        CancellationToken cancellation
    ) =>
        (trusts ? await FindAsync(index, upload, cancellation) : null)
        ?? await Multipart
            .AllDataAsync(index, upload, cancellation)
            .Select(data => Math.Max(0, data.Size))
            .SumAsync(cancellation);

    /// <summary>Makes an upload's counter say what its parts do, unless a part is committed meanwhile.</summary>
    /// <returns>The bytes that were added to it.</returns>
    internal static async ValueTask<long> CorrectAsync(Pool index, string upload, CancellationToken cancellation)
    {
        if (await FindAsync(index, upload, cancellation) is not { } counted)
        {
            return 0;
        }

        long stored = await ReadAsync(index, upload, trusts: false, cancellation);
        if (stored == counted)
        {
            return 0;
        }

        ObjectOperation correct = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: ShardCounters.Total, value: ValueOf(counted))
            .Add(OperationCode.SetOmap, key: ShardCounters.Total, value: ValueOf(stored));
        PoolResult result = await index.ExecuteAsync(upload, correct, cancellation, evenIfFull: true);
        if (result.Code == ResultCode.GuardFailed)
        {
            return 0;
        }

        result.ThrowUnlessOk(upload);
        return stored - counted;
    }

    private static async ValueTask<long?> FindAsync(Pool index, string upload, CancellationToken cancellation) =>
        await index.GetOmapAsync(upload, ShardCounters.Total.ToArray(), cancellation) is { } value
        && ShardCounters.Decode(value) is { Objects: 1 } counter
            ? counter.Bytes
            : null;

    private static byte[] ValueOf(long bytes) => ShardCounters.Encode(new QuotaAmount(1, bytes));
}
