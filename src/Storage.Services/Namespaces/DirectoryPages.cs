using Storage.Block;
using Storage.Cluster;

namespace Storage.Services;

/// <summary>Reads pages of the records in a pool's directory of volumes, such as groups and namespaces.</summary>
internal static class DirectoryPages
{
    /// <summary>Reads the page that a request names, of the keys that begin with a prefix. A token holds only the rest
    /// of a key, so no token leads to other keys.</summary>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public static async Task<(List<KeyValuePair<string, byte[]>> Entries, string NextPageToken)> ReadAsync(
        VolumeStore store,
        string pool,
        string prefix,
        int pageSize,
        string pageToken,
        CancellationToken cancellation
    )
    {
        PoolInfo info = await store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation);
        (List<KeyValuePair<string, byte[]>> entries, bool more) = await store.Tenant.ReadDirectoryAsync(
            info.Id,
            $"read the directory of pool {pool}",
            prefix,
            cancellation,
            prefix + Pages.KeyOf(pageToken),
            Pages.SizeOf(pageSize)
        );
        return (entries, more ? Pages.TokenOf(entries[^1].Key[prefix.Length..]) : "");
    }
}
