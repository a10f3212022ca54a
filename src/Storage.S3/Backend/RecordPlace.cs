using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.S3.Backend;

/// <summary>One of the two places of a <see cref="KeptRecord"/>, or an index shard, as it was at one moment. Each
/// change through it is carried out only while the object is still in that state.</summary>
internal sealed class RecordPlace
{
    /// <summary>Of a first place: the omap keys that its last change has touched. Empty if all have to be
    /// copied.</summary>
    internal const string TouchedAttribute = "touched";

    /// <summary>Of a second place: the token of the last time that the first place was restored from it.</summary>
    internal const string RestoredAttribute = "restored";

    private const int LargestData = 4 << 20;
    private const int PageSize = 1000;

    private readonly Pool _pool;
    private readonly Dictionary<string, byte[]> _attributes;

    private RecordPlace(Pool pool, string name, Dictionary<string, byte[]>? attributes)
    {
        (_pool, Name, _attributes) = (pool, name, attributes ?? []);
        State = attributes is null ? null : TextOf(BucketObjects.StateAttribute);
    }

    internal string Name { get; }

    /// <summary>Null if there is no such object; empty if it has no state.</summary>
    internal string? State { get; }

    /// <summary>The first word of the state.</summary>
    internal string? Stage => State?.Split(' ')[0];

    /// <summary>The last word of the state.</summary>
    internal string Token => State?.Split(' ')[^1] ?? "";

    internal bool IsOlder => State is BucketObjects.OlderCopy or BucketObjects.Outdated;

    // The attributes that belong to the record itself.
    private IEnumerable<KeyValuePair<string, byte[]>> Own =>
        _attributes
            .Where(one => one.Key is not (BucketObjects.StateAttribute or TouchedAttribute or RestoredAttribute))
            .OrderBy(one => one.Key, StringComparer.Ordinal);

    /// <summary>The name of a record's second place. The lowest bit of a name's hash is the lowest bit of its PG's
    /// number, however many PGs a pool has. So the two places lie in different PGs, also after splits.</summary>
    internal static string SecondNameOf(string record) =>
        SecondPlace.Choose(record, number =>
            string.Create(CultureInfo.InvariantCulture, $"{BucketObjects.CopyPrefix}{number}.{record}")
        );

    /// <summary>The record that an object is the second place of; for any other object, its own name.</summary>
    internal static string RecordOf(string name) =>
        name.StartsWith(BucketObjects.CopyPrefix, StringComparison.Ordinal)
        && name.Split('.', 3) is [_, _, var record]
        && BucketObjects.IsRecord(record)
            ? record
            : name;

    /// <summary>Reads an object's attributes.</summary>
    internal static async ValueTask<RecordPlace> LookAsync(Pool pool, string name, CancellationToken cancellation)
    {
        for (bool isTouched = false; ; isTouched = true)
        {
            ObjectOperation look = new ObjectOperation().Add(OperationCode.GetAttributes);
            using OperationResult result = await pool.RunPlainAsync(name, look, cancellation);
            if (result.Result == ResultCode.NotFound)
            {
                return new RecordPlace(pool, name, null);
            }

            if (result.Result != ResultCode.IoError || isTouched)
            {
                PoolResult.ThrowUnlessOk(result.Result, name);
                return new RecordPlace(pool, name, result.AttributesOf(0));
            }

            await TouchAsync(pool, name, cancellation);
        }
    }

    /// <summary>Sends an object a write that changes nothing. A PG with a <see cref="LostLog"/> refuses to read an
    /// older version until a write has made it mark that version.</summary>
    internal static async ValueTask TouchAsync(Pool pool, string name, CancellationToken cancellation)
    {
        ObjectOperation touch = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .Add(OperationCode.AssertMissing)
            .Add(OperationCode.Create);
        using OperationResult result = await pool.RunPlainAsync(name, touch, cancellation, evenIfFull: true);
        if (result.Result is not (ResultCode.NotFound or ResultCode.Exists))
        {
            PoolResult.ThrowUnlessOk(result.Result, name);
        }
    }

    /// <summary>Begins an operation that is carried out only in a state, which takes two steps.</summary>
    internal static ObjectOperation While(string? state) =>
        new ObjectOperation()
            .Add(state is null ? OperationCode.AssertMissing : OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, BucketObjects.StateAttribute, Bytes(state ?? ""));

    /// <summary>Adds the step that sets the state.</summary>
    internal static ObjectOperation Become(ObjectOperation operation, string state) =>
        operation.AddAttribute(OperationCode.SetAttribute, BucketObjects.StateAttribute, Bytes(state));

    internal byte[] BytesOf(string attribute) => _attributes.GetValueOrDefault(attribute, []);

    internal string TextOf(string attribute) => Encoding.UTF8.GetString(BytesOf(attribute));

    /// <summary>Whether the object is still in its state.</summary>
    internal ValueTask<bool> HoldsAsync(CancellationToken cancellation) => TryAsync(While(State), cancellation);

    /// <summary>Gives the object another state; false if it has left this one.</summary>
    internal ValueTask<bool> TryTurnAsync(string state, CancellationToken cancellation) =>
        TryAsync(
            Become(While(State), state).AddAttribute(OperationCode.RemoveAttribute, TouchedAttribute),
            cancellation
        );

    /// <summary>Gives a second place another state, and notes that the first place is restored from it.</summary>
    internal ValueTask<bool> TryLendAsync(string state, string token, CancellationToken cancellation) =>
        TryAsync(
            Become(While(State), state).AddAttribute(OperationCode.SetAttribute, RestoredAttribute, Bytes(token)),
            cancellation
        );

    internal ValueTask<bool> TryRemoveAsync(CancellationToken cancellation) =>
        TryAsync(While(State).Add(OperationCode.Remove), cancellation);

    /// <summary>The object's data; null if it has left its state.</summary>
    internal async ValueTask<byte[]?> ReadDataAsync(CancellationToken cancellation) =>
        (await ReadPageAsync([], cancellation))?.Data;

    /// <summary>Makes the object equal to another one, which does not change while it is in its state.</summary>
    /// <param name="source">Was looked at, or is checked here, after this object was looked at.</param>
    /// <param name="filling">The state between two pages. All who do the same work name the same.</param>
    /// <param name="done">The state at the end.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if one of the two has left its state.</returns>
    internal async ValueTask<bool> TryFillAsync(
        RecordPlace source,
        string filling,
        string done,
        CancellationToken cancellation
    )
    {
        string? state = State;
        for (byte[] from = []; await source.ReadPageAsync(from, cancellation) is var (data, page); state = filling)
        {
            ObjectOperation write = While(state);
            if (state != filling)
            {
                AddContent(write.Add(OperationCode.Remove), source, data);
            }

            foreach ((byte[] key, byte[] value) in page.Entries)
            {
                write.Add(OperationCode.SetOmap, key: key, value: value);
            }

            bool isWritten = await TryAsync(Become(write, page.More ? filling : done), cancellation);
            if (!isWritten || !page.More)
            {
                return isWritten;
            }

            from = page.NextKey();
        }

        return false;
    }

    /// <summary>The same for an object that differs only in its data, its attributes and some omap entries.</summary>
    internal async ValueTask<bool> TryUpdateAsync(
        RecordPlace source,
        List<byte[]> keys,
        string done,
        CancellationToken cancellation
    )
    {
        ObjectOperation read = While(source.State).Add(OperationCode.Read, 0, LargestData);
        int first = read.Count;

        // Lists, since a step that finds nothing would end the operation.
        keys.ForEach(key => read.Add(OperationCode.ListOmap, length: 1, key: key));
        using OperationResult result = await _pool.RunPlainAsync(source.Name, read, cancellation);
        if (!IsDone(result.Result, source.Name))
        {
            return false;
        }

        ObjectOperation write = While(State);
        foreach ((string name, _) in Own)
        {
            write.AddAttribute(OperationCode.RemoveAttribute, name);
        }

        AddContent(write, source, result.DataOf(first - 1).Span);
        for (int i = 0; i < keys.Count; i++)
        {
            if (result.OmapOf(first + i).Entries is [var (key, value)] && key.AsSpan().SequenceEqual(keys[i]))
            {
                write.Add(OperationCode.SetOmap, key: key, value: value);
            }
            else
            {
                write.Add(OperationCode.RemoveOmap, key: keys[i]);
            }
        }

        return await TryAsync(Become(write, done), cancellation);
    }

    /// <summary>Whether two places have the same record. False also if one of them has left its state, or has bytes
    /// that are lost.</summary>
    internal async ValueTask<bool> IsSameAsAsync(RecordPlace other, CancellationToken cancellation)
    {
        bool isSame =
            Own.Select(one => one.Key).SequenceEqual(other.Own.Select(one => one.Key))
            && Own.All(one => one.Value.AsSpan().SequenceEqual(other.BytesOf(one.Key)));
        for (byte[] from = []; isSame; )
        {
            if (
                await ReadPageAsync(from, cancellation, passesLoss: true) is not var (data, page)
                || await other.ReadPageAsync(from, cancellation, passesLoss: true) is not var (otherData, otherPage)
            )
            {
                return false;
            }

            isSame =
                data.AsSpan().SequenceEqual(otherData)
                && (page.More, page.Entries.Count) == (otherPage.More, otherPage.Entries.Count)
                && page.Entries.Zip(otherPage.Entries)
                    .All(pair =>
                        pair.First.Key.AsSpan().SequenceEqual(pair.Second.Key)
                        && pair.First.Value.AsSpan().SequenceEqual(pair.Second.Value)
                    );
            if (!page.More)
            {
                break;
            }

            from = page.NextKey();
        }

        return isSame;
    }

    private void AddContent(ObjectOperation write, RecordPlace source, ReadOnlySpan<byte> data)
    {
        _ = data.IsEmpty ? write.Add(OperationCode.Truncate) : write.AddData(OperationCode.WriteFull, 0, data);
        foreach ((string name, byte[] value) in source.Own)
        {
            write.AddAttribute(OperationCode.SetAttribute, name, value);
        }

        if (_attributes.TryGetValue(RestoredAttribute, out byte[]? restored))
        {
            write.AddAttribute(OperationCode.SetAttribute, RestoredAttribute, restored);
        }
    }

    private async ValueTask<(byte[] Data, OmapPage Page)?> ReadPageAsync(
        byte[] from,
        CancellationToken cancellation,
        bool passesLoss = false
    )
    {
        ObjectOperation read = While(State)
            .Add(OperationCode.Read, 0, LargestData)
            .Add(OperationCode.ListOmap, length: PageSize, key: from);
        using OperationResult result = await _pool.RunPlainAsync(Name, read, cancellation);
        return (passesLoss && result.Result == ResultCode.IoError) || !IsDone(result.Result, Name)
            ? null
            : (result.DataOf(read.Count - 2).Span.ToArray(), result.OmapOf(read.Count - 1));
    }

    // A full cluster takes these writes too: until they are done, nobody can use the record.
    private async ValueTask<bool> TryAsync(ObjectOperation operation, CancellationToken cancellation)
    {
        try
        {
            using OperationResult result = await _pool.RunPlainAsync(Name, operation, cancellation, operation.IsWrite);
            return IsDone(result.Result, Name);
        }
        finally
        {
            operation.Clear();
        }
    }

    private static bool IsDone(ResultCode code, string name)
    {
        if (code is ResultCode.GuardFailed or ResultCode.NotFound or ResultCode.Exists)
        {
            return false;
        }

        PoolResult.ThrowUnlessOk(code, name);
        return true;
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
