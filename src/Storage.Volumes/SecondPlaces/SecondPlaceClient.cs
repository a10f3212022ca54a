using System.Collections.Concurrent;
using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Keeps volumes' headers and a pool's <see cref="TablesIn"/> in two PGs, unseen by the code that uses them. Each
/// operation on such a record begins with a step that reads its <see cref="SecondPlace.VouchedAttribute"/>. If that is
/// missing, the record is restored from its second place first, so a loss is never taken for absence. A change is
/// answered when both places have it. Open volumes send their data past this class.
/// </summary>
/// <param name="store">Gives the clock, the randomness and the identity's limits.</param>
/// <param name="inner">The client.</param>
internal sealed class SecondPlaceClient(VolumeStore store, IObjectClient inner) : ForwardingClient(inner)
{
    private const int MostRemembered = 100_000;

    // How long a reader waits for a second place whose PG may be down.
    private static readonly TimeSpan s_readersPatience = TimeSpan.FromSeconds(2);

    /// <summary>The records that had no second place in an epoch. They cannot get one and lose their first within that
    /// epoch. The stores of one process share it.</summary>
    public ConcurrentDictionary<(long Pool, string Name), Epoch> Singles { get; set; } = [];

    /// <summary>The client that it stands before.</summary>
    public IObjectClient Inner { get; } = inner;

    /// <summary>Whether records have second places at the cluster's format level.</summary>
    public bool IsOn => Map?.Level >= FormatLevel.SecondPlaces;

    /// <summary>The client behind one of these; any other as it is.</summary>
    public static IObjectClient Behind(IObjectClient client) => client is SecondPlaceClient own ? own.Inner : client;

    /// <summary>The records that each pool has beside its volumes' headers.</summary>
    public static string[] TablesIn(ClusterMap map) =>
        [
            VolumeObjects.Directory,
            OperatorObjects.NameIn(map, OperatorObjects.BlockTargets),
            OperatorObjects.NameIn(map, OperatorObjects.Schedules),
            OperatorObjects.NameIn(map, OperatorObjects.Targets),
        ];

    /// <inheritdoc/>
    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) =>
        Map is null ? RunWithMapAsync(new Call(pool, objectName, operation, context, cancellation))
        : IsOnRecord(objectName, operation) ? RunAsync(new Call(pool, objectName, operation, context, cancellation))
        : Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);

    /// <inheritdoc cref="RecordPlaces.RepairAsync"/>
    public ValueTask RepairAsync(long pool, string record, CancellationToken cancellation, bool withEntries = true)
    {
        Singles.TryRemove((pool, record), out _);
        return IsOn ? PlacesOf(pool, record, cancellation).RepairAsync(withEntries) : default;
    }

    /// <summary>A reader has met a change of a header whose writer may have died before it reached the second place.
    /// The reader copies it, since it is about to rely on it. If it cannot, the gateways' next round does.</summary>
    public async ValueTask SaveForReaderAsync(long pool, string header, CancellationToken cancellation)
    {
        using var patience = new CancellationTokenSource(s_readersPatience, store.Time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, cancellation);
        try
        {
            await PlacesOf(pool, header, either.Token).SaveAsync(withEntries: false);
        }
        catch (Exception e)
            when (e is ObjectOperationException { Result: ResultCode.NotPermitted or ResultCode.IoError }
                || (e is OperationCanceledException && !cancellation.IsCancellationRequested)
            )
        {
            // The identity may only read, or the second place's PG does not serve.
        }
    }

    // A store may be made on a client that leads through another store's.
    private static bool IsWrapped(ObjectOperation operation)
    {
        var steps = new WireReader(operation.EncodedSteps);
        return operation.Count > 0 && Ascii.Equals(OperationStep.Decode(ref steps).Key, SecondPlace.VouchedAttribute);
    }

    private static ObjectOperation Append(ObjectOperation before, ObjectOperation operation)
    {
        var steps = new WireReader(operation.EncodedSteps);
        for (int i = 0; i < operation.Count; i++)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            before.Add(step.Code, step.Offset, step.Length, step.Key, step.Value);
        }

        return before;
    }

    // The answers to the caller's steps, which follow one step of ours.
    private static OperationResult AnswersOf(Call call, OperationResult result)
    {
        var steps = new WireWriter(256);
        int count = Math.Clamp(result.StepCount - 1, 0, call.Operation.Count);
        for (int i = 1; i <= count; i++)
        {
            OperationReply.EncodeStep(steps, result.ResultOf(i), result.DataOf(i).Length, result.InlineOf(i));
        }

        return OperationResult.Create(result.Result, result.Version, count, steps.WrittenSpan, result.AllData);
    }

    private bool IsOnRecord(string name, ObjectOperation operation) =>
        IsRecord(name) && operation.DataLength == 0 && !IsWrapped(operation);

    private bool IsRecord(string name) =>
        IsOn
        && (
            VolumeObjects.TryParseHeader(name, out _)
            || name == VolumeObjects.Directory
            || (OperatorObjects.Contains(name) && TablesIn(Map!).Contains(name))
        );

    private RecordPlaces PlacesOf(long pool, string record, CancellationToken cancellation) =>
        new(Inner, pool, record, Draw, cancellation);

    private byte[] Draw() => HeaderNumber.Encode(store.NewNumber());

    private ValueTask<OperationResult> SendAsync(Call call, ObjectOperation operation, string? name = null) =>
        Inner.ExecuteAsync(call.Pool, name ?? call.Name, operation, call.Context, call.Cancellation);

    // Only the map tells whether there are second places.
    private async ValueTask<OperationResult> RunWithMapAsync(Call call)
    {
        await WaitForMapAsync(Epoch.None, call.Cancellation);
        return await (IsOnRecord(call.Name, call.Operation) ? RunAsync(call) : SendAsync(call, call.Operation));
    }

    private async ValueTask<OperationResult> RunAsync(Call call)
    {
        var change = new RecordChange(call.Operation);
        RecordPlaces places = PlacesOf(call.Pool, call.Name, call.Cancellation);
        bool isSingle = Singles.TryGetValue((call.Pool, call.Name), out Epoch epoch) && epoch == Map!.Epoch;
        if (isSingle && (change.IsKept || change.Removes))
        {
            isSingle = false;
            Singles.TryRemove((call.Pool, call.Name), out _);
        }

        try
        {
            return change.Removes ? await RemoveAsync(call, places)
                : isSingle ? await SendAsync(call, call.Operation)
                : await RunVouchedAsync(call, change, places);
        }
        catch (ObjectOperationException e)
        {
            return OperationResult.Create(e.Result); // what the cluster refuses is a result
        }
    }

    // The second place goes first, or a reader would restore the record. A copy may have made it again meanwhile.
    private async ValueTask<OperationResult> RemoveAsync(Call call, RecordPlaces places)
    {
        await RemoveSecondAsync();
        using OperationResult result = await SendAsync(call, call.Operation);
        await (result.Result is ResultCode.Ok or ResultCode.NotFound ? RemoveSecondAsync() : default);
        return OperationResult.Create(result.Result);

        async ValueTask RemoveSecondAsync()
        {
            var remove = new ObjectOperation().Add(OperationCode.Remove);
            using OperationResult gone = await SendAsync(call, remove, places.Second);
            ObjectCalls.ThrowUnless(gone.Result is ResultCode.Ok or ResultCode.NotFound, gone.Result, "remove it");
        }
    }

    private async ValueTask<OperationResult> RunVouchedAsync(Call call, RecordChange change, RecordPlaces places)
    {
        bool isTenant = store.Tenant.IsConfined(call.Pool, Access.Write);
        for (bool isNew = change.ExpectsMissing; ; )
        {
            // Either the voucher is read, or it is known to be missing in both places and this operation sets one.
            byte[]? drawn = isNew ? Draw() : null;
            using OperationResult result = await SendAsync(call, Wrap(call, change, places.IsHeader, drawn));
            if (result.StepCount > 1 || result.Result != (isNew ? ResultCode.GuardFailed : ResultCode.NotFound))
            {
                // A table's writer whose guard fails may have found its own work in the way, from an earlier try.
                bool saves = result.IsOk || (result.Result == ResultCode.GuardFailed && !places.IsHeader);
                if (change.IsKept && saves && result.StepCount > 0)
                {
                    byte[]? voucher = result.IsOk ? drawn ?? result.InlineOf(0).ToArray() : null;
                    await SaveAsync(change, places, voucher, isTenant);
                }

                return AnswersOf(call, result);
            }

            Epoch epoch = Map!.Epoch;
            if (isNew)
            {
                isNew = false; // somebody else was faster
            }
            else if (await places.IsSecondVouchedAsync())
            {
                if (!await TryRestoreAsync(call, places))
                {
                    return await SendAsync(call, call.Operation, places.Second);
                }
            }
            else if (change is { IsKept: true, MayCreate: true } && (places.IsHeader || !isTenant))
            {
                isNew = true;
            }
            else
            {
                Remember(call, epoch);
                return await SendAsync(call, call.Operation);
            }
        }
    }

    private ObjectOperation Wrap(Call call, RecordChange change, bool isHeader, byte[]? newVoucher)
    {
        OperationCode guard = newVoucher is null ? OperationCode.GetAttribute : OperationCode.CompareAttribute;
        ObjectOperation wrapped = Append(
            new ObjectOperation().AddAttribute(guard, SecondPlace.VouchedAttribute),
            call.Operation
        );
        if (newVoucher is not null)
        {
            wrapped.AddAttribute(OperationCode.SetAttribute, SecondPlace.VouchedAttribute, newVoucher);
        }

        if (!isHeader || change.ChangesOnlyClones)
        {
            return wrapped;
        }

        if (change.IsKept)
        {
            wrapped.AddAttribute(OperationCode.SetAttribute, RecordChange.UnsavedAttribute, Draw());
        }

        return change.ChangesEntries
            ? wrapped.AddAttribute(OperationCode.SetAttribute, RecordChange.UnsavedEntriesAttribute, [1])
            : wrapped;
    }

    // False for a reader that may not write, and has to read the second place itself.
    private static async ValueTask<bool> TryRestoreAsync(Call call, RecordPlaces places)
    {
        try
        {
            await places.RestoreAsync();
            return true;
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted && !call.Operation.IsWrite)
        {
            return false;
        }
    }

    // The voucher is that of the first place when it took the change; null if it has refused it.
    private static async ValueTask SaveAsync(RecordChange change, RecordPlaces places, byte[]? voucher, bool isTenant)
    {
        byte[]? now;
        try
        {
            // Of its namespace a tenant changes only a counter, and it may not list that key.
            IEnumerable<string>? keys =
                places.IsHeader && !change.ChangesOnlyClones ? null : await KeysOfAsync(change, places);
            now = keys is null
                ? await places.SaveAsync(change.ChangesEntries)
                : await places.SaveAsync(
                    [
                        .. keys.Where(key =>
                            !isTenant || !key.StartsWith(VolumeNamespace.Keys, StringComparison.Ordinal)
                        ),
                    ],
                    mayReadAll: !isTenant || places.IsHeader
                );
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted && isTenant)
        {
            return; // the second place lacks something that only an operator may write: a gateway copies both
        }

        // The first place was lost with the change before that was copied, unless the record was removed since.
        if (
            voucher is not null
            && !voucher.AsSpan().SequenceEqual(now)
            && (now is not null || await places.IsSecondVouchedAsync())
        )
        {
            throw new ObjectOperationException(ResultCode.InDoubt, "the record's PG was lost during the change");
        }
    }

    // Null if they are too many to be copied one by one.
    private static async ValueTask<IEnumerable<string>?> KeysOfAsync(RecordChange change, RecordPlaces places) =>
        change.Keys is null || change.RemovedPrefix is null ? change.Keys
        : await places.ListSecondAsync(change.RemovedPrefix, RecordChange.MostKeys) is { } removed
            ? change.Keys.Union(removed)
        : null;

    private void Remember(Call call, Epoch epoch)
    {
        if (Singles.Count >= MostRemembered)
        {
            Singles.Clear();
        }

        Singles[(call.Pool, call.Name)] = epoch;
    }

    private readonly record struct Call(
        long Pool,
        string Name,
        ObjectOperation Operation,
        OperationContext Context,
        CancellationToken Cancellation
    );
}
