using System.Globalization;
using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The list of the volumes of one pool that a gateway may have open, so that its next life reads only their headers. A
/// volume enters the list before its header names the gateway, and leaves it afterwards. The list is the omap of the
/// object <c>volume_opened.NAME</c>, with numbers of 16 hexadecimal digits:
/// <code>
/// INSTANCE                       → empty: this life keeps the list, which those of older releases do not
/// INSTANCE.SESSION.VOLUME-ID     → the volume's name when it was opened
/// </code>
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="pool">The pool's id.</param>
/// <param name="gateway">The gateway's name.</param>
/// <param name="instance">Its present life.</param>
internal sealed class OpenedVolumes(VolumeStore store, long pool, string gateway, ulong instance)
{
    private const int RemovedAtOnce = 32;

    public string ObjectName => Cluster.VolumeObjects.OpenedPrefix + gateway;

    /// <summary>Notes that a volume is about to be entered.</summary>
    /// <exception cref="ObjectOperationException">The cluster refuses.</exception>
    public async ValueTask AddAsync(ulong session, VolumeInfo volume)
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.SetOmap, key: GatewayLife.KeyOf(instance))
            .Add(
                OperationCode.SetOmap,
                key: Encoding.UTF8.GetBytes(KeyOf(instance, session, volume.Id)),
                value: Encoding.UTF8.GetBytes(volume.Name.Name)
            );
        using OperationResult result = await store.Client.ExecuteAsync(
            pool,
            ObjectName,
            operation,
            new OperationContext(EvenIfFull: true) { IsRepeatable = true }
        );
        ObjectCalls.ThrowUnless(result.IsOk, result.Result, $"note that gateway {gateway} opens {volume.Name}");
    }

    /// <summary>Notes that a volume's header no longer has this entry of the gateway.</summary>
    public ValueTask RemoveAsync(ulong session, VolumeInfo volume) =>
        RemoveAsync([KeyOf(instance, session, volume.Id)]);

    /// <summary>Reads the headers of the volumes that earlier lives may have left open, and takes those out of the list
    /// that they have not.</summary>
    /// <param name="poolName">The pool's name.</param>
    /// <param name="earlier">The earlier lives that have left a sign of life.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volumes; all of the pool if one of those lives kept no list.</returns>
    public async ValueTask<IReadOnlyList<VolumeInfo>> ReadEarlierAsync(
        string poolName,
        IReadOnlyList<ulong> earlier,
        CancellationToken cancellation
    )
    {
        List<KeyValuePair<string, byte[]>> entries = await store.Client.ReadOmapAsync(
            pool,
            ObjectName,
            $"list the volumes that gateway {gateway} had open",
            cancellation
        );
        entries.RemoveAll(entry => entry.Key.StartsWith(GatewayLife.NameOf(instance), StringComparison.Ordinal));
        HashSet<string> needed = [.. earlier.Select(GatewayLife.NameOf)];
        IEnumerable<VolumeInfo?> found = needed.IsSubsetOf(entries.Select(entry => entry.Key))
            ? await VolumeListing.EachAsync(
                entries.Where(entry => entry.Key.Contains('.')).DistinctBy(entry => IdIn(entry.Key)),
                entry => FindAsync(IdIn(entry.Key), new(poolName, Encoding.UTF8.GetString(entry.Value)), cancellation)
            )
            : (await store.Listing.ReadAsync(poolName, "", cancellation)).Select(volume => volume.Info);
        VolumeInfo[] volumes = [.. found.OfType<VolumeInfo>()];
        needed.UnionWith(
            volumes.SelectMany(volume =>
                volume.Openers.All.Select(opener => KeyOf(opener.Instance, opener.Session, volume.Id))
            )
        );
        await RemoveAsync(entries.Select(entry => entry.Key).Where(key => !needed.Contains(key)));
        return volumes;
    }

    private static string KeyOf(ulong life, ulong session, string volume) =>
        string.Create(CultureInfo.InvariantCulture, $"{GatewayLife.NameOf(life)}.{session:x16}.{volume}");

    private static string IdIn(string key) => key[(key.LastIndexOf('.') + 1)..];

    // Null if the volume is gone, in the trash, or unreadable: then no guest can come back to it.
    private async Task<VolumeInfo?> FindAsync(string id, VolumeName name, CancellationToken cancellation)
    {
        try
        {
            if (await store.GetAsync(name, cancellation).OrNullAsync() is { } same && same.Id == id)
            {
                return same;
            }

            return await new VolumeNames(store).FindAsync(pool, id, cancellation) is (var renamed, false)
                ? await store.Headers.ReadHeaderAsync(pool, renamed, id, cancellation)
                : null;
        }
        catch (Exception e) when (e is VolumeException or MalformedDataException)
        {
            return null;
        }
    }

    // An entry that stays because the cluster refuses costs the next life one header, which then removes it.
    private async ValueTask RemoveAsync(IEnumerable<string> keys)
    {
        foreach (string[] some in keys.Chunk(RemovedAtOnce))
        {
            ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
            Array.ForEach(some, key => operation.Add(OperationCode.RemoveOmap, key: Encoding.UTF8.GetBytes(key)));
            _ = await store.Client.TryRunAsync(pool, ObjectName, operation, default, evenIfFull: true);
        }
    }
}
