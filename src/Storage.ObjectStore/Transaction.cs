using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore;

/// <summary>What one step of a transaction does. The numbers are on the wire and in journals: never reuse
/// one.</summary>
public enum TransactionCode : byte
{
    /// <summary>Create the object, empty, unless it exists.</summary>
    Touch = 1,

    /// <summary>Write data; creates and lengthens the object as needed.</summary>
    Write = 2,

    /// <summary>Make a range read as zeroes and give its space back; lengthens the object as a write would.</summary>
    Zero = 3,

    /// <summary>Set the length; creates the object if missing.</summary>
    Truncate = 4,

    /// <summary>Remove the object with its attributes and omap; nothing happens if it is missing.</summary>
    Remove = 5,

    /// <summary>Replace the destination by a copy of data, attributes and omap; space is shared.</summary>
    Clone = 6,

    /// <summary>Copy a range of data to the same or another offset of the destination, sharing space where
    /// aligned.</summary>
    CloneRange = 7,

    /// <summary>Set an attribute; creates the object if missing.</summary>
    SetAttribute = 8,

    /// <summary>Remove an attribute if there is one.</summary>
    RemoveAttribute = 9,

    /// <summary>Set an omap entry; creates the object if missing.</summary>
    SetOmap = 10,

    /// <summary>Remove an omap entry if there is one.</summary>
    RemoveOmap = 11,

    /// <summary>Remove the omap entries with keys in [from, to).</summary>
    RemoveOmapRange = 12,

    /// <summary>Remove all omap entries.</summary>
    ClearOmap = 13,

    /// <summary>Create a collection unless it exists.</summary>
    CreateCollection = 14,

    /// <summary>Remove a collection with all its objects.</summary>
    RemoveCollection = 15,

    /// <summary>Move an object to another name or collection, replacing what is there.</summary>
    Move = 16,

    /// <summary>Move the named objects whose hash ends in given bits to another collection, under the same
    /// names.</summary>
    SplitCollection = 17,

    /// <summary>Add a record to the end of the collection's log.</summary>
    AppendLog = 18,

    /// <summary>Forget the records of the collection's log before an index.</summary>
    TrimLog = 19,
}

/// <summary>One step of a transaction. Which fields count depends on <see cref="Code"/>.</summary>
public struct TransactionStep
{
    /// <summary>What to do.</summary>
    public TransactionCode Code;

    /// <summary>Collection of the object.</summary>
    public CollectionId Collection;

    /// <summary>The object (the source of a clone or move); null for steps on collections.</summary>
    public ObjectId? Object;

    /// <summary>Destination of Clone, CloneRange and Move.</summary>
    public ObjectId? Destination;

    /// <summary>Destination collection of Move and SplitCollection.</summary>
    public CollectionId DestinationCollection;

    /// <summary>First byte of the range, the new length of Truncate, the number of bits that SplitCollection compares,
    /// or the first index that TrimLog keeps.</summary>
    public long Offset;

    /// <summary>Bytes of the range, or the bits that SplitCollection looks for.</summary>
    public long Length;

    /// <summary>Destination offset of CloneRange.</summary>
    public long DestinationOffset;

    /// <summary>Attribute name.</summary>
    public string? Name;

    /// <summary>Omap key, or the start of a range of keys.</summary>
    public ReadOnlyMemory<byte> Key;

    /// <summary>Attribute or omap value, the end of a range of keys, or a record of a log. An attribute's is the
    /// transaction's memory: a store copies it.</summary>
    public ReadOnlyMemory<byte> Value;

    /// <summary>Data of Write.</summary>
    public BufferSegment Data;

    /// <summary>Of Write: see <see cref="Transaction.PlaceWritesAtOnce"/>.</summary>
    public bool IsPlacedAtOnce;
}

/// <summary>
/// Steps that a store applies all or nothing, in order. Not thread-safe; may be cleared and used again. Holds a
/// reference on each data buffer from <see cref="Write"/> until <see cref="Clear"/>.
/// </summary>
public sealed class Transaction
{
    private const byte FormatVersion = 1;

    private const int KeptValueBytes = 4 << 10;

    // Steps are large and hold references, so they are filled where they lie. Those beyond the count are all zeroes.
    private TransactionStep[] _steps = [];
    private int _count;
    private int _dataLength;

    // Attributes' values, for as long as the steps stand. One that is outgrown stays with the steps that point to it.
    private byte[] _values = [];
    private int _valuesLength;

    /// <summary>The steps in order.</summary>
    public ReadOnlySpan<TransactionStep> Steps => _steps.AsSpan(0, _count);

    /// <summary>Number of steps.</summary>
    public int Count => _count;

    /// <summary>Bytes of data in all Write steps.</summary>
    public int DataLength => _dataLength;

    /// <summary>Creates an object if it does not exist.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    public void Touch(CollectionId collection, ObjectId id) => Add(TransactionCode.Touch, collection, id);

    /// <summary>Writes data. Takes a reference on the buffer.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte, any alignment.</param>
    /// <param name="data">The bytes; not to be changed until the transaction is durable.</param>
    public void Write(CollectionId collection, ObjectId id, long offset, BufferSegment data)
    {
        data.Buffer?.Retain();
        _dataLength = checked(_dataLength + data.Length);
        ref TransactionStep step = ref Add(TransactionCode.Write, collection, id);
        (step.Offset, step.Length, step.Data) = (offset, data.Length, data);
    }

    /// <summary>Asks the store to give the blocks of all writes so far their places on the disk at once, however small
    /// the writes are. A clone that follows then shares these blocks; of a block that is still in the journal it would
    /// get a copy of its own. This holds for whole blocks and for an object's last one. It changes no content. Only
    /// from format level 5 on: older releases refuse such a step.</summary>
    public void PlaceWritesAtOnce()
    {
        foreach (ref TransactionStep step in _steps.AsSpan(0, _count))
        {
            step.IsPlacedAtOnce = step.Code == TransactionCode.Write;
        }
    }

    /// <summary>Makes a range read as zeroes.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    public void Zero(CollectionId collection, ObjectId id, long offset, long length)
    {
        ref TransactionStep step = ref Add(TransactionCode.Zero, collection, id);
        (step.Offset, step.Length) = (offset, length);
    }

    /// <summary>Sets an object's length.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="size">The new length in bytes.</param>
    public void Truncate(CollectionId collection, ObjectId id, long size) =>
        Add(TransactionCode.Truncate, collection, id).Offset = size;

    /// <summary>Removes an object.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    public void Remove(CollectionId collection, ObjectId id) => Add(TransactionCode.Remove, collection, id);

    /// <summary>Copies an object, replacing the destination.</summary>
    /// <param name="collection">The collection of both.</param>
    /// <param name="source">The object to copy.</param>
    /// <param name="destination">The copy.</param>
    public void Clone(CollectionId collection, ObjectId source, ObjectId destination) =>
        Add(TransactionCode.Clone, collection, source).Destination = destination;

    /// <summary>Copies a range of data.</summary>
    /// <param name="collection">The collection of both.</param>
    /// <param name="source">The object to copy from.</param>
    /// <param name="destination">The object to copy to, created if missing.</param>
    /// <param name="offset">First byte in the source.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="destinationOffset">First byte in the destination.</param>
    public void CloneRange(
        CollectionId collection,
        ObjectId source,
        ObjectId destination,
        long offset,
        long length,
        long destinationOffset
    )
    {
        ref TransactionStep step = ref Add(TransactionCode.CloneRange, collection, source);
        (step.Destination, step.Offset, step.Length, step.DestinationOffset) = (
            destination,
            offset,
            length,
            destinationOffset
        );
    }

    /// <summary>Moves an object, replacing what has the new name.</summary>
    /// <param name="collection">The collection it is in.</param>
    /// <param name="source">The object.</param>
    /// <param name="destinationCollection">The collection it goes to.</param>
    /// <param name="destination">Its new id.</param>
    public void Move(CollectionId collection, ObjectId source, CollectionId destinationCollection, ObjectId destination)
    {
        ref TransactionStep step = ref Add(TransactionCode.Move, collection, source);
        (step.DestinationCollection, step.Destination) = (destinationCollection, destination);
    }

    /// <summary>Sets an attribute.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="name">The attribute's name.</param>
    /// <param name="value">Its value, which is copied.</param>
    public void SetAttribute(CollectionId collection, ObjectId id, string name, ReadOnlySpan<byte> value)
    {
        ref TransactionStep step = ref Add(TransactionCode.SetAttribute, collection, id);
        (step.Name, step.Value) = (name, Keep(value));
    }

    /// <summary>Removes an attribute.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="name">The attribute's name.</param>
    public void RemoveAttribute(CollectionId collection, ObjectId id, string name) =>
        Add(TransactionCode.RemoveAttribute, collection, id).Name = name;

    /// <summary>Sets an omap entry.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="key">The key; not to be changed afterwards.</param>
    /// <param name="value">The value; not to be changed afterwards.</param>
    public void SetOmap(CollectionId collection, ObjectId id, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        ref TransactionStep step = ref Add(TransactionCode.SetOmap, collection, id);
        (step.Key, step.Value) = (key, value);
    }

    /// <summary>Removes an omap entry.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="key">The key; not to be changed afterwards.</param>
    public void RemoveOmap(CollectionId collection, ObjectId id, ReadOnlyMemory<byte> key) =>
        Add(TransactionCode.RemoveOmap, collection, id).Key = key;

    /// <summary>Removes the omap entries with keys in [from, to).</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    /// <param name="from">The first key.</param>
    /// <param name="to">The key after the last.</param>
    public void RemoveOmapRange(
        CollectionId collection,
        ObjectId id,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> to
    )
    {
        ref TransactionStep step = ref Add(TransactionCode.RemoveOmapRange, collection, id);
        (step.Key, step.Value) = (from, to);
    }

    /// <summary>Removes all omap entries of an object.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object.</param>
    public void ClearOmap(CollectionId collection, ObjectId id) => Add(TransactionCode.ClearOmap, collection, id);

    /// <summary>Creates a collection if it does not exist.</summary>
    /// <param name="collection">The collection.</param>
    public void CreateCollection(CollectionId collection) => Add(TransactionCode.CreateCollection, collection);

    /// <summary>Removes a collection and everything in it.</summary>
    /// <param name="collection">The collection.</param>
    public void RemoveCollection(CollectionId collection) => Add(TransactionCode.RemoveCollection, collection);

    /// <summary>Moves the objects whose hash ends in <paramref name="bits"/> to another collection, under the same
    /// names, replacing what has one of them there. Objects without a name belong to the collection itself and stay.
    /// Costs metadata only.</summary>
    /// <param name="collection">The collection that is split.</param>
    /// <param name="bitCount">How many low bits of the hash are compared, 0 to 32.</param>
    /// <param name="bits">What they have to be.</param>
    /// <param name="destination">Where the objects go; it must exist.</param>
    public void SplitCollection(CollectionId collection, int bitCount, uint bits, CollectionId destination)
    {
        ref TransactionStep step = ref Add(TransactionCode.SplitCollection, collection);
        (step.Offset, step.Length, step.DestinationCollection) = (bitCount, bits, destination);
    }

    /// <summary>Adds a record to the end of a collection's log. Its index is the number of records that were added
    /// before it since the collection was created.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="record">The record, at most <see cref="StoreLimits.LargestLogRecord"/> bytes; the caller's again
    /// once the transaction was submitted.</param>
    public void AppendLog(CollectionId collection, ReadOnlyMemory<byte> record) =>
        Add(TransactionCode.AppendLog, collection).Value = record;

    /// <summary>Forgets the oldest records of a collection's log.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="keepFrom">Index of the first record to keep. What is already forgotten stays so; beyond the end
    /// means all.</param>
    public void TrimLog(CollectionId collection, long keepFrom) =>
        Add(TransactionCode.TrimLog, collection).Offset = keepFrom;

    /// <summary>Adds another transaction's steps after these; takes its own references on their data.</summary>
    /// <param name="other">The steps to add; stays as it is.</param>
    public void Append(Transaction other)
    {
        foreach (ref readonly TransactionStep step in other.Steps)
        {
            Append(in step, step.Data);
        }
    }

    /// <summary>Adds a step of another transaction, with other data if it is a write.</summary>
    /// <param name="step">The step.</param>
    /// <param name="data">As many bytes as the step writes; a reference is added. Nothing for other steps.</param>
    public void Append(in TransactionStep step, BufferSegment data)
    {
        switch (step.Code)
        {
            case TransactionCode.Write:
                Write(step.Collection, step.Object!, step.Offset, data);
                _steps[_count - 1].IsPlacedAtOnce = step.IsPlacedAtOnce;
                break;
            case TransactionCode.SetAttribute:
                SetAttribute(step.Collection, step.Object!, step.Name!, step.Value.Span);
                break;
            default:
                Next() = step;
                break;
        }
    }

    /// <summary>Forgets the steps and gives the data references back.</summary>
    public void Clear()
    {
        Span<TransactionStep> steps = _steps.AsSpan(0, _count);
        foreach (ref readonly TransactionStep step in steps)
        {
            step.Data.Buffer?.Release();
        }

        steps.Clear();

        _count = 0;
        _dataLength = 0;
        _valuesLength = 0;
        if (_values.Length > KeptValueBytes)
        {
            _values = [];
        }
    }

    /// <summary>Writes the steps without the data, which travels beside them: the Write steps' data, one after the
    /// other.</summary>
    /// <param name="writer">Where to.</param>
    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(_count);
        foreach (ref readonly TransactionStep step in Steps)
        {
            StepFormat.Encode(writer, in step);
        }
    }

    /// <summary>Adds the steps that <see cref="Encode"/> wrote, with data taken from <paramref name="data"/> in
    /// order.</summary>
    /// <param name="reader">Where from.</param>
    /// <param name="data">The Write steps' data, one after the other; references are added.</param>
    /// <exception cref="MalformedDataException">The bytes are no transaction, or their data is missing.</exception>
    public void Decode(ref WireReader reader, BufferSegment data)
    {
        reader.ReadVersion(FormatVersion, "transaction");
        int count = reader.ReadCount(13);
        int used = 0;
        for (int i = 0; i < count; i++)
        {
            ref TransactionStep step = ref Next();
            StepFormat.Decode(ref reader, ref step, this);
            if (step.Code == TransactionCode.Write)
            {
                if (step.Length < 0 || step.Length > data.Length - used)
                {
                    throw new MalformedDataException(
                        $"a write of {step.Length} bytes, but {data.Length - used} bytes of data are left"
                    );
                }

                step.Data = data.Slice(used, (int)step.Length);
                step.Data.Buffer?.Retain();
                used += (int)step.Length;
                _dataLength += (int)step.Length;
            }
        }

        if (used != data.Length)
        {
            throw new MalformedDataException($"{data.Length - used} bytes of data belong to no write");
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ref TransactionStep Next()
    {
        if (_count == _steps.Length)
        {
            Array.Resize(ref _steps, Math.Max(4, 2 * _count));
        }

        return ref _steps[_count++];
    }

    private ref TransactionStep Add(TransactionCode code, CollectionId collection, ObjectId? id = null)
    {
        ref TransactionStep step = ref Next();
        (step.Code, step.Collection, step.Object) = (code, collection, id);
        return ref step;
    }

    internal ReadOnlyMemory<byte> Keep(ReadOnlySpan<byte> value)
    {
        if (value.Length > _values.Length - _valuesLength)
        {
            _values = new byte[Math.Max(Math.Max(64, value.Length), Math.Min(_values.Length * 2, KeptValueBytes))];
            _valuesLength = 0;
        }

        int start = _valuesLength;
        value.CopyTo(_values.AsSpan(start));
        _valuesLength = start + value.Length;
        return new ReadOnlyMemory<byte>(_values, start, value.Length);
    }
}
