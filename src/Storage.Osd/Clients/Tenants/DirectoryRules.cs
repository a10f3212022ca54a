using System.Buffers;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a tenant may do with a pool's directory of volumes, which all namespaces share. Each step is judged by its key.
/// The formats are those of the records in <c>Storage.Volumes</c>.
/// <code>
/// NAMESPACE/NAME                read, list; set and remove for its own volumes
/// .creating/NAMESPACE/NAME@ID   read, list; set and remove for its own volumes
/// .trash/ID, .kept/ID           for its own volumes, with a name in their namespace; list the trash by the tag
/// .namespace/NAMESPACE          read; change nothing but the counter of changes
/// .group/NAMESPACE/NAME         read, list
/// .uuid/UUID                    read; change and remove one that leads to a volume of its own
/// </code>
/// </summary>
internal static class DirectoryRules
{
    private const int MostSteps = 32; // each looks for its guard among those before
    private const int IdLength = 16;
    private const int TagLength = 8;
    private const int LongestName = 128;
    private const int NamespaceSerialOffset = 1 + sizeof(uint); // the upper half of the counter; the limits follow

    private static readonly SearchValues<byte> s_nameCharacters = SearchValues.Create(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"u8
    );

    private static ReadOnlySpan<byte> Creating => ".creating/"u8;

    private static ReadOnlySpan<byte> Trash => ".trash/"u8;

    private static ReadOnlySpan<byte> Kept => ".kept/"u8;

    private static ReadOnlySpan<byte> Namespace => ".namespace/"u8;

    private static ReadOnlySpan<byte> Group => ".group/"u8;

    private static ReadOnlySpan<byte> Uuid => ".uuid/"u8;

    /// <summary>Whether all steps of a tenant's operation are allowed.</summary>
    public static bool Allow(ClientOperation operation, Access wanted, TenantRights rights)
    {
        var steps = new WireReader(operation.Steps);
        while (steps.Remaining > 0 && operation.StepCount <= MostSteps)
        {
            ReadOnlySpan<byte> earlier = operation.Steps[..steps.Position];
            OperationStep step = OperationStep.Decode(ref steps);
            bool isAllowed = false;
            foreach (NamespaceGrant grant in rights.Grants)
            {
                isAllowed |= (grant.Access & wanted) != 0 && Allow(step, earlier, operation.IsWrite, grant, rights);
            }

            if (!isAllowed)
            {
                return false;
            }
        }

        return steps.Remaining == 0;
    }

    /// <summary>Whether a key that a tenant's listing has found is left out: the volume has the tenant's tag, but was
    /// given to another namespace.</summary>
    public static bool IsHidden(ReadOnlySpan<byte> key, TenantRights rights) =>
        key.StartsWith(Trash)
        && VolumeObjects.TryParseId(key[Trash.Length..], out ulong volume)
        && rights.Map.Tenants.IsReleased(volume);

    /// <summary>Whether a write of any identity would give a volume a name outside of the namespace that still reaches
    /// its objects. Commands of release 1.3 would, since they do not release it first.</summary>
    public static bool TakesVolumeOut(ClientOperation operation, VolumeTenants tenants)
    {
        var steps = new WireReader(operation.Steps);
        while (steps.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (
                step.Code == OperationCode.SetOmap
                && !step.Key.StartsWith((byte)'.')
                && TryParseEntry(step.Value, out ulong volume)
                && tenants.OwnerOf(operation.Pool, volume) is { } owner
                && !System.Text.Ascii.Equals(step.Key[..Math.Max(0, step.Key.IndexOf((byte)'/'))], owner.Name)
            )
            {
                return true;
            }
        }

        return false;
    }

    private static bool Allow(
        in OperationStep step,
        ReadOnlySpan<byte> earlier,
        bool isWrite,
        NamespaceGrant grant,
        TenantRights rights
    ) =>
        step.Code switch
        {
            OperationCode.GetOmap or OperationCode.CompareOmap => IsInside(step.Key, grant)
                || step.Key.StartsWith(Uuid)
                || IsNamespace(step.Key, grant)
                || IsOwnId(step.Key, Trash, grant, rights)
                || IsOwnId(step.Key, Kept, grant, rights),
            OperationCode.GetAttribute => step.Key.SequenceEqual("vouched"u8),
            OperationCode.ListOmap => !isWrite
                && (
                    IsInside(step.Value, grant)
                    || IsOwnTrash(step.Value, grant)
                    || IsOwnId(step.Value, Kept, grant, rights)
                ),
            OperationCode.SetOmap => MayChange(step.Key, earlier, grant, rights)
                && IsValid(step.Key, step.Value, earlier, grant, rights),
            OperationCode.RemoveOmap => MayChange(step.Key, earlier, grant, rights) && !IsNamespace(step.Key, grant),
            _ => false,
        };

    private static bool MayChange(
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> earlier,
        NamespaceGrant grant,
        TenantRights rights
    )
    {
        if (key.StartsWith(Creating))
        {
            int at = key.IndexOf((byte)'@');
            return at > 0 && IsName(key[Creating.Length..at], grant) && IsOwnId(key[at..], "@"u8, grant, rights);
        }

        if (key.StartsWith(Uuid))
        {
            return TryFindGuard(earlier, key, out ReadOnlySpan<byte> entry) && IsOwnEntry(entry, grant, rights);
        }

        // The name of a volume that the tenant does not reach directly stays as it is.
        return IsName(key, grant)
            ? TryFindGuard(earlier, key, out ReadOnlySpan<byte> was) && (was.IsEmpty || IsOwnEntry(was, grant, rights))
            : IsNamespace(key, grant) || IsOwnId(key, Trash, grant, rights) || IsOwnId(key, Kept, grant, rights);
    }

    // Others list these entries too, so a value must not only stay within the namespace, but also be well-formed.
    private static bool IsValid(
        ReadOnlySpan<byte> key,
        ReadOnlySpan<byte> value,
        ReadOnlySpan<byte> earlier,
        NamespaceGrant grant,
        TenantRights rights
    )
    {
        if (key.StartsWith(Namespace))
        {
            return TryFindGuard(earlier, key, out ReadOnlySpan<byte> was)
                && was.Length == value.Length
                && was.Length > NamespaceSerialOffset
                && was[0] == value[0]
                && was[NamespaceSerialOffset..].SequenceEqual(value[NamespaceSerialOffset..]);
        }

        if (key.StartsWith(Trash))
        {
            var reader = new WireReader(value);
            return reader.ReadByte() == 1
                && reader.ReadRaw(IdLength).SequenceEqual(key[Trash.Length..])
                && UnixTime.IsValid(reader.ReadInt64())
                && UnixTime.IsValid(reader.ReadInt64())
                && IsName(reader.ReadRaw(reader.Remaining), grant);
        }

        return key.StartsWith(Kept) ? value is [1, .. var name] && IsName(name, grant)
            : key.StartsWith(Creating) ? value is [1, 0 or 1]
            : IsOwnEntry(value, grant, rights);
    }

    private static bool TryFindGuard(ReadOnlySpan<byte> earlier, ReadOnlySpan<byte> key, out ReadOnlySpan<byte> value)
    {
        var steps = new WireReader(earlier);
        while (steps.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (step.Code == OperationCode.CompareOmap && step.Key.SequenceEqual(key))
            {
                value = step.Value;
                return true;
            }
        }

        value = default;
        return false;
    }

    private static bool IsInside(ReadOnlySpan<byte> key, NamespaceGrant grant) =>
        key.StartsWith(Creating) ? key[Creating.Length..].StartsWith(grant.Prefix)
        : key.StartsWith(Group) ? key[Group.Length..].StartsWith(grant.Prefix)
        : key.StartsWith(grant.Prefix);

    private static bool IsNamespace(ReadOnlySpan<byte> key, NamespaceGrant grant) =>
        key.StartsWith(Namespace) && key[Namespace.Length..].SequenceEqual(grant.Prefix.AsSpan(..^1));

    private static bool IsName(ReadOnlySpan<byte> name, NamespaceGrant grant) =>
        name.StartsWith(grant.Prefix)
        && name[grant.Prefix.Length..] is [not ((byte)'.' or (byte)'-'), ..] and { Length: <= LongestName } rest
        && !rest.ContainsAnyExcept(s_nameCharacters);

    private static bool IsOwnTrash(ReadOnlySpan<byte> prefix, NamespaceGrant grant)
    {
        Span<byte> tag = stackalloc byte[TagLength];
        return grant.Tag != 0
            && grant.Tag.TryFormat(tag, out _, "x8", null)
            && prefix.StartsWith(Trash)
            && prefix[Trash.Length..].StartsWith(tag);
    }

    private static bool IsOwnEntry(ReadOnlySpan<byte> entry, NamespaceGrant grant, TenantRights rights) =>
        IsOwnId(entry, [1], grant, rights);

    private static bool IsOwnId(
        ReadOnlySpan<byte> text,
        ReadOnlySpan<byte> before,
        NamespaceGrant grant,
        TenantRights rights
    ) =>
        text.StartsWith(before)
        && VolumeObjects.TryParseId(text[before.Length..], out ulong volume)
        && (volume & VolumeTenants.CopyBit) == 0
        && ReferenceEquals(rights.GrantFor(volume, Access.Read), grant);

    private static bool TryParseEntry(ReadOnlySpan<byte> entry, out ulong volume)
    {
        volume = 0;
        return entry.Length > IdLength && VolumeObjects.TryParseId(entry.Slice(1, IdLength), out volume);
    }
}
