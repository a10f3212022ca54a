using Storage.Client;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>
/// Volumes of a cluster, for programs. A volume is named as operators name it: <c>NAME</c> in the pool <c>volumes</c>,
/// or <c>POOL/NAME</c>; a snapshot is <c>NAME@SNAPSHOT</c>. Every member may be called from any thread.
/// </summary>
/// <remarks>
/// A <see cref="VolumeException"/> says by its <see cref="VolumeException.Problem"/> what to do: the name is wrong or
/// taken, there is no such volume, or somebody else has it open. Taking and removing snapshots needs the monitors: a
/// <see cref="ClusterUnreachableException"/> says that they did not answer, and the call may be repeated.
/// </remarks>
public static class StorageClusterVolumes
{
    /// <summary>Creates an empty volume, which takes no space until it is written to.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="size">Bytes, 0 to <see cref="VolumeInfo.LargestSize"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What is known of it.</returns>
    /// <exception cref="VolumeException">The name is taken or not valid, there is no such pool, or the size is out of
    /// range.</exception>
    public static Task<VolumeInfo> CreateVolumeAsync(
        this StorageCluster cluster,
        string name,
        long size,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, (store, volume) => store.CreateAsync(volume, size, cancellation: cancellation));

#pragma warning disable RS0026 // no call fits both overloads equally well
    /// <summary>Opens a volume, or a snapshot to read. Nobody can remove or shrink it meanwhile. Its exclusive lock is
    /// taken at the first write, and handed over when another program wants to write; several parts of this one may
    /// have it open at once.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume, to be disposed of at the end.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it is being removed, shrunk or rolled back, or it
    /// is attached to another node, or it is encrypted.</exception>
    public static Task<StorageVolume> OpenVolumeAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => OpenAsync(cluster, name, null, cancellation);

    /// <summary>Opens an encrypted volume, or a snapshot of one. The program reads and writes plain data; the library
    /// encrypts it. Deriving the key takes up to seconds, on a thread of the pool.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="passphrase">One of its passphrases, byte by byte; not to be changed until the task completes.
    /// </param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume, to be disposed of at the end.</returns>
    /// <exception cref="VolumeException">As without a passphrase; or the passphrase is wrong, or the volume is not
    /// encrypted.</exception>
    public static Task<StorageVolume> OpenVolumeAsync(
        this StorageCluster cluster,
        string name,
        ReadOnlyMemory<byte> passphrase,
        CancellationToken cancellation = default
    ) => OpenAsync(cluster, name, passphrase, cancellation);
#pragma warning restore RS0026

    /// <summary>Looks a volume up, with its size and snapshots.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What is known of it.</returns>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public static Task<VolumeInfo> GetVolumeAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, (store, volume) => store.GetAsync(volume, cancellation));

    /// <summary>Lists the volumes of a pool.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="pool">The pool's name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Their names, in bytewise order.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public static async Task<IReadOnlyList<VolumeName>> ListVolumesAsync(
        this StorageCluster cluster,
        string pool = VolumeName.DefaultPool,
        CancellationToken cancellation = default
    ) =>
        await ClusterVolumes
            .Of(cluster)
            .RunAsync(volumes => volumes.Store.ListAsync(pool, cancellation))
            .ConfigureAwait(false);

    /// <summary>Changes a volume's size. Programs that have it open see the new size within a second.
    /// </summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="size">The new size in bytes.</param>
    /// <param name="allowShrink">Whether it may become smaller, which loses what lies behind.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What is known of it.</returns>
    /// <exception cref="VolumeException">There is no such volume, it would shrink and may not, or somebody has it open
    /// who would lose data.</exception>
    public static Task<VolumeInfo> ResizeVolumeAsync(
        this StorageCluster cluster,
        string name,
        long size,
        bool allowShrink = false,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, (store, volume) => store.ResizeAsync(volume, size, allowShrink, cancellation));

    /// <summary>Removes a volume with all its data, and bypasses the trash. To be called again if it was
    /// interrupted.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Stops; the volume cannot be used any more.</param>
    /// <returns>When nothing is left of it.</returns>
    /// <exception cref="VolumeException">There is no such volume, it has snapshots, or somebody has it
    /// open.</exception>
    public static Task DeleteVolumeAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, async (store, volume) =>
        {
            await store.RemoveAsync(volume, null, cancellation).ConfigureAwait(true);
            return true;
        });

    /// <summary>Takes a snapshot, also while the volume is written to: it holds every write that had completed before
    /// the call, and none that is issued after it.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">The volume and the new snapshot: <c>NAME@SNAPSHOT</c>.</param>
    /// <param name="cancellation">Gives up; call again to finish it.</param>
    /// <returns>The volume at the snapshot.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it has a snapshot of that name.</exception>
    public static Task<VolumeInfo> CreateSnapshotAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, (store, snapshot) => store.CreateSnapshotAsync(snapshot, cancellation));

    /// <summary>Removes a snapshot; its space comes back in the background.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">The volume and its snapshot: <c>NAME@SNAPSHOT</c>.</param>
    /// <param name="cancellation">Gives up; call again to finish it.</param>
    /// <returns>When it is gone.</returns>
    /// <exception cref="VolumeException">There is no such volume or snapshot, or somebody has it open.</exception>
    public static Task DeleteSnapshotAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, async (store, snapshot) =>
        {
            await store.RemoveSnapshotAsync(snapshot, cancellation).ConfigureAwait(true);
            return true;
        });

    /// <summary>Makes a volume what it was at a snapshot, its size included. Newer snapshots stay.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">The volume and its snapshot: <c>NAME@SNAPSHOT</c>.</param>
    /// <param name="cancellation">Stops; the volume cannot be opened until the call was repeated.</param>
    /// <returns>What is known of it.</returns>
    /// <exception cref="VolumeException">There is no such volume or snapshot, or somebody has the volume
    /// open.</exception>
    public static Task<VolumeInfo> RollBackVolumeAsync(
        this StorageCluster cluster,
        string name,
        CancellationToken cancellation = default
    ) => RunAsync(cluster, name, (store, snapshot) => store.RollBackAsync(snapshot, null, cancellation));

    /// <summary>Makes a volume that begins as a snapshot, and takes space only for what is written to it. The snapshot
    /// may be removed afterwards.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="snapshot">The other volume and its snapshot: <c>NAME@SNAPSHOT</c>.</param>
    /// <param name="name">The new volume; it may be in another pool.</param>
    /// <param name="cancellation">Gives up; whether it was made is then unknown.</param>
    /// <returns>What is known of it.</returns>
    /// <exception cref="VolumeException">There is no such snapshot, or a volume of that name.</exception>
    public static Task<VolumeInfo> CloneVolumeAsync(
        this StorageCluster cluster,
        string snapshot,
        string name,
        CancellationToken cancellation = default
    )
    {
        VolumeName clone = VolumeName.Parse(name);
        return RunAsync(cluster, snapshot, (store, origin) => store.Clones.CloneAsync(origin, clone, cancellation));
    }

    private static async Task<StorageVolume> OpenAsync(
        StorageCluster cluster,
        string name,
        ReadOnlyMemory<byte>? passphrase,
        CancellationToken cancellation
    )
    {
        VolumeName parsed = VolumeName.Parse(name);
        return await ClusterVolumes
            .Of(cluster)
            .RunAsync(volumes => volumes.OpenAsync(parsed, passphrase, cancellation))
            .ConfigureAwait(false);
    }

    private static async Task<T> RunAsync<T>(
        StorageCluster cluster,
        string name,
        Func<VolumeStore, VolumeName, ValueTask<T>> function
    )
    {
        VolumeName parsed = VolumeName.Parse(name);
        return await ClusterVolumes
            .Of(cluster)
            .RunAsync(volumes => function(volumes.Store, parsed))
            .ConfigureAwait(false);
    }
}
