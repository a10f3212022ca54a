using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>What users note about their volumes: keys and values in the omap of the header.</summary>
internal sealed class VolumeMetadata(VolumeStore store)
{
    internal const string MetadataKeys = "meta/";
    private const int LongestMetadataKey = 128;
    private const int LongestMetadataValue = 4096;
    private const int MostNotes = 1024;

    /// <summary>Reads what is noted about a volume.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Values by key, in bytewise order.</returns>
    /// <exception cref="VolumeException">No such volume.</exception>
    internal async ValueTask<IReadOnlyList<KeyValuePair<string, string>>> ListMetadataAsync(
        VolumeName name,
        CancellationToken cancellation = default
    )
    {
        VolumeInfo info = await store.GetAsync(name with { Snapshot = null }, cancellation);
        List<KeyValuePair<string, byte[]>> entries = await store.Client.ReadOmapAsync(
            info.PoolId,
            info.HeaderObject,
            $"read the notes about volume {name}",
            cancellation,
            MetadataKeys
        );
        return
        [
            .. entries.Select(entry => new KeyValuePair<string, string>(
                entry.Key[MetadataKeys.Length..],
                Encoding.UTF8.GetString(entry.Value)
            )),
        ];
    }

    /// <summary>Notes something about a volume.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="key">The key: up to 128 bytes.</param>
    /// <param name="value">The value: up to 4096 bytes; null removes the key.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is noted.</returns>
    /// <exception cref="VolumeException">No such volume, key or value too long, or 1024 keys already.</exception>
    internal async ValueTask SetMetadataAsync(
        VolumeName name,
        string key,
        string? value,
        CancellationToken cancellation = default
    )
    {
        int keyLength = Encoding.UTF8.GetByteCount(key),
            valueLength = Encoding.UTF8.GetByteCount(value ?? "");
        if (keyLength is 0 or > LongestMetadataKey || valueLength > LongestMetadataValue)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"a key of {keyLength} bytes with a value of {valueLength}: 1 to {LongestMetadataKey} and up to "
                    + $"{LongestMetadataValue} are allowed"
            );
        }

        VolumeInfo info = await store.GetAsync(name with { Snapshot = null }, cancellation);
        VolumeStore.RefuseMoved(info);
        if (
            value is not null
            && await ListMetadataAsync(name, cancellation) is { Count: >= MostNotes } notes
            && notes.All(note => note.Key != key)
        )
        {
            throw new VolumeException(
                VolumeProblem.Full,
                $"volume {name} has {notes.Count} notes; {MostNotes} are allowed: remove some first"
            );
        }

        byte[] entry = Encoding.UTF8.GetBytes(MetadataKeys + key);
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
        _ = value is null
            ? operation.Add(OperationCode.RemoveOmap, key: entry)
            : operation.Add(OperationCode.SetOmap, key: entry, value: Encoding.UTF8.GetBytes(value));
        ResultCode result = await store.TryRunAsync(info.PoolId, info.HeaderObject, operation, cancellation);
        VolumeStore.ThrowUnless(result == ResultCode.Ok, result, $"note something about volume {name}");
    }
}
