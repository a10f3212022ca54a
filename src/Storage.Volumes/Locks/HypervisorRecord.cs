using System.Buffers.Binary;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Says which hypervisor was the last to begin writing to a volume by vhost-user. An earlier one may still hold
/// unanswered writes, and must not put them over that one's data. <see cref="OtherWriters"/> count as a hypervisor.
/// <code>
/// in the header's omap  "hypervisor/newest": u64, little-endian;  "hypervisor/heir": the byte 1, or missing
/// </code>
/// </summary>
/// <param name="Newest">That hypervisor's number, or <see cref="Nobody"/>.</param>
/// <param name="HasHadHeir">Some hypervisor has begun with writes that it found in its guest's memory. Only gateways
/// of release 1.5 act on it.</param>
public readonly record struct HypervisorRecord(ulong Newest, bool HasHadHeir)
{
    /// <summary>The number while no hypervisor has written.</summary>
    public const ulong Nobody = ulong.MaxValue;

    /// <summary>The number of a rollback, an import or a shrink. A guest that migrates forgets the
    /// <see cref="GuestMarks"/> that it has seen, so only this keeps its destination from repeating older writes.
    /// </summary>
    public const ulong Command = ulong.MaxValue - 1;

    internal const string Keys = "hypervisor/";
    private const string NewestKey = Keys + "newest";
    private const string HeirKey = Keys + "heir";

    /// <summary>Reads a volume's record.</summary>
    /// <exception cref="ObjectOperationException">The header cannot be read.</exception>
    public static async ValueTask<HypervisorRecord> ReadAsync(IObjectClient client, VolumeInfo volume)
    {
        var header = new RecordObject(client, volume.PoolId, volume.HeaderObject);
        Dictionary<string, byte[]> found = (await header.ReadAsync([NewestKey, HeirKey], default)).ToDictionary();
        bool hasNewest = BinaryPrimitives.TryReadUInt64LittleEndian(
            found.GetValueOrDefault(NewestKey),
            out ulong newest
        );
        return new(hasNewest ? newest : Nobody, found.ContainsKey(HeirKey));
    }

    /// <summary>Stores it, also in a full pool. A stored <see cref="HasHadHeir"/> stays.</summary>
    public async ValueTask<ResultCode> WriteAsync(IObjectClient client, VolumeInfo volume, ulong lockOwner = 0)
    {
        var changes = new RecordChanges();
        changes.Operation.Add(OperationCode.AssertExists);
        changes.Set(NewestKey, HeaderNumber.Encode(Newest));
        using OperationResult result = await client.ExecuteAsync(
            volume.PoolId,
            volume.HeaderObject,
            (HasHadHeir ? changes.Set(HeirKey, [1]) : changes).Operation,
            new OperationContext(EvenIfFull: true, LockOwner: lockOwner) { IsRepeatable = true }
        );
        return result.Result;
    }
}
