using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Answers to the steps that read an object's metadata, or the names of objects.</summary>
internal static class MetadataReads
{
    /// <summary>Before the names of clients' attributes, which so cannot collide with the group's own.</summary>
    public const string UserPrefix = "u.";

    /// <summary>About how many bytes one page of a listing has.</summary>
    public const long ListBytes = 1 << 20;

    /// <summary>Reads where a client wants a listing to go on.</summary>
    /// <returns>Null if the bytes are no object's id.</returns>
    internal static ObjectId? ReadCursor(ReadOnlySpan<byte> key)
    {
        try
        {
            var reader = new WireReader(key);
            ObjectId id = ObjectId.Decode(ref reader);
            return Encoding.UTF8.GetByteCount(id.Name) <= ObjectId.LongestName ? id : null;
        }
        catch (MalformedDataException)
        {
            return null; // the operation may have waited, so there is no message left to refuse
        }
    }

    internal static string AttributeName(ReadOnlySpan<byte> name) => UserPrefix + Encoding.UTF8.GetString(name);

    internal static void EncodeStat(Span<byte> destination, long size, PgVersion version)
    {
        System.Buffers.Binary.BinaryPrimitives.WriteInt64LittleEndian(destination, size);
        System.Buffers.Binary.BinaryPrimitives.WriteUInt32LittleEndian(destination[8..], version.Epoch.Value);
        System.Buffers.Binary.BinaryPrimitives.WriteUInt64LittleEndian(destination[12..], version.Number);
    }

    /// <summary>Runs a step that only reads metadata, outside of a write.</summary>
    internal static ResultCode Read(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        PgVersion version,
        in OperationStep step,
        WireWriter reply,
        TenantRights? tenant,
        bool isMover
    )
    {
        bool exists = store.TryStat(collection, id, out long size);
        switch (step.Code)
        {
            case OperationCode.AssertMissing:
                return exists ? ResultCode.Exists : ResultCode.Ok;
            case OperationCode.AssertVersion:
                return (ulong)step.Offset == (exists ? version.Number : 0) ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.CompareAttribute:
                store.TryGetAttribute(collection, id, AttributeName(step.Key), out ReadOnlyMemory<byte> attribute);
                return attribute.Span.SequenceEqual(step.Value) ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.CompareOmap:
                store.TryGetOmap(collection, id, step.Key, out ReadOnlyMemory<byte> omap);
                return omap.Span.SequenceEqual(step.Value) ? ResultCode.Ok : ResultCode.GuardFailed;
            case OperationCode.AssertNoOmap:
                return TryFindOmap(store, collection, id, step.Key, step.Key, out _)
                    ? ResultCode.GuardFailed
                    : ResultCode.Ok;
            default:
                break;
        }

        if (!exists)
        {
            return ResultCode.NotFound;
        }

        switch (step.Code)
        {
            case OperationCode.AssertExists:
                return ResultCode.Ok;
            case OperationCode.Stat:
                Span<byte> stat = stackalloc byte[20];
                EncodeStat(stat, size, version);
                OperationReply.EncodeStep(reply, ResultCode.Ok, 0, stat);
                return ResultCode.Ok;
            case OperationCode.GetAttribute:
                return Reply(
                    store.TryGetAttribute(collection, id, AttributeName(step.Key), out ReadOnlyMemory<byte> one),
                    one,
                    reply
                );
            case OperationCode.GetOmap:
                return Reply(store.TryGetOmap(collection, id, step.Key, out ReadOnlyMemory<byte> entry), entry, reply);
            case OperationCode.GetAttributes:
                WriteAttributes(store.GetAttributes(collection, id), isMover, reply);
                return ResultCode.Ok;
            case OperationCode.ListOmap:
                return ListOmap(store, collection, id, in step, reply, tenant);
            case OperationCode.ListExtents:
                return ListExtents(store, collection, id, in step, isMover, reply);
            default:
                return ResultCode.NotSupported;
        }
    }

    /// <summary>Finds an object's first omap key that begins with a prefix, from a key on.</summary>
    internal static bool TryFindOmap(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        ReadOnlySpan<byte> prefix,
        ReadOnlySpan<byte> from,
        out ReadOnlyMemory<byte> key
    )
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>(1);
        store.ListOmap(collection, id, from, 1, entries);
        key = entries.Count > 0 ? entries[0].Key : default;
        return entries.Count > 0 && key.Span.StartsWith(prefix);
    }

    private static ResultCode Reply(bool found, ReadOnlyMemory<byte> value, WireWriter reply)
    {
        if (!found)
        {
            return ResultCode.NotFound;
        }

        OperationReply.EncodeStep(reply, ResultCode.Ok, 0, value.Span);
        return ResultCode.Ok;
    }

    // A step's answer whose length is known only afterwards.
    internal static int BeginInline(WireWriter reply)
    {
        reply.WriteInt32((int)ResultCode.Ok);
        reply.WriteInt32(0);
        reply.WriteInt32(0);
        return reply.Length;
    }

    internal static void WriteAttributes(
        IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> attributes,
        bool isMover,
        WireWriter reply
    )
    {
        int start = BeginInline(reply);
        reply.WriteInt32(0);
        int count = 0;
        foreach ((string name, ReadOnlyMemory<byte> value) in attributes)
        {
            if (name.StartsWith(UserPrefix, StringComparison.Ordinal) && (isMover || name != LostRanges.Attribute))
            {
                reply.WriteString(name[UserPrefix.Length..]);
                reply.WriteBytes(value.Span);
                count++;
            }
        }

        reply.PatchInt32(start, count);
        reply.PatchInt32(start - 4, reply.Length - start);
    }

    private static ResultCode ListOmap(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        in OperationStep step,
        WireWriter reply,
        TenantRights? tenant
    )
    {
        if (step.Length < 1)
        {
            return ResultCode.Invalid;
        }

        ReadOnlySpan<byte> prefix = step.Value;
        ReadOnlySpan<byte> from = step.Key.SequenceCompareTo(prefix) < 0 ? prefix : step.Key;
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        int start = BeginInline(reply);
        reply.WriteBoolean(false);
        reply.WriteInt32(0);
        int count = 0;
        bool storeHasMore = true,
            more = false;
        while (storeHasMore && !more)
        {
            entries.Clear();
            storeHasMore = store.ListOmap(collection, id, from, (int)Math.Min(step.Length - count, 255) + 1, entries);
            foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
            {
                if (!key.Span.StartsWith(prefix))
                {
                    storeHasMore = false;
                    break;
                }

                if (tenant is not null && DirectoryRules.IsHidden(key.Span, tenant))
                {
                    continue;
                }

                if (count >= step.Length || (count > 0 && reply.Length - start + key.Length + value.Length > ListBytes))
                {
                    more = true;
                    break;
                }

                reply.WriteBytes(key.Span);
                reply.WriteBytes(value.Span);
                count++;
            }

            if (entries.Count == 0)
            {
                break;
            }

            from = (byte[])[.. entries[^1].Key.Span, 0];
        }

        reply.PatchByte(start, more ? (byte)1 : (byte)0);
        reply.PatchInt32(start + 1, count);
        reply.PatchInt32(start - 4, reply.Length - start);
        return ResultCode.Ok;
    }

    private static ResultCode ListExtents(
        IObjectStore store,
        CollectionId collection,
        ObjectId id,
        in OperationStep step,
        bool isMover,
        WireWriter reply
    )
    {
        if (step.Offset < 0 || step.Length < 0)
        {
            return ResultCode.Invalid;
        }

        var extents = new List<DataExtent>();
        store.ListExtents(collection, id, step.Offset, step.Length, extents);
        if (!isMover)
        {
            LostRanges.Of(store, collection, id).AddTo(extents, step.Offset, step.Length);
        }

        WriteExtents(extents, reply);
        return ResultCode.Ok;
    }

    internal static void WriteExtents(List<DataExtent> extents, WireWriter reply)
    {
        int start = BeginInline(reply);
        reply.WriteInt32(extents.Count);
        foreach (DataExtent extent in extents)
        {
            reply.WriteInt64(extent.Offset);
            reply.WriteInt64(extent.Length);
        }

        reply.PatchInt32(start - 4, reply.Length - start);
    }

    /// <summary>Lists live objects; tombstones are looked for if there may be some.</summary>
    internal static ResultCode ListObjects(
        IObjectStore store,
        CollectionId collection,
        bool mayHaveTombstones,
        in OperationStep step,
        WireWriter reply
    )
    {
        if (step.Length < 1)
        {
            return ResultCode.Invalid;
        }

        ObjectId? from = step.Key.IsEmpty ? null : ReadCursor(step.Key);
        if (from is null && !step.Key.IsEmpty)
        {
            return ResultCode.Invalid;
        }

        int mostLookedAt = OperationLimits.MostListedObjects(readsAttributes: mayHaveTombstones);
        int limit = (int)Math.Min(step.Length, mostLookedAt);
        int start = BeginInline(reply);
        reply.WriteBoolean(false);
        reply.WriteInt32(0);
        int count = 0;
        bool more = true;
        var ids = new List<ObjectId>();
        // A client goes on at the last object that it got, so a page that says "more" must have another one.
        for (int lookedAt = 0; more && count < limit && (count < 2 || lookedAt < mostLookedAt); lookedAt += ids.Count)
        {
            ids.Clear();
            more = store.ListObjects(collection, from, limit - count + 1, ids);
            foreach (ObjectId id in ids)
            {
                if (id.Snapshot != ObjectId.NoSnapshot)
                {
                    continue; // clones, and what is not the client's
                }

                if (
                    mayHaveTombstones
                    && store.TryGetAttribute(collection, id, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
                    && SnapSet.Peek(packed).IsTombstone
                )
                {
                    continue;
                }

                if (count == limit || reply.Length - start > ListBytes)
                {
                    limit = count;
                    more = true;
                    break;
                }

                id.Encode(reply);
                count++;
            }

            if (ids.Count == 0)
            {
                break;
            }

            // The id after the last one: nothing sorts between an id and the same with the next snapshot number.
            ObjectId last = ids[^1];
            from =
                last.Snapshot == ulong.MaxValue
                    ? new ObjectId(last.Name + "\0", last.Hash, 0)
                    : last.WithSnapshot(last.Snapshot + 1);
        }

        reply.PatchByte(start, more ? (byte)1 : (byte)0);
        reply.PatchInt32(start + 1, count);
        reply.PatchInt32(start - 4, reply.Length - start);
        return ResultCode.Ok;
    }
}
