using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

/// <summary>
/// A pool's objects, by name. Every member may be called from any thread; calls on one object take effect in the order
/// in which one thread issued them. A write is on all copies' disks when its task completes.
/// </summary>
/// <remarks>
/// Beside what its documentation names, each call may end with an <see cref="ObjectOperationException"/>, whose
/// <see cref="ObjectOperationException.Result"/> says why the cluster refuses: NoSpace, TooLarge, Blocklisted,
/// NoSuchPool if the pool was removed, or IoError if no copy can be read. An object has up to 1 GiB, its name up to
/// <see cref="ObjectId.LongestName"/> bytes of UTF-8.
/// </remarks>
public sealed class StoragePool
{
    /// <summary>The most bytes that are written in one step.</summary>
    public const int LongestWrite = 16 << 20;

    // Longer reads go in pieces, several at a time; each names the version that the first one saw.
    private const int ReadPiece = 4 << 20;
    private const int ReadAttempts = 10;

    private readonly IObjectClient _client;

    internal StoragePool(IObjectClient client, PoolInfo pool)
    {
        _client = client;
        Id = pool.Id;
        Name = pool.Name;
    }

    /// <summary>Its number, which stays when it is renamed.</summary>
    public long Id { get; }

    /// <summary>Its name when it was opened.</summary>
    public string Name { get; }

    private bool HasSeveralTiers => _client.Map?.FindPool(Id) is { Tiering.HasSeveral: true };

    /// <summary>Stores an object, in place of what had that name. Up to <see cref="LongestWrite"/> bytes it is all or
    /// nothing. A longer one is written in pieces: meanwhile, and if that is interrupted, it is shorter; two writers
    /// never leave a mixture.</summary>
    /// <param name="name">The object.</param>
    /// <param name="data">Its bytes; not to be changed until the task completes.</param>
    /// <param name="condition">What must be true of the object before.</param>
    /// <param name="cancellation">Gives up; whether the write happened is then unknown.</param>
    /// <returns>Its version.</returns>
    /// <exception cref="ObjectConflictException">The condition does not hold, or somebody else wrote to the object
    /// between two pieces.</exception>
    public async Task<PgVersion> PutAsync(
        string name,
        ReadOnlyMemory<byte> data,
        WriteCondition condition = default,
        CancellationToken cancellation = default
    )
    {
        int length = Math.Min(data.Length, LongestWrite);
        PgVersion version = await StoreAsync(name, data[..length], condition, cancellation).ConfigureAwait(false);
        using var written = new ObjectPrefix(length < data.Length && HasSeveralTiers);
        for (int offset = length; offset < data.Length; offset += length)
        {
            written.Append(data.Span[(offset - length)..offset]);
            length = Math.Min(data.Length - offset, LongestWrite);
            version = await WriteNextAsync(name, written, version, data.Slice(offset, length), cancellation)
                .ConfigureAwait(false);
        }

        return version;
    }

    /// <summary>Stores what is left of a stream as an object; otherwise as the other overload.</summary>
    /// <param name="name">The object.</param>
    /// <param name="data">Read to its end.</param>
    /// <param name="condition">What must be true of the object before.</param>
    /// <param name="cancellation">Gives up; whether the write happened is then unknown.</param>
    /// <returns>Its version.</returns>
    /// <exception cref="ObjectConflictException">The condition does not hold, or somebody else wrote to the object
    /// between two pieces.</exception>
    public async Task<PgVersion> PutAsync(
        string name,
        Stream data,
        WriteCondition condition = default,
        CancellationToken cancellation = default
    )
    {
        ArgumentNullException.ThrowIfNull(data);
        PageBuffer buffer = BufferPool.Shared.Rent(LongestWrite);
        try
        {
            Memory<byte> memory = buffer.Memory[..LongestWrite];
            int length = await ReadAsync().ConfigureAwait(false);
            PgVersion version = await StoreAsync(name, memory[..length], condition, cancellation).ConfigureAwait(false);
            using var written = new ObjectPrefix(length == LongestWrite && HasSeveralTiers);
            while (length == LongestWrite)
            {
                written.Append(memory.Span);
                length = await ReadAsync().ConfigureAwait(false);
                if (length > 0)
                {
                    version = await WriteNextAsync(name, written, version, memory[..length], cancellation)
                        .ConfigureAwait(false);
                }
            }

            return version;

            ValueTask<int> ReadAsync() => data.ReadAtLeastAsync(memory, LongestWrite, false, cancellation);
        }
        finally
        {
            buffer.Release();
        }
    }

    /// <summary>Reads a whole object, as it was at one moment.</summary>
    /// <param name="name">The object.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Its bytes.</returns>
    /// <exception cref="ObjectNotFoundException">There is no such object.</exception>
    /// <exception cref="ObjectConflictException">A long object changed again and again while it was read.</exception>
    public Task<byte[]> GetAsync(string name, CancellationToken cancellation = default) =>
        RetryAsync(async () =>
        {
            using OperationResult first = await ReadPieceAsync(name, 0, ReadPiece, null, cancellation)
                .ConfigureAwait(false);
            ObjectStat known = first.StatOf(0);
            var whole = new byte[known.Size];
            await ReadRestAsync(name, 0, first, whole, cancellation).ConfigureAwait(false);
            return whole;
        });

    /// <summary>Copies an object to a stream, piece by piece.</summary>
    /// <param name="name">The object.</param>
    /// <param name="destination">Where to.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The object's length in bytes, and its version.</returns>
    /// <exception cref="ObjectNotFoundException">There is no such object; nothing was written to the
    /// stream.</exception>
    /// <exception cref="ObjectConflictException">The object changed meanwhile: what the stream got is the beginning of
    /// the old one.</exception>
    public async Task<ObjectStat> GetAsync(string name, Stream destination, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(destination);
        ObjectStat? known = null;
        using var copied = new ObjectPrefix(HasSeveralTiers);
        while (true)
        {
            using OperationResult result = await ContinueAsync(name, copied, known, ReadNextAsync, cancellation)
                .ConfigureAwait(false);
            known ??= result.StatOf(0);
            BufferSegment data = result.DataOf(1);
            await destination.WriteAsync(data.Memory, cancellation).ConfigureAwait(false);
            if (copied.Length + data.Length >= known.Value.Size)
            {
                return known.Value;
            }

            copied.Append(data.Span);
        }

        Task<OperationResult> ReadNextAsync(ObjectStat? now) =>
            ReadPieceAsync(name, copied.Length, ReadPiece, known = now, cancellation);
    }

    /// <summary>Reads a range of an object, as it was at one moment.</summary>
    /// <param name="name">The object.</param>
    /// <param name="offset">First byte; beyond the end nothing is read.</param>
    /// <param name="destination">Filled from its start.</param>
    /// <param name="cancellation">Gives up; the memory may still change until the task completes.</param>
    /// <returns>Bytes read: fewer than asked for only at the object's end. Holes read as zeroes.</returns>
    /// <exception cref="ObjectNotFoundException">There is no such object.</exception>
    /// <exception cref="ObjectConflictException">The object changed again and again while a range of several MiB was
    /// read.</exception>
    public Task<int> ReadAsync(
        string name,
        long offset,
        Memory<byte> destination,
        CancellationToken cancellation = default
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        return RetryAsync(async () =>
        {
            int length = Math.Min(destination.Length, ReadPiece);
            using OperationResult first = await ReadPieceAsync(name, offset, length, null, cancellation)
                .ConfigureAwait(false);
            int there = (int)Math.Clamp(first.StatOf(0).Size - offset, 0, destination.Length);
            await ReadRestAsync(name, offset, first, destination[..there], cancellation).ConfigureAwait(false);
            return there;
        });
    }

    /// <summary>Writes a range of an object, all or nothing; makes the object if there is none, and makes it longer if
    /// the range ends behind it.</summary>
    /// <param name="name">The object.</param>
    /// <param name="offset">First byte; what lies between the old end and it reads as zeroes.</param>
    /// <param name="data">At most <see cref="LongestWrite"/> bytes; not to be changed until the task completes.</param>
    /// <param name="condition">What must be true of the object before.</param>
    /// <param name="cancellation">Gives up; whether the write happened is then unknown.</param>
    /// <returns>The object's new version.</returns>
    /// <exception cref="ObjectConflictException">The condition does not hold; nothing was written.</exception>
    public Task<PgVersion> WriteAsync(
        string name,
        long offset,
        ReadOnlyMemory<byte> data,
        WriteCondition condition = default,
        CancellationToken cancellation = default
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        return ChangeAsync(name, OperationCode.Write, offset, data, condition, "write to", cancellation);
    }

    /// <summary>Writes at the end of an object, all or nothing; makes the object if there is none.</summary>
    /// <param name="name">The object.</param>
    /// <param name="data">At most <see cref="LongestWrite"/> bytes; not to be changed until the task completes.</param>
    /// <param name="condition">What must be true of the object before.</param>
    /// <param name="cancellation">Gives up; whether the write happened is then unknown.</param>
    /// <returns>The object's new version.</returns>
    /// <exception cref="ObjectConflictException">The condition does not hold; nothing was written.</exception>
    public Task<PgVersion> AppendAsync(
        string name,
        ReadOnlyMemory<byte> data,
        WriteCondition condition = default,
        CancellationToken cancellation = default
    ) => ChangeAsync(name, OperationCode.Append, 0, data, condition, "append to", cancellation);

    /// <summary>Looks an object up.</summary>
    /// <param name="name">The object.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Its length in bytes and its version; null if there is none.</returns>
    public async Task<ObjectStat?> StatAsync(string name, CancellationToken cancellation = default)
    {
        try
        {
            using OperationResult result = await RunAsync(
                    name,
                    new ObjectOperation().Add(OperationCode.Stat),
                    "look up",
                    cancellation
                )
                .ConfigureAwait(false);
            return result.StatOf(0);
        }
        catch (ObjectNotFoundException)
        {
            return null;
        }
    }

    /// <summary>Removes an object; possible also where the cluster is full.</summary>
    /// <param name="name">The object.</param>
    /// <param name="condition">What must be true of the object before.</param>
    /// <param name="cancellation">Gives up; whether it was removed is then unknown.</param>
    /// <returns>False if there was none.</returns>
    /// <exception cref="ObjectConflictException">The condition does not hold; the object is still there.</exception>
    public async Task<bool> DeleteAsync(
        string name,
        WriteCondition condition = default,
        CancellationToken cancellation = default
    )
    {
        var operation = new ObjectOperation();
        condition.AddTo(operation);
        operation.Add(OperationCode.Remove);
        try
        {
            using OperationResult result = await RunAsync(name, operation, "remove", cancellation, condition)
                .ConfigureAwait(false);
            return true;
        }
        catch (ObjectNotFoundException)
        {
            return false;
        }
    }

    /// <summary>Lists the pool's objects, in no order that means anything.</summary>
    /// <param name="prefix">How the names begin; empty for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Their names, each once. Of the objects that come or go meanwhile some may be missing.</returns>
    public async IAsyncEnumerable<string> ListAsync(
        string prefix = "",
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        if (prefix.Length == 0)
        {
            await foreach (ObjectId found in _client.EnumerateObjectsAsync(Id, cancellation).ConfigureAwait(false))
            {
                yield return found.Name;
            }

            yield break;
        }

        // OSDs leave out other names. Measuring leaves out those of which only snapshots' copies are left.
        await foreach (
            StoredStretch stretch in _client
                .EnumerateStoredAsync(Id, prefix, measure: true, cancellation)
                .ConfigureAwait(false)
        )
        {
            foreach (StoredObject found in stretch.Objects)
            {
                if (found.Id.Snapshot == ObjectId.NoSnapshot)
                {
                    yield return found.Id.Name;
                }
            }
        }
    }

    /// <summary>Carries out steps of your own on one object, all or nothing: attributes, omap entries, guards, several
    /// ranges.</summary>
    /// <param name="name">The object.</param>
    /// <param name="operation">The steps; yours again, to be cleared, when the task completes.</param>
    /// <param name="cancellation">Gives up; whether a write happened is then unknown.</param>
    /// <returns>The outcome, to be disposed of. What the cluster refuses is a result, not an exception.</returns>
    public Task<OperationResult> ExecuteAsync(
        string name,
        ObjectOperation operation,
        CancellationToken cancellation = default
    ) => _client.ExecuteAsync(Id, name, operation, cancellation).AsTask();

    private Task<PgVersion> StoreAsync(
        string name,
        ReadOnlyMemory<byte> data,
        WriteCondition condition,
        CancellationToken cancellation
    ) => ChangeAsync(name, OperationCode.WriteFull, 0, data, condition, "store", cancellation);

    private async Task<PgVersion> ChangeAsync(
        string name,
        OperationCode code,
        long offset,
        ReadOnlyMemory<byte> data,
        WriteCondition condition,
        string action,
        CancellationToken cancellation
    )
    {
        if (data.Length > LongestWrite)
        {
            throw new ArgumentOutOfRangeException(
                nameof(data),
                data.Length,
                $"a single write has at most {LongestWrite} bytes; write the rest after it"
            );
        }

        var operation = new ObjectOperation();
        condition.AddTo(operation);
        operation.AddData(code, offset, data.Span);
        using OperationResult result = await RunAsync(name, operation, action, cancellation, condition)
            .ConfigureAwait(false);
        return result.Version;
    }

    private Task<PgVersion> WriteNextAsync(
        string name,
        ObjectPrefix written,
        PgVersion version,
        ReadOnlyMemory<byte> piece,
        CancellationToken cancellation
    ) =>
        ContinueAsync(
            name,
            written,
            new ObjectStat(written.Length, version),
            now => WriteAsync(name, written.Length, piece, WriteCondition.IfVersion(now!.Value.Version), cancellation),
            cancellation
        );

    /// <summary>Writes or reads the next piece of an object, which is guarded by the object's version. If the object
    /// has only moved to another tier, it repeats that with the new version.</summary>
    private async Task<T> ContinueAsync<T>(
        string name,
        ObjectPrefix done,
        ObjectStat? known,
        Func<ObjectStat?, Task<T>> next,
        CancellationToken cancellation
    )
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await next(known).ConfigureAwait(false);
            }
            catch (ObjectConflictException) when (done.MayMove && attempt < ReadAttempts)
            {
                ObjectStat? now = await RetryAsync(() => CompareAsync(name, done, cancellation)).ConfigureAwait(false);
                if (now is null || now.Value.Size != known?.Size)
                {
                    throw;
                }

                known = now;
            }
        }
    }

    /// <summary>Reads an object's beginning again.</summary>
    /// <returns>The object's length and version; null if it begins with other bytes now.</returns>
    private async Task<ObjectStat?> CompareAsync(string name, ObjectPrefix expected, CancellationToken cancellation)
    {
        ObjectStat? known = null;
        using var found = new ObjectPrefix(mayMove: true);
        for (long offset = 0; offset < expected.Length; offset += ReadPiece)
        {
            int length = (int)Math.Min(ReadPiece, expected.Length - offset);
            using OperationResult result = await ReadPieceAsync(name, offset, length, known, cancellation)
                .ConfigureAwait(false);
            known ??= result.StatOf(0);
            found.Append(result.DataOf(1).Span);
        }

        return found.Matches(expected) ? known : null;
    }

    private static async Task<T> RetryAsync<T>(Func<Task<T>> read)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await read().ConfigureAwait(false);
            }
            catch (ObjectConflictException) when (attempt < ReadAttempts)
            {
                // Somebody wrote to it between two pieces: once more.
            }
        }
    }

    /// <summary>Fills memory from the first piece of a range and, if that is not all, from the ones after it.</summary>
    private async Task ReadRestAsync(
        string name,
        long start,
        OperationResult first,
        Memory<byte> destination,
        CancellationToken cancellation
    )
    {
        ObjectStat known = first.StatOf(0);
        BufferSegment data = first.DataOf(1);
        data.Span.CopyTo(destination.Span);
        var rest = new List<Task>();
        for (int done = data.Length; done < destination.Length; done += ReadPiece)
        {
            rest.Add(CopyAsync(done, Math.Min(ReadPiece, destination.Length - done)));
        }

        await Task.WhenAll(rest).ConfigureAwait(false);

        async Task CopyAsync(int done, int length)
        {
            using OperationResult result = await ReadPieceAsync(name, start + done, length, known, cancellation)
                .ConfigureAwait(false);
            result.DataOf(1).Span.CopyTo(destination.Span[done..]);
        }
    }

    /// <summary>Reads a piece of an object that is to be the same as before; step 1 has the data.</summary>
    private Task<OperationResult> ReadPieceAsync(
        string name,
        long offset,
        int length,
        ObjectStat? known,
        CancellationToken cancellation
    )
    {
        var operation = new ObjectOperation();
        WriteCondition condition = known is { } before ? WriteCondition.IfVersion(before.Version) : default;
        if (known is null)
        {
            operation.Add(OperationCode.Stat);
        }

        condition.AddTo(operation);
        operation.Add(OperationCode.Read, offset, length);
        return RunAsync(name, operation, $"read {length} bytes at {offset} of", cancellation, condition);
    }

    /// <summary>Carries out an operation of ours, and throws if it is refused.</summary>
    private async Task<OperationResult> RunAsync(
        string name,
        ObjectOperation operation,
        string action,
        CancellationToken cancellation,
        WriteCondition condition = default
    )
    {
        OperationResult result;
        try
        {
            var context = new OperationContext(EvenIfFull: operation.IsWrite && operation.DataLength == 0);
            result = await _client.ExecuteAsync(Id, name, operation, context, cancellation).ConfigureAwait(false);
        }
        finally
        {
            operation.Clear();
        }

        ResultCode code = result.Result;
        if (code == ResultCode.Ok)
        {
            return result;
        }

        result.Dispose();
        throw code switch
        {
            ResultCode.NotFound when condition != WriteCondition.IfExists => new ObjectNotFoundException(
                $"pool {Name} has no object '{name}'"
            ),
            ResultCode.NotFound or ResultCode.Exists or ResultCode.GuardFailed => new ObjectConflictException(
                $"cannot {action} object '{name}' of pool {Name}: {condition} was expected, and it is not so"
            ),
            _ => new ObjectOperationException(
                code,
                $"cannot {action} object '{name}' of pool {Name}: {Describe(code)}"
            ),
        };
    }

    private static string Describe(ResultCode code) =>
        code switch
        {
            ResultCode.NoSpace =>
                "the cluster or a disk is full, or the pool is at its quota; remove something, or add "
                    + "OSDs (see 'storage df')",
            ResultCode.TooLarge => "the object would be larger than an object may be",
            ResultCode.Blocklisted => "this client was shut out by an operator ('storage blocklist ls'); connect anew",
            ResultCode.NoSuchPool => "the pool was removed",
            ResultCode.IoError => "no copy of it can be read; 'storage health --detail' tells more",
            _ => OperationResult.Describe(code),
        };
}
