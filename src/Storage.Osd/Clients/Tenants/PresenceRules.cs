using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a tenant may do with the objects in which gateways show that they are alive, and list what they have open. A
/// tenant's gateway has its identity in its name (<see cref="VolumeTenants.GatewayMark"/>).
/// </summary>
internal static class PresenceRules
{
    /// <summary>Whether an operation is on such an object, and allowed.</summary>
    public static bool Allow(ClientOperation operation, TenantRights rights)
    {
        ReadOnlySpan<char> name = operation.Object.Name;
        bool isLife = name.StartsWith(VolumeObjects.GatewayPrefix, StringComparison.Ordinal);
        if (!isLife && !name.StartsWith(VolumeObjects.OpenedPrefix, StringComparison.Ordinal))
        {
            return false;
        }

        ReadOnlySpan<char> gateway = name[(name.IndexOf('.') + 1)..];
        if (!gateway.StartsWith(VolumeTenants.GatewayMark, StringComparison.Ordinal))
        {
            // A gateway of the cluster may hold the lock of the tenant's volume.
            return isLife && OnlyListsLives(operation);
        }

        gateway = gateway[VolumeTenants.GatewayMark.Length..];
        ReadOnlySpan<char> identity = gateway[..Math.Max(0, gateway.IndexOf('/'))];
        if (identity.SequenceEqual(operation.Connection.Principal.Name))
        {
            return rights.Writable.Length > 0 && (!isLife || LeavesNoAddress(operation));
        }

        if (!isLife || !rights.Map.Security.Entities.TryGetValue(identity.ToString(), out Entity? other))
        {
            // Whoever takes a lock over from an identity that was withdrawn has to see that its gateway is silent.
            return isLife && OnlyListsLives(operation);
        }

        // Requests name volumes, so only a gateway that serves nobody else may be asked.
        string[] writable = rights.Writable;
        return OnlyListsLives(operation)
            ? SharesNamespace(other.Rights, rights)
            : SharesNamespace(other.Rights, rights)
                && other.Rights.In(rights.Pool) == Access.None
                && other.Rights.NamespacesIn(rights.Pool).All(writable.Contains)
                && OnlyAsks(operation);
    }

    private static bool SharesNamespace(Capabilities other, TenantRights rights)
    {
        foreach (NamespaceGrant grant in rights.Grants)
        {
            if (other.OnVolumes(rights.Pool, grant.Name) != Access.None)
            {
                return true;
            }
        }

        return false;
    }

    private static bool OnlyListsLives(ClientOperation operation)
    {
        var steps = new WireReader(operation.Steps);
        return !operation.IsWrite
            && OperationStep.Decode(ref steps).Code == OperationCode.ListOmap
            && steps.Remaining == 0;
    }

    private static bool OnlyAsks(ClientOperation operation)
    {
        var steps = new WireReader(operation.Steps);
        while (steps.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (
                step.Code
                    is not (OperationCode.GetAttribute or OperationCode.CompareAttribute or OperationCode.SetAttribute)
                || !step.Key.SequenceEqual("asked"u8)
            )
            {
                return false;
            }
        }

        return true;
    }

    // Other gateways dial the address in a sign of life. A tenant must not choose where they connect to.
    private static bool LeavesNoAddress(ClientOperation operation)
    {
        var steps = new WireReader(operation.Steps);
        while (steps.Remaining > 0)
        {
            OperationStep step = OperationStep.Decode(ref steps);
            if (step.Code == OperationCode.AddToOmap || (step.Code == OperationCode.SetOmap && !IsPlainLife(step)))
            {
                return false;
            }
        }

        return true;
    }

    private static bool IsPlainLife(in OperationStep step)
    {
        var life = new WireReader(step.Value);
        byte version = life.ReadByte();
        life.ReadUInt64();
        return VolumeObjects.TryParseId(step.Key, out _)
            && version == 1
            && UnixTime.IsValid(life.ReadInt64())
            && life.ReadBytes().IsEmpty;
    }
}
