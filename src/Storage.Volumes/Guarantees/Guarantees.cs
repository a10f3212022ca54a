using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// What a pool can do, and what it has promised to volumes. Omap of its object <c>volume_guarantees</c>, each value a
/// <see cref="HeaderNumber"/>: <c>capacity</c>, <c>revision</c>, and <c>volume/ID</c> for each promise. An entry is
/// never below what the volume's header says, so no interruption lets more be promised than there is.
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="pool">The pool's id.</param>
public sealed class Guarantees(VolumeStore store, long pool)
{
    /// <summary>A longer request counts as several operations.</summary>
    internal const int OperationBytes = 16 << 10;

    private const string ObjectName = "volume_guarantees";
    private const string Capacity = "capacity";
    private const string Revision = "revision";
    private const string Volumes = "volume/";

    /// <summary>Operations a second that may be promised in all; 0 if that was never measured.</summary>
    public async ValueTask<long> GetCapacityAsync(CancellationToken cancellation = default) =>
        (await ReadAsync(cancellation)).GetValueOrDefault(Capacity);

    /// <summary>Operations a second that may be promised in all, and those that are promised.</summary>
    public async ValueTask<(long Capacity, long Promised)> GetBalanceAsync(CancellationToken cancellation = default)
    {
        Dictionary<string, long> book = await ReadAsync(cancellation);
        return (
            book.GetValueOrDefault(Capacity),
            book.Where(entry => entry.Key.StartsWith(Volumes, StringComparison.Ordinal)).Sum(entry => entry.Value)
        );
    }

    /// <summary>Notes what may be promised in all. Promises that were given stay.</summary>
    public async ValueTask SetCapacityAsync(long operations, CancellationToken cancellation = default) =>
        await TryChangeAsync(Put(new ObjectOperation(), Capacity, operations), cancellation);

    /// <summary>Promises a volume a number of operations a second, in place of what it had.</summary>
    /// <param name="name">A volume of the pool.</param>
    /// <param name="operations">0 takes the promise back.</param>
    /// <param name="cancellation">Gives up; repeat it then.</param>
    /// <exception cref="VolumeException">No such volume, or the pool has not so much left.</exception>
    public async ValueTask PromiseAsync(VolumeName name, long operations, CancellationToken cancellation = default)
    {
        VolumeInfo volume = await store.GetAsync(name, cancellation);
        VolumeGuards.RefuseMoved(volume);
        await store.Settings.ExpectSettingsAsync(name, cancellation);
        bool rises = operations > volume.GuaranteedOperations;
        while (rises && !await TryReserveAsync(volume, operations, cancellation))
        {
            // Somebody else was promised something meanwhile: count again.
        }

        await store.Settings.SetNumberAsync(name, VolumeInfo.GuaranteeAttribute, operations, cancellation);
        if (!rises)
        {
            await TryChangeAsync(Put(new ObjectOperation(), Volumes + volume.Id, operations), cancellation);
        }

        await store.Wishes.RefreshAsync(volume with { GuaranteedOperations = operations }, cancellation);
    }

    /// <summary>The ids of the volumes that may have a promise. Some of them may have been removed.</summary>
    internal async ValueTask<HashSet<string>> ListAsync(CancellationToken cancellation) =>
        [
            .. (await ReadAsync(cancellation))
                .Keys.Where(key => key.StartsWith(Volumes, StringComparison.Ordinal))
                .Select(key => key[Volumes.Length..]),
        ];

    private async ValueTask<bool> TryReserveAsync(VolumeInfo volume, long operations, CancellationToken cancellation)
    {
        Dictionary<string, long> book = await ReadAsync(cancellation);
        long revision = book.GetValueOrDefault(Revision);
        ObjectOperation change = new ObjectOperation().Add(
            OperationCode.CompareOmap,
            key: Encoding.UTF8.GetBytes(Revision),
            value: HeaderNumber.Encode((ulong)revision)
        );
        long others = 0;
        foreach ((string key, long promised) in book)
        {
            if (!key.StartsWith(Volumes, StringComparison.Ordinal) || key == Volumes + volume.Id)
            {
                continue;
            }

            string id = key[Volumes.Length..];
            if (await store.Headers.ReadHeaderAsync(pool, volume.Name with { Name = id }, id, cancellation) is null)
            {
                Put(change, key, 0);
            }
            else
            {
                others += promised;
            }
        }

        long capacity = book.GetValueOrDefault(Capacity);
        if (operations > capacity - others)
        {
            throw new VolumeException(
                VolumeProblem.Full,
                $"pool {volume.Name.Pool} can promise {capacity} operations a second, and other volumes have {others} "
                    + $"(those in the trash too): {Math.Max(0, capacity - others)} are left. If the pool has become "
                    + "faster, add --measure"
            );
        }

        return await TryChangeAsync(
            Put(Put(change, Volumes + volume.Id, operations), Revision, revision + 1),
            cancellation
        );
    }

    private async ValueTask<Dictionary<string, long>> ReadAsync(CancellationToken cancellation) =>
        (await store.Client.ReadOmapAsync(pool, ObjectName, "read the pool's guarantees", cancellation)).ToDictionary(
            entry => entry.Key,
            entry => (long)HeaderNumber.Decode(entry.Value),
            StringComparer.Ordinal
        );

    private static ObjectOperation Put(ObjectOperation operation, string key, long number) =>
        operation.Add(
            number == 0 ? OperationCode.RemoveOmap : OperationCode.SetOmap,
            key: Encoding.UTF8.GetBytes(key),
            value: HeaderNumber.Encode((ulong)number)
        );

    private async ValueTask<bool> TryChangeAsync(ObjectOperation change, CancellationToken cancellation)
    {
        using OperationResult result = await store.Client.ExecuteAsync(
            pool,
            ObjectName,
            change,
            new OperationContext(EvenIfFull: true),
            cancellation
        );
        if (result.Result != ResultCode.GuardFailed)
        {
            result.ThrowIfFailed("change the pool's guarantees");
        }

        return result.IsOk;
    }
}
