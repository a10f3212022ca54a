using System.Buffers.Binary;
using System.Text.Unicode;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a tenant may write into the header of a volume of its own. The formats are those of the records in
/// <c>Storage.Volumes</c>. An attribute that is not named here, such as the limits, is the operator's.
/// </summary>
/// <remarks>
/// Others change a header by comparing it with what they have read and encoded again, and they retry until that holds.
/// So a value must have the one form that its reader would write. They also make names of objects from it, so texts
/// have limits.
/// </remarks>
internal static class HeaderRules
{
    private const int LongestValue = 256 << 10;
    private const int MostLists = 2; // in one operation; checking a list takes up to a millisecond
    private const int MostOpeners = 256;
    private const int MostClients = 8; // addresses in one opener's record
    private const int LongestHolder = 256;
    private const int LongestText = 512; // names of volumes, snapshots and gateways, and keys of the omap
    private const int LongestNote = 8 << 10;
    private const byte SnapshotRemoving = 2;
    private const byte SnapshotsWithOverlaps = 2;

    /// <summary>Whether all steps of an operation on a volume's header are allowed.</summary>
    public static bool Allow(ClientOperation operation, ulong volume, TenantRights rights)
    {
        // If the operation takes effect, the header had what its guards say. So the tenant may keep what it could not
        // have written itself.
        ReadOnlySpan<byte> parent = default;
        ReadOnlySpan<byte> snapshots = default;
        ReadOnlySpan<byte> openers = default;
        var steps = new WireReader(operation.Steps);
        int lists = 0;
        while (steps.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (step.Code == OperationCode.CompareAttribute)
            {
                parent = step.Key.SequenceEqual("parent"u8) ? step.Value : parent;
                snapshots = step.Key.SequenceEqual("snapshots"u8) ? step.Value : snapshots;
                openers = step.Key.SequenceEqual("openers"u8) ? step.Value : openers;
                continue;
            }

            bool isAllowed = step.Code switch
            {
                _ when step.Value.Length > LongestValue => false,
                OperationCode.SetAttribute when step.Key.SequenceEqual("snapshots"u8) => ++lists <= MostLists
                    && MayReplaceSnapshots(snapshots, step.Value, volume, rights),
                OperationCode.SetAttribute or OperationCode.RemoveAttribute when step.Key.SequenceEqual("openers"u8) =>
                    ++lists <= MostLists && MayReplaceOpeners(openers, step.Value, volume),
                OperationCode.SetAttribute => MaySet(step.Key, step.Value, parent, volume, rights),
                OperationCode.RemoveAttribute => MaySet(step.Key, default, parent, volume, rights),
                OperationCode.SetOmap => IsText(step.Key) && step.Value.Length <= LongestNote,
                OperationCode.RemoveOmap or OperationCode.RemoveOmapRange => true,
                OperationCode.Remove => true,
                _ => !OperationStep.Changes(step.Code),
            };
            if (!isAllowed)
            {
                return false;
            }
        }

        return true;
    }

    private static bool MaySet(
        ReadOnlySpan<byte> name,
        ReadOnlySpan<byte> value,
        ReadOnlySpan<byte> knownParent,
        ulong volume,
        TenantRights rights
    )
    {
        if (name.SequenceEqual("parent"u8) || name.SequenceEqual("former_parent"u8))
        {
            return value.IsEmpty || IsSameParent(value, knownParent) || IsOwnParent(value, volume, rights);
        }

        if (IsAmong(name, "lock key_lock"u8))
        {
            return value.IsEmpty || IsOwnLock(value, volume);
        }

        if (name.SequenceEqual("maker"u8))
        {
            return value.IsEmpty || HasTagOf(value, volume);
        }

        // Any other state that begins with a dot says that the volume has moved, and gateways would follow it.
        if (name.SequenceEqual("rollback"u8))
        {
            return IsText(value) && (!value.StartsWith((byte)'.') || value.SequenceEqual(".import"u8));
        }

        // The caches of all volumes share a gateway's memory, so a tenant may only give its cache up.
        if (name.SequenceEqual("cache"u8))
        {
            return value.IsEmpty;
        }

        // The rest concerns nothing but the volume itself. The number 0 is stored as no value.
        return IsAmong(name, "maintenance command_stamp unflushed growing_to share vouched unsaved"u8)
            || IsAmong(name, "shrinking_to flattening left_trash"u8)
                ? value.IsEmpty || (value.Length == sizeof(ulong) && value.ContainsAnyExcept((byte)0))
            : IsAmong(name, "name former_name made_by rollback_note unsaved_entries serial"u8) ? IsText(value)
            : name.SequenceEqual("passed_over"u8) ? value.Length <= MostOpeners * sizeof(ulong)
            : IsAmong(name, "volume encryption made_of import attachments lock_wanted reservations guest_marks"u8)
                || name.SequenceEqual("saved_keys"u8);
    }

    private static bool IsAmong(ReadOnlySpan<byte> name, ReadOnlySpan<byte> names)
    {
        foreach (Range known in names.Split((byte)' '))
        {
            if (name.SequenceEqual(names[known]))
            {
                return true;
            }
        }

        return false;
    }

    private static bool IsText(ReadOnlySpan<byte> text, int longest = LongestText) =>
        text.Length <= longest && Utf8.IsValid(text);

    // Whoever takes a lock over fences the number that stands in it.
    private static bool IsOwnLock(ReadOnlySpan<byte> record, ulong volume)
    {
        var reader = new WireReader(record);
        return reader.ReadByte() == 1
            && HasTagOf(reader.ReadRaw(2 * sizeof(ulong)), volume) // owner, renewals
            && UnixTime.IsValid(reader.ReadInt64())
            && IsText(reader.ReadBytes(), LongestHolder)
            && reader.Remaining == 0;
    }

    private static bool HasTagOf(ReadOnlySpan<byte> number, ulong volume) =>
        VolumeTenants.TagOf(new WireReader(number).ReadUInt64()) == VolumeTenants.TagOf(volume);

    // The record ends with the overlap, which shrinking and rolling back change.
    private static bool IsSameParent(ReadOnlySpan<byte> parent, ReadOnlySpan<byte> known) =>
        parent.Length == known.Length
        && parent.Length > sizeof(long)
        && parent[..^sizeof(long)].SequenceEqual(known[..^sizeof(long)]);

    // The snapshot must exist by now. If the parent is given to somebody else later, the clone then still shows only
    // what the tenant had. For the same reason, only the clone's own copy may be a parent without a snapshot.
    private static bool IsOwnParent(ReadOnlySpan<byte> parent, ulong volume, TenantRights rights)
    {
        var reader = new WireReader(parent);
        if (
            reader.ReadByte() != 1
            || reader.ReadInt64() != rights.Pool.Id
            || !VolumeObjects.TryParseId(reader.ReadBytes(), out ulong id)
            || (volume & VolumeTenants.CopyBit) != 0
        )
        {
            return false;
        }

        ulong snapshot = reader.ReadUInt64();
        return snapshot == 0
            ? id == (volume | VolumeTenants.CopyBit)
            : snapshot <= rights.Pool.SnapshotSequence
                && rights.GrantFor(id, Access.Write) == rights.GrantFor(volume, Access.Write);
    }

    // A forced detach fences the lock owners that these records name.
    private static bool MayReplaceOpeners(ReadOnlySpan<byte> before, ReadOnlySpan<byte> after, ulong volume)
    {
        Span<ulong> known = stackalloc ulong[MostOpeners];
        Span<ulong> owners = stackalloc ulong[MostOpeners];
        known = known[..ReadLockOwners(before, known)];
        foreach (ulong owner in owners[..ReadLockOwners(after, owners)])
        {
            if (owner != 0 && VolumeTenants.TagOf(owner) != VolumeTenants.TagOf(volume) && !known.Contains(owner))
            {
                return false;
            }
        }

        return true;
    }

    private static int ReadLockOwners(ReadOnlySpan<byte> openers, Span<ulong> owners)
    {
        if (openers.IsEmpty)
        {
            return 0;
        }

        var list = new WireReader(openers);
        list.ReadVersion(1, "openers");
        int count = list.ReadCount(sizeof(int));
        for (int i = 0; i < count; i++)
        {
            var opener = new WireReader(list.ReadBytes());
            bool hasName = IsText(opener.ReadBytes()); // of the gateway
            opener.ReadRaw(3 * sizeof(ulong)); // instance, session, snapshot
            if (i == owners.Length || !hasName || !UnixTime.IsValid(opener.ReadInt64()))
            {
                throw new MalformedDataException("too many openers, or one without a name or a time");
            }

            opener.ReadRaw(1 + sizeof(int)); // flags, clients
            int addresses = opener.ReadCount(sizeof(int));
            if (addresses > MostClients)
            {
                throw new MalformedDataException($"an opener with {addresses} addresses");
            }

            for (; addresses > 0; addresses--)
            {
                opener.ReadBytes();
            }

            opener.ReadInt32(); // absent clients; records of release 1.3 end here
            owners[i] = opener.Remaining == 0 ? 0 : opener.ReadUInt64();
        }

        return count;
    }

    // Snapshot ids are the pool's. If a tenant could list another's snapshot, whoever removed the tenant's volume would
    // remove that snapshot. So it may add, change and drop only those that the monitors have given to its namespace.
    private static bool MayReplaceSnapshots(
        ReadOnlySpan<byte> before,
        ReadOnlySpan<byte> after,
        ulong volume,
        TenantRights rights
    )
    {
        if (after.IsEmpty || after.SequenceEqual(before))
        {
            return !after.IsEmpty;
        }

        var now = new SnapshotList(after);
        var then = new SnapshotList(before);
        ulong[] own = VolumeTenants.SnapshotsOf(rights.Map, VolumeTenants.TagOf(volume));
        while (now.TryReadOther(own, out ReadOnlySpan<byte> kept) | then.TryReadOther(own, out ReadOnlySpan<byte> was))
        {
            // The monitors forget whose a snapshot was when they remove it, which is before its entry goes.
            while (!was.IsEmpty && was[sizeof(ulong)] == SnapshotRemoving && !was.SequenceEqual(kept))
            {
                then.TryReadOther(own, out was);
            }

            if (!was.SequenceEqual(kept))
            {
                return false;
            }
        }

        return now.Newest <= rights.Pool.SnapshotSequence; // Readers wait for a map that has it.
    }

    private ref struct SnapshotList
    {
        private readonly ReadOnlySpan<byte> _packed;
        private readonly bool _hasOverlaps;
        private WireReader _reader;

        public SnapshotList(ReadOnlySpan<byte> packed)
        {
            _packed = packed;
            _reader = new WireReader(packed);
            if (!packed.IsEmpty)
            {
                _hasOverlaps = _reader.ReadVersion(SnapshotsWithOverlaps, "snapshots") == SnapshotsWithOverlaps;
                Newest = _reader.ReadUInt64();
                _reader.ReadInt32();
            }
        }

        public ulong Newest { get; }

        // The next entry that is not among some ids, without its overlap; empty at the end.
        public bool TryReadOther(ulong[] ids, out ReadOnlySpan<byte> entry)
        {
            while (_reader.Remaining > 0)
            {
                int start = _reader.Position;
                _reader.ReadRaw(sizeof(ulong) + 1 + (2 * sizeof(long)));
                _reader.ReadBytes();
                entry = _packed[start.._reader.Position];
                _reader.ReadRaw(_hasOverlaps ? sizeof(long) : 0);
                if (Array.BinarySearch(ids, BinaryPrimitives.ReadUInt64LittleEndian(entry)) < 0)
                {
                    return true;
                }
            }

            entry = default;
            return false;
        }
    }
}
