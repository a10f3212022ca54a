using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Import;

/// <summary>
/// One command's hold on the record of an import. Each write replaces the record's attribute <c>revision</c>, and is
/// carried out only if that is what this command saw last. So a new command takes an import over at once, whether the
/// earlier one was killed or still runs, and the earlier one stops at its next write. The steps in between bear being
/// done twice.
/// </summary>
internal sealed class ImportClaim(Pool pool, BucketRecord bucket)
{
    private const string Revision = "revision";
    private readonly string _name = ImportSources.Prefix + bucket.Id;
    private string _revision = "";

    /// <summary>The record as this command wrote it last.</summary>
    internal ImportSource Source { get; private set; } = null!;

    /// <summary>Reads the record; null if the bucket is not being imported.</summary>
    internal async ValueTask<ImportSource?> ReadAsync(CancellationToken cancellation)
    {
        _revision = await ReadRevisionAsync(cancellation);
        return await pool.ReadWholeAsync(_name, cancellation) is { } data
            ? Json.Read(data, RecordContext.Default.ImportSource)
            : null;
    }

    /// <summary>Writes the record, unless another command has written it since this one read or wrote it.</summary>
    internal async ValueTask<bool> TryWriteAsync(ImportSource source, CancellationToken cancellation)
    {
        if (_revision.Length == 0)
        {
            await new WorkLists(pool).AddAsync([WorkLists.EntryOf(WorkLists.Imports, bucket.Id)], cancellation);
        }

        string next = RandomText.Hex(16);
        using var operation = new PooledOperation();
        operation.Value.AddAttribute(OperationCode.CompareAttribute, Revision, Encoding.UTF8.GetBytes(_revision));
        operation.Value.AddData(
            OperationCode.WriteFull,
            0,
            Json.Write(source, RecordContext.Default.ImportSource).AsSpan()
        );
        operation.Value.AddAttribute(OperationCode.SetAttribute, Revision, Encoding.UTF8.GetBytes(next));
        PoolResult result = await pool.ExecuteAsync(_name, operation.Value, cancellation);
        if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
        {
            result.ThrowUnlessOk(_name);
        }
        else if (await ReadRevisionAsync(cancellation) != next) // else our own write was carried out twice
        {
            return false;
        }

        (_revision, Source) = (next, source);
        return true;
    }

    /// <summary>Writes the record.</summary>
    /// <exception cref="InvalidOperationException">Another command has taken the import over.</exception>
    internal async ValueTask WriteAsync(ImportSource source, CancellationToken cancellation)
    {
        if (!await TryWriteAsync(source, cancellation))
        {
            throw TakenOver();
        }
    }

    internal static InvalidOperationException TakenOver() =>
        new("Another command has taken this import over, or the bucket was removed. This command stops.");

    private async ValueTask<string> ReadRevisionAsync(CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, Revision);
        using OperationResult result = await pool.RunAsync(_name, operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return "";
        }

        PoolResult.ThrowUnlessOk(result.Result, _name);
        return Encoding.UTF8.GetString(result.InlineOf(0));
    }
}
