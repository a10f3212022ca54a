using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Block;

/// <summary>
/// The volumes of the cluster's pools: makes, finds, resizes, renames and removes them. A pool's directory is the omap
/// of its object
/// <c>volume_directory</c>: name → version u8, id (text). Every change is guarded, so administrators may work at the
/// same time.
/// </summary>
public sealed partial class VolumeStore
{
    /// <summary>The name of the object that holds a pool's directory.</summary>
    [Experimental(NoPromise.Id)]
    public const string Directory = VolumeObjects.Directory;
    internal const byte EntryVersion = 1;
    internal const int IdLength = 16;
    private readonly IObjectClient _client;
    private readonly TimeProvider _time;
    private readonly Random _random;
    private readonly IVolumeAuthority? _authority;

    /// <summary>Creates the store.</summary>
    /// <param name="client">The client.</param>
    /// <param name="time">For times of creation.</param>
    /// <param name="random">For volume ids.</param>
    /// <param name="authority">The monitors; null where no snapshots are taken or removed and no locks are
    /// used.</param>
    public VolumeStore(IObjectClient client, TimeProvider time, Random random, IVolumeAuthority? authority = null)
    {
        _authority = authority;
        _client = client;
        _time = time;
        _random = random;
    }

    /// <summary>The clock that it was given.</summary>
    [Experimental(NoPromise.Id)]
    public TimeProvider Time => _time;

    /// <summary>The randomness that it was given.</summary>
    [Experimental(NoPromise.Id)]
    public Random Random => _random;

    /// <summary>The client that it was given.</summary>
    [Experimental(NoPromise.Id)]
    public IObjectClient Client => _client;

    /// <summary>The pace of exclusive locks.</summary>
    public VolumeLockTimes LockTimes { get; init; } = new();

    /// <summary>Told whom a command waits for, when it does so for longer than a second; may be null.</summary>
    [Experimental(NoPromise.Id)]
    public Action<string>? Waiting { get; init; }

    /// <summary>Told when a callback of an open volume has thrown unexpectedly, and the volume is lost; null lets the
    /// exception end the loop.</summary>
    [Experimental(NoPromise.Id)]
    public Action<Volume, Exception>? VolumeFailed { get; set; }

    /// <summary>Calls other gateways: one that is alive then hands a lock over within milliseconds, and one that was
    /// killed loses it within seconds, not after <see cref="VolumeLockTimes.Patience"/>. Null if gateways cannot be
    /// called.</summary>
    [Experimental(NoPromise.Id)]
    public GatewayCall? CallGateway { get; init; }

    /// <summary>In whose name this store works for a mirror; 0 if it does not.</summary>
    [Experimental(NoPromise.Id)]
    public ulong MirrorOwner { get; init; }

    /// <summary>Creates an empty volume; takes no space until it is written to.</summary>
    /// <param name="name">Its name, without a snapshot.</param>
    /// <param name="size">Bytes, 0 to <see cref="VolumeInfo.LargestSize"/>.</param>
    /// <param name="objectOrder">Its data objects have two to this power bytes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">The name is taken, or the pool missing, or a parameter out of
    /// range.</exception>
    public ValueTask<VolumeInfo> CreateAsync(
        VolumeName name,
        long size,
        int objectOrder = VolumeInfo.DefaultObjectOrder,
        CancellationToken cancellation = default
    ) => CreateAsync(name, size, objectOrder, 0, VolumeState.Idle, cancellation);

    /// <summary>Creates a volume that has a container's header before its data, a state or notes from its first
    /// moment.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo> CreateAsync(
        VolumeName name,
        long size,
        int objectOrder,
        long dataOffset,
        VolumeState state,
        CancellationToken cancellation,
        IReadOnlyDictionary<string, string>? metadata = null
    )
    {
        CheckSize(size);
        RefuseSnapshot(name);
        if (objectOrder is < VolumeInfo.SmallestObjectOrder or > VolumeInfo.LargestObjectOrder)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"object order {objectOrder} is outside {VolumeInfo.SmallestObjectOrder} to "
                    + $"{VolumeInfo.LargestObjectOrder}"
            );
        }

        PoolInfo pool = await FindPoolAsync(name, cancellation);
        var info = new VolumeInfo(
            name,
            await Tags.NewIdAsync(pool.Id, name, cancellation),
            pool.Id,
            size,
            objectOrder,
            _time.GetUtcNow().ToUnixTimeMilliseconds(),
            false
        )
        {
            DataOffset = dataOffset,
            State = state,
        };
        info = await Maps.WithMapAsync(info, cancellation);
        await Creation.CreateAsync(info, cancellation, metadata);
        return info;
    }

    internal string NewId() => _random.NextInt64().ToString("x16", CultureInfo.InvariantCulture);

    internal async ValueTask WriteHeaderAsync(
        VolumeInfo info,
        CancellationToken cancellation,
        ulong maker = 0,
        IReadOnlyDictionary<string, string>? metadata = null
    )
    {
        var header = new ObjectOperation()
            .Add(OperationCode.AssertMissing)
            .AddAttribute(OperationCode.SetAttribute, VolumeNames.Attribute, Encoding.UTF8.GetBytes(info.Name.Name))
            .AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, info.EncodeHeader())
            .AddAttribute(OperationCode.SetAttribute, VolumeSnapshots.Attribute, info.Snapshots.Encode());
        if (info.DataOffset > 0)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeInfo.EncryptionAttribute, info.EncodeEncryption());
        }

        if (info.Parent is not null)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeParent.Attribute, VolumeParent.Encode(info.Parent));
        }

        if (!info.IsIdle)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeState.Attribute, info.State.Encode());
        }

        if (info.Maker is { } command)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeMaker.Attribute, command.Encode());
        }

        if (info.Attachments.Any)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeAttachments.Attribute, info.Attachments.Packed);
        }

        if (info.Targets.Any)
        {
            header.AddAttribute(OperationCode.SetAttribute, TargetMarks.Attribute, info.Targets.Packed);
        }

        if (info.Mirror.IsSome)
        {
            header.AddAttribute(OperationCode.SetAttribute, MirrorMark.Attribute, info.Mirror.Encode());
        }

        if (info.FormerPlaces.Count > 0)
        {
            Put(header, FormerPlaces.Attribute, FormerPlaces.Encode(info.FormerPlaces));
        }

        if (maker != 0)
        {
            header.AddAttribute(OperationCode.SetAttribute, VolumeClones.MakerAttribute, HeaderNumber.Encode(maker));
        }

        VolumeMetadata.AddTo(header, metadata);
        ResultCode result = await TryRunAsync(info.PoolId, info.HeaderObject, header, cancellation, owner: maker);
        ThrowUnless(
            result == ResultCode.Ok || (result == ResultCode.Exists && await IsOursAsync(info, cancellation)),
            result,
            $"create the header of volume {info.Name}"
        );
    }

    // Removes a volume that has no data.
    internal async ValueTask DropAsync(VolumeInfo info, CancellationToken cancellation)
    {
        await Clones.LeaveParentsAsync(info, cancellation);
        await Maps.RemoveMapAsync(info, cancellation);
        await FormerPlaces.ForgetAsync(this, info, cancellation);
        ResultCode result = await TryRunAsync(
            info.PoolId,
            info.HeaderObject,
            new ObjectOperation().Add(OperationCode.Remove),
            cancellation,
            evenIfFull: true
        );
        ThrowUnless(result is ResultCode.Ok or ResultCode.NotFound, result, $"remove the header of volume {info.Name}");
    }

    // An OSD remembers what it was asked for some time only. What was sent again after that finds its own work in the
    // way.
    private async ValueTask<bool> IsOursAsync(VolumeInfo made, CancellationToken cancellation) =>
        await ReadHeaderAsync(made.PoolId, made.Name, made.Id, cancellation) is { } there && there.SaysTheSameAs(made);

    private async ValueTask<bool> IsEnteredAsync(VolumeInfo made, CancellationToken cancellation) =>
        await TryFindEntryAsync(made.PoolId, made.Name, cancellation) is { } entry
        && DecodeEntry(made.Name, entry) == made.Id;

    /// <summary>Finds a volume.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>What its header says.</returns>
    /// <exception cref="VolumeException">There is no such pool, volume or snapshot.</exception>
    public async ValueTask<VolumeInfo> GetAsync(VolumeName name, CancellationToken cancellation = default)
    {
        PoolInfo pool = await FindPoolAsync(name, cancellation);
        string id = await FindIdAsync(pool.Id, name, cancellation);
        VolumeInfo info = await ReadHeaderAsync(pool.Id, name, id, cancellation)
            ?? throw new VolumeException(
                VolumeProblem.Removing,
                $"volume {name} has lost its header: its removal was interrupted, or the header's PG was given up; "
                    + "remove it again"
            );
        return name.Snapshot is null ? info : AtSnapshot(info, name.Snapshot);
    }

    /// <summary>Opens a volume.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="holder">Who writes, as others are to see it, and the same at each start: writes then rest on the
    /// exclusive lock, which is to be given up at the end (<see cref="VolumeLock.ReleaseAsync"/>). Null writes without
    /// a lock.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume, to be used on the client's loop.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it is being removed, or its rollback was
    /// interrupted.</exception>
    public async ValueTask<Volume> OpenAsync(
        VolumeName name,
        string? holder = null,
        CancellationToken cancellation = default
    )
    {
        // The barrier before the list: nothing that was published up to it is left out.
        PoolInfo pool = await FindPoolAsync(name, cancellation);
        VolumeInfo info = await GetAsync(name with { Snapshot = null }, cancellation);
        if (info.MovedTo is { } place)
        {
            // Guests know it by its old name.
            VolumeName moved = await Moved.FindNameAsync(info, place, cancellation);
            return await OpenAsync(moved with { Snapshot = name.Snapshot }, holder, cancellation);
        }

        info = name.Snapshot is null ? info : AtSnapshot(info, name.Snapshot);
        RefuseUnlessWhole(info);
        VolumeLock? exclusive =
            holder is null || name.Snapshot is not null
                ? null
                : new VolumeLock(_client, info, Authority, _time, Tags.NewOwner(info), holder, LockTimes)
                {
                    CallGateway = CallGateway,
                };
        return new Volume(
            _client,
            info,
            await MakeContextAsync(info, pool.SnapshotBarrier, cancellation),
            this,
            exclusive
        );
    }

    /// <summary>Lists the volumes of a pool.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Their names, in bytewise order.</returns>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public ValueTask<IReadOnlyList<VolumeName>> ListAsync(string pool, CancellationToken cancellation = default) =>
        ListBeginningWithAsync(pool, "", cancellation);

    /// <summary>Lists the volumes of a pool whose names have a prefix, in bytewise order.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<IReadOnlyList<VolumeName>> ListBeginningWithAsync(
        string pool,
        string prefix,
        CancellationToken cancellation
    )
    {
        PoolInfo info = await FindPoolAsync(new VolumeName(pool, ""), cancellation);
        List<KeyValuePair<string, byte[]>> entries = (
            await Tenant.ReadDirectoryAsync(info.Id, $"list the volumes of pool {pool}", prefix, cancellation)
        ).Entries;
        // No volume's name begins with a dot: later releases may keep other things there.
        return [.. entries.Where(entry => !entry.Key.StartsWith('.')).Select(entry => new VolumeName(pool, entry.Key))];
    }

    /// <summary>Removes a volume with all its data. May be called again after it was interrupted.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="progress">Told the share done, 0 to 1; may be null. Called on the loop.</param>
    /// <param name="cancellation">Stops; the volume then stays in the state of being removed.</param>
    /// <returns>When nothing is left of it.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it has snapshots, or somebody has it
    /// open.</exception>
    public async ValueTask RemoveAsync(
        VolumeName name,
        Action<double>? progress = null,
        CancellationToken cancellation = default
    )
    {
        RefuseSnapshot(name);
        await Removal.RemoveAsync(name, withSnapshots: false, progress, cancellation);
    }

    internal void RefuseWithDependents(VolumeInfo info)
    {
        Mirrors.RefuseMirrored(info);
        IReadOnlyList<VolumeSnapshot> snapshots = info.Snapshots.Visible;
        if (snapshots.Count > 0)
        {
            string some = string.Join(", ", snapshots.Take(5).Select(snapshot => snapshot.Name));
            string more = snapshots.Count > 5 ? ", ..." : "";
            throw new VolumeException(
                VolumeProblem.HasSnapshots,
                $"volume {info.Name} has {snapshots.Count} snapshots ({some}{more}): remove them first"
            );
        }
    }

    /// <summary>Changes a volume's size. Data beyond a smaller size is removed first.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="size">The new size in bytes. That of an encrypted volume includes the container's header, and is
    /// rounded up to whole sectors of 4096 bytes.</param>
    /// <param name="allowShrink">Whether it may become smaller; without this, losing data by mistake is
    /// refused.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume with its new size.</returns>
    /// <exception cref="VolumeException">No such volume, size out of range, would shrink, or somebody has it open who
    /// would lose data, or somebody else changed it meanwhile.</exception>
    public async ValueTask<VolumeInfo> ResizeAsync(
        VolumeName name,
        long size,
        bool allowShrink = false,
        CancellationToken cancellation = default
    )
    {
        CheckSize(size);
        RefuseSnapshot(name);
        return await ResizeFoundAsync(await GetAsync(name, cancellation), size, allowShrink, cancellation);
    }

    /// <summary>Resizes the very volume that was read, and never another one that has taken over its name.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo> ResizeFoundAsync(
        VolumeInfo info,
        long size,
        bool allowShrink,
        CancellationToken cancellation
    )
    {
        VolumeName name = info.Name;
        RefuseUnlessWhole(info);
        RefuseSizeBelowKeys(info with { Size = size });
        size = info.SizeFor(size - info.DataOffset);
        CheckSize(size);
        if (size < info.Size)
        {
            if (!allowShrink)
            {
                throw new VolumeException(
                    VolumeProblem.Invalid,
                    $"volume {name} has {info.Size} bytes; shrinking it to {size} loses data: pass allowShrink "
                        + "if that is meant"
                );
            }

            return await ShrinkAsync(new Volume(_client, info, null, this), size, cancellation);
        }

        if (_authority is not null)
        {
            // It may be one that shrinks the volume.
            await Openers.WaitForCommandAsync(new VolumeLockSteps(_client, info), name, cancellation);
        }

        VolumeInfo after = info with { Size = size };
        await Namespaces.GrowInNamespaceAsync(after, cancellation);
        after = await ReplaceHeaderAsync(info, after, null, cancellation, unlessCommand: true);
        await Openers.AnnounceChangeAsync(after, cancellation);
        return after;
    }

    private async ValueTask<VolumeInfo> ShrinkAsync(Volume volume, long size, CancellationToken cancellation)
    {
        VolumeInfo after = volume.Info;
        await RunLockedAsync(
            volume,
            async () =>
            {
                // Another command may have rolled the volume back, or shrunk it further, while this one waited.
                await RefreshAsync(volume, cancellation);
                RefuseUnlessWhole(volume.Info);
                if (size > volume.Size)
                {
                    await Namespaces.GrowInNamespaceAsync(volume.Info with { Size = size }, cancellation);
                }

                after = await CutAsync(volume, size, cancellation);
            },
            cancellation
        );
        return after;
    }

    // With a command's lock.
    internal async ValueTask<VolumeInfo> CutAsync(Volume volume, long size, CancellationToken cancellation)
    {
        await Clones.CutParentAsync(volume, size, cancellation);
        await MakeAllLookAsync(volume, cancellation);
        await RefreshAsync(volume, cancellation);

        // Before the header changes: if it were after, a crash in between and a later growth would bring old data back.
        await Objects.TrimAsync(volume, size, cancellation);

        // The data is gone, so this must not be refused. The lock does not keep others from changing the header: they
        // may clone or remove a snapshot meanwhile.
        VolumeInfo info = volume.Info;
        while (!await TryReplaceHeaderAsync(info, info with { Size = size }, cancellation, volume.Maintenance))
        {
            info = await RereadAsync(info, cancellation);
        }

        return info with
        {
            Size = size,
        };
    }

    /// <summary>Renames a volume within its pool, in one step.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="newName">The new one, in the same pool.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is done.</returns>
    /// <exception cref="VolumeException">No such volume, or somebody has it open, or the new name is taken or in
    /// another pool.</exception>
    public async ValueTask RenameAsync(VolumeName name, VolumeName newName, CancellationToken cancellation = default)
    {
        RefuseSnapshot(name);
        RefuseSnapshot(newName);
        RefuseOtherPool(name, newName);
        await RenameFoundAsync(await GetAsync(name, cancellation), newName, cancellation);
    }

    private static void RefuseOtherPool(VolumeName name, VolumeName newName)
    {
        if (name.Pool != newName.Pool)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {name} cannot be renamed to {newName}: that is another pool"
            );
        }
    }

    /// <summary>Renames the very volume that was read, and never another one that has taken over its name.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask RenameFoundAsync(VolumeInfo info, VolumeName newName, CancellationToken cancellation)
    {
        RefuseOtherPool(info.Name, newName);

        // A guest that comes back after a while asks for the name that it knows.
        var volume = new Volume(_client, info, null, this);
        Mirrors.RefuseMirrored(volume.Info);
        await RunLockedAsync(
            volume,
            () => RenameAsync(volume, newName, cancellation),
            cancellation,
            evenIfExported: true
        );
        await new VolumeNames(this).NoteAsync(volume.Info.PoolId, volume.Info.Id, newName, cancellation);
        await Creation.RemoveAbandonedAsync(volume.Info.PoolId, newName, cancellation);
        await Wishes.RefreshAsync(info with { Name = newName }, cancellation);
    }

    private async ValueTask RenameAsync(Volume volume, VolumeName newName, CancellationToken cancellation)
    {
        VolumeInfo info = await RereadAsync(volume.Info, cancellation); // it may have grown meanwhile
        (VolumeName name, string id) = (info.Name, info.Id);
        byte[] oldKey = Encoding.UTF8.GetBytes(name.Name);
        byte[] newKey = Encoding.UTF8.GetBytes(newName.Name);
        var operation = new ObjectOperation()
            .Add(OperationCode.CompareOmap, key: oldKey, value: EncodeEntry(id))
            .Add(OperationCode.CompareOmap, key: newKey);
        if (newName.Namespace != name.Namespace)
        {
            await Namespaces.AddToNamespaceAsync(operation, info with { Name = newName }, cancellation);
            await Release.BeforeLeavingAsync(volume, newName, cancellation);
        }

        operation
            .Add(OperationCode.SetOmap, key: newKey, value: EncodeEntry(id))
            .Add(OperationCode.RemoveOmap, key: oldKey);
        var context = new OperationContext(EvenIfFull: true, LockOwner: volume.Maintenance?.Owner ?? 0);
        using OperationResult result = await _client.ExecuteAsync(
            info.PoolId,
            Directory,
            operation,
            context,
            cancellation
        );
        if (result.Result == ResultCode.GuardFailed)
        {
            if (name != newName && await IsEnteredAsync(info with { Name = newName }, cancellation))
            {
                return; // by this very command: see above
            }

            // The answers end with the guard that failed.
            throw result.StepCount == 2
                ? new VolumeException(VolumeProblem.Exists, $"volume {newName} exists")
                : new VolumeException(VolumeProblem.Conflict, $"volume {name} was changed by somebody else meanwhile");
        }

        result.ThrowIfFailed($"rename volume {name} to {newName}");
    }

    /// <summary>A directory entry that leads to the volume of an id.</summary>
    [Experimental(NoPromise.Id)]
    public static byte[] EncodeEntry(string id) => [EntryVersion, .. Encoding.ASCII.GetBytes(id)];

    /// <summary>Throws <see cref="VolumeException"/> unless a size is 0 to <see cref="VolumeInfo.LargestSize"/>
    /// bytes.</summary>
    [Experimental(NoPromise.Id)]
    public static void CheckSize(long size)
    {
        if (size is < 0 or > VolumeInfo.LargestSize)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"a volume of {size} bytes; 0 to {VolumeInfo.LargestSize} are allowed"
            );
        }
    }

    /// <summary>Throws <see cref="VolumeException"/> unless a name is valid, and names no snapshot.</summary>
    [Experimental(NoPromise.Id)]
    public static void RefuseSnapshot(VolumeName name)
    {
        if (!name.IsValid)
        {
            throw new VolumeException(VolumeProblem.Invalid, $"volume name '{name.Name}' is not valid");
        }

        if (name.Snapshot is not null)
        {
            throw new VolumeException(VolumeProblem.Invalid, $"{name} names a snapshot where a volume belongs");
        }
    }

    // Snapshots can be read also while their volume is being rolled back.
    /// <summary>Throws <see cref="VolumeException"/> if a volume cannot be used: it is unfinished, moved, a mirror's
    /// copy, or being removed or rolled back.</summary>
    [Experimental(NoPromise.Id)]
    public void RefuseUnlessWhole(VolumeInfo info)
    {
        Mirrors.RefuseCopy(info);
        if (info.IsRemoving)
        {
            throw new VolumeException(VolumeProblem.Removing, $"volume {info.Name} is being removed");
        }

        RefuseMoved(info);
        if (info.Snapshot is null)
        {
            RefuseUnfinished(info);
        }

        if (info.IsImporting && info.Snapshot is null)
        {
            throw new VolumeException(
                VolumeProblem.Interrupted,
                $"volume {info.Name} is being imported: if nobody is at it, that was interrupted, and the import has "
                    + "to be repeated"
            );
        }

        if (info.State is VolumeState.RollingBack(string snapshot) && info.Snapshot is null)
        {
            throw new VolumeException(
                VolumeProblem.Interrupted,
                $"volume {info.Name} is being rolled back to {snapshot}: if nobody is at it, that was interrupted, "
                    + "and the rollback has to be repeated"
            );
        }
    }

    // What is left of a moved volume only leads guests on. A change to it would have no effect.
    /// <summary>Throws <see cref="VolumeException"/> for what is left of a moved volume.</summary>
    [Experimental(NoPromise.Id)]
    public static void RefuseMoved(VolumeInfo info)
    {
        if (info.MovedTo is not null)
        {
            throw new VolumeException(
                VolumeProblem.NotFound,
                $"volume {info.Name} was moved: 'storage volume info {info.Name}' says where it is"
            );
        }
    }

    private static void RefuseUnfinished(VolumeInfo info)
    {
        if (info.Maker is { } maker)
        {
            throw new VolumeException(
                VolumeProblem.Interrupted,
                $"volume {info.Name} is not finished: if nobody is at it, repeat 'storage volume "
                    + $"{(maker.CopyOf is null ? "create" : "copy")}', or remove the volume"
            );
        }
    }

    /// <summary>Throws <see cref="ObjectOperationException"/> unless a result is good; the message says which action
    /// failed.</summary>
    [Experimental(NoPromise.Id)]
    public static void ThrowUnless(bool good, ResultCode result, string action)
    {
        if (!good)
        {
            throw new ObjectOperationException(result, $"cannot {action}: {result}");
        }
    }

    /// <summary>Finds a name's pool, also one that is newer than this client's map; throws <see
    /// cref="VolumeException"/> if there is none.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<PoolInfo> FindPoolAsync(VolumeName name, CancellationToken cancellation)
    {
        ClusterMap map = await _client.WaitForMapAsync(Epoch.None, cancellation);
        return map.FindPool(name.Pool)
            ?? (await _client.ConfirmMapAsync(cancellation)).FindPool(name.Pool)
            ?? throw new VolumeException(
                VolumeProblem.NotFound,
                $"no pool {name.Pool}; if it was renamed, 'storage pool ls' shows it"
            );
    }

    private async ValueTask<string> FindIdAsync(long pool, VolumeName name, CancellationToken cancellation) =>
        DecodeEntry(name, await FindEntryAsync(pool, name, cancellation));

    internal async ValueTask<byte[]> FindEntryAsync(long pool, VolumeName name, CancellationToken cancellation) =>
        await TryFindEntryAsync(pool, name, cancellation)
        ?? throw new VolumeException(VolumeProblem.NotFound, $"no volume {name with { Snapshot = null }}");

    /// <summary>Reads a name's entry in a pool's directory; null if there is none.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<byte[]?> TryFindEntryAsync(long pool, VolumeName name, CancellationToken cancellation)
    {
        var operation = new ObjectOperation().Add(OperationCode.GetOmap, key: Encoding.UTF8.GetBytes(name.Name));
        using OperationResult result = await _client.ExecuteAsync(pool, Directory, operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return null;
        }

        result.ThrowIfFailed($"look up volume {name}");
        return result.InlineOf(0).ToArray();
    }

    internal static string DecodeEntry(VolumeName name, ReadOnlySpan<byte> entry)
    {
        var reader = new WireReader(entry);
        reader.ReadVersion(EntryVersion, $"directory entry of volume {name}");
        return Encoding.ASCII.GetString(reader.ReadRaw(Math.Min(reader.Remaining, IdLength)));
    }

    internal async ValueTask<ResultCode> TryRunAsync(
        long pool,
        string name,
        ObjectOperation operation,
        CancellationToken cancellation,
        bool evenIfFull = false,
        MaintenanceLock? held = null,
        ulong owner = 0
    )
    {
        using OperationResult result = await _client.ExecuteAsync(
            pool,
            name,
            operation,
            new OperationContext(EvenIfFull: evenIfFull, LockOwner: held?.Owner ?? owner),
            cancellation
        );
        return result.Result;
    }
}
