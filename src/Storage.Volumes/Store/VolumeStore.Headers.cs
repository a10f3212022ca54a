using System.Diagnostics.CodeAnalysis;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Block;

// Headers of volumes: read as a whole, changed only from what was read.
public sealed partial class VolumeStore
{
    /// <summary>Reads the header again.</summary>
    /// <param name="volume">An open volume; knows its new size afterwards.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>When it is done.</returns>
    /// <exception cref="VolumeException">The volume was or is being removed, or this gateway was taken for dead and
    /// shut out.</exception>
    public async ValueTask RefreshAsync(Volume volume, CancellationToken cancellation = default)
    {
        try
        {
            await ReadAgainAsync(volume, cancellation);
        }
        catch (VolumeException)
        {
            volume.Lose();
            throw;
        }
    }

    private async ValueTask ReadAgainAsync(Volume volume, CancellationToken cancellation)
    {
        VolumeInfo now = volume.Info;
        ulong session = volume.Session;
        ClusterMap map = await _client.WaitForMapAsync(Epoch.None, cancellation);
        if (map.FindPool(now.PoolId) is not { } pool)
        {
            throw new VolumeException(VolumeProblem.NotFound, $"the pool of volume {now.Name} is gone");
        }

        VolumeInfo info = await ReadHeaderAsync(pool.Id, now.Name, now.Id, cancellation)
            ?? throw new VolumeException(VolumeProblem.NotFound, $"volume {now.Name} is gone");
        if (info.IsRemoving && volume.Maintenance is null && now.Snapshot is null)
        {
            throw new VolumeException(VolumeProblem.Removing, $"volume {now.Name} is being removed");
        }

        if (info.MovedTo is not null && now.MovedTo is null && volume.Maintenance is null)
        {
            throw new VolumeException(VolumeProblem.NotFound, $"volume {now.Name} was moved meanwhile: open it again");
        }

        if (now.Snapshot is null)
        {
            Mirrors.RefuseCopy(info);
        }

        if (session != 0 && !info.Openers.Contains(session))
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {now.Name} was changed as a whole while this gateway seemed dead"
            );
        }

        if (now.Snapshot is { } snapshot)
        {
            VolumeSnapshot? same = info.Snapshots.All.FirstOrDefault(other =>
                other.Id == snapshot.Id && other.State == SnapshotState.Ready
            );
            info = At(info, same ?? throw new VolumeException(VolumeProblem.NotFound, $"snapshot {now.Name} is gone"));
        }

        if (now.Name.Namespace is { } inside)
        {
            info = info with
            {
                GroupLimits = (await Namespaces.GetNamespaceAsync(pool.Name, inside, cancellation)).Limits,
            };
        }

        volume.Update(info, await MakeContextAsync(info, pool.SnapshotBarrier, cancellation));
    }

    /// <summary>Reads a header by the volume's id; null if there is none, or if its pool was removed.</summary>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo?> ReadHeaderAsync(
        long pool,
        VolumeName name,
        string id,
        CancellationToken cancellation
    )
    {
        var operation = new ObjectOperation().Add(OperationCode.GetAttributes);
        using OperationResult result = await _client.ExecuteAsync(
            pool,
            VolumeInfo.HeaderObjectOf(id),
            operation,
            cancellation
        );
        if (result.Result is ResultCode.NotFound or ResultCode.NoSuchPool)
        {
            return null;
        }

        if (result.Result == ResultCode.NotPermitted && Tenant.IsConfined(pool, Access.Read))
        {
            throw VolumeTenant.Refusal($"volume {name} was not created in its namespace by this release");
        }

        result.ThrowIfFailed($"read the header of volume {name}");
        Dictionary<string, byte[]> attributes = result.AttributesOf(0);
        VolumeInfo info = VolumeInfo.DecodeHeader(
            name,
            id,
            pool,
            attributes.GetValueOrDefault(VolumeInfo.HeaderAttribute),
            attributes.GetValueOrDefault(VolumeInfo.EncryptionAttribute),
            VolumeParent.Decode(name, attributes.GetValueOrDefault(VolumeParent.Attribute))
        ) with
        {
            Snapshots = VolumeSnapshots.Decode(name, attributes.GetValueOrDefault(VolumeSnapshots.Attribute)),
            Openers = VolumeOpeners.Decode(name, attributes.GetValueOrDefault(VolumeOpeners.Attribute)),
            Attachments = VolumeAttachments.Decode(name, attributes.GetValueOrDefault(VolumeAttachments.Attribute)),
            Targets = TargetMarks.Decode(name, attributes.GetValueOrDefault(TargetMarks.Attribute)),
            Limits = VolumeLimits.Decode(name, attributes.GetValueOrDefault(VolumeLimits.Attribute)),
            GuaranteedOperations = (long)
                HeaderNumber.Decode(attributes.GetValueOrDefault(VolumeInfo.GuaranteeAttribute)),
            CacheBytes = (long)HeaderNumber.Decode(attributes.GetValueOrDefault(VolumeInfo.CacheAttribute)),
            Mirror = MirrorMark.Decode(attributes),
            UnflushedBy = HeaderNumber.Decode(attributes.GetValueOrDefault(UnflushedMark.Attribute)),
            PackedReservations = attributes.GetValueOrDefault(ReservationRecord.Attribute),
            PathOwner = HeaderNumber.Decode(attributes.GetValueOrDefault(AnnouncedPath.Attribute)),
            FormerParent = VolumeParent.Decode(name, attributes.GetValueOrDefault(VolumeParent.FormerAttribute)),
            GrowingTo = (long)HeaderNumber.Decode(attributes.GetValueOrDefault(VolumeInfo.GrowthAttribute)),
            MovedFrom = attributes.TryGetValue(VolumeInfo.MovedFromAttribute, out byte[]? place)
                ? VolumePlace.Parse(Encoding.UTF8.GetString(place))
                : null,
            FormerPlaces = FormerPlaces.Decode(attributes.GetValueOrDefault(FormerPlaces.Attribute)),
            State = VolumeState.Decode(attributes),
        };
        TenantHeaders.Check(info, attributes, _client.Map);
        return info;
    }

    /// <summary>Reads a header again by the volume's id, whatever has become of its name.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    [Experimental(NoPromise.Id)]
    public async ValueTask<VolumeInfo> RereadAsync(VolumeInfo volume, CancellationToken cancellation) =>
        await ReadHeaderAsync(volume.PoolId, volume.Name, volume.Id, cancellation)
        ?? throw new VolumeException(VolumeProblem.NotFound, $"volume {volume.Name} is gone");

    // For steps that need no other guard than the command's lock. They begin with AssertExists.
    internal async ValueTask ChangeLockedHeaderAsync(
        Volume volume,
        ObjectOperation operation,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = volume.Info;
        ResultCode result = await TryRunAsync(
            info.PoolId,
            info.HeaderObject,
            operation,
            cancellation,
            evenIfFull: true,
            volume.Maintenance
        );
        ThrowUnless(result == ResultCode.Ok, result, $"change the header of volume {info.Name}");
    }

    // What gateways of an older release would misunderstand is made only when none can come back.
    internal async ValueTask ExpectLevelAsync(byte level, CancellationToken cancellation)
    {
        if ((await _client.WaitForMapAsync(Epoch.None, cancellation)).Level < level)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                "gateways of an older release may still serve this cluster, and would not obey this: end the upgrade "
                    + "first, with 'storage cluster finish-upgrade'"
            );
        }
    }

    // With a command's lock, or while no command may hold one, or whoever holds it.
    internal async ValueTask<VolumeInfo> ReplaceHeaderAsync(
        VolumeInfo before,
        VolumeInfo after,
        MaintenanceLock? held,
        CancellationToken cancellation,
        bool unlessCommand = false
    )
    {
        RefuseSizeBelowKeys(after);
        after = Maps.FitsInPool(after) ? after : after with { Map = ObjectMapState.None };
        var operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, VolumeState.Attribute, before.State.Encode())
            .AddAttribute(OperationCode.CompareAttribute, VolumeInfo.HeaderAttribute, before.EncodeHeader())
            .AddAttribute(OperationCode.CompareAttribute, VolumeSnapshots.Attribute, before.Snapshots.Encode())
            .AddAttribute(OperationCode.CompareAttribute, TargetMarks.Attribute, before.Targets.Packed)
            .AddAttribute(OperationCode.SetAttribute, VolumeInfo.HeaderAttribute, after.EncodeHeader())
            .AddAttribute(OperationCode.SetAttribute, VolumeSnapshots.Attribute, after.Snapshots.Encode());
        if (unlessCommand)
        {
            operation.AddAttribute(OperationCode.CompareAttribute, VolumeHead.MaintenanceAttribute);
        }

        if (before.DataOffset != after.DataOffset)
        {
            operation.AddAttribute(
                OperationCode.SetAttribute,
                VolumeInfo.EncryptionAttribute,
                after.EncodeEncryption()
            );
        }

        if (before.Parent != after.Parent)
        {
            operation.AddAttribute(
                OperationCode.CompareAttribute,
                VolumeParent.Attribute,
                VolumeParent.Encode(before.Parent)
            );
            Put(operation, VolumeParent.Attribute, VolumeParent.Encode(after.Parent));
        }

        if (before.Mirror != after.Mirror)
        {
            Put(operation, MirrorMark.Attribute, after.Mirror.Encode());
        }

        if (before.FormerParent != after.FormerParent)
        {
            Put(operation, VolumeParent.FormerAttribute, VolumeParent.Encode(after.FormerParent));
        }

        if (before.State != after.State)
        {
            Put(operation, VolumeState.Attribute, after.State.Encode());
        }

        if (before.IsImporting != after.IsImporting || before.Maker != after.Maker)
        {
            Put(operation, VolumeMaker.Attribute, after.Maker?.Encode() ?? []);
        }

        if (before.Size != after.Size)
        {
            Put(operation, VolumeInfo.GrowthAttribute, []);
        }

        ResultCode result = await TryRunAsync(
            before.PoolId,
            before.HeaderObject,
            operation,
            cancellation,
            evenIfFull: true,
            held
        );
        if (result is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            // What was sent again after an OSD had forgotten it finds its own work in the way.
            if (
                await ReadHeaderAsync(before.PoolId, before.Name, before.Id, cancellation) is { } there
                && there.SaysTheSameAs(after)
            )
            {
                return after;
            }

            throw new VolumeException(
                VolumeProblem.Conflict,
                $"volume {before.Name} was changed by somebody else meanwhile"
            );
        }

        ThrowUnless(result == ResultCode.Ok, result, $"change the header of volume {before.Name}");
        return after;
    }

    // Such a header could not be read again.
    internal static void RefuseSizeBelowKeys(VolumeInfo info)
    {
        if (info.Size < info.DataOffset)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"volume {info.Name} is encrypted, and cannot have {info.Size} bytes: its first {info.DataOffset} "
                    + "bytes hold its keys"
            );
        }
    }

    // An attribute that is missing where there is nothing to say.
    internal static void Put(ObjectOperation operation, string attribute, byte[] value) =>
        _ =
            value.Length == 0
                ? operation.AddAttribute(OperationCode.RemoveAttribute, attribute)
                : operation.AddAttribute(OperationCode.SetAttribute, attribute, value);

    internal async ValueTask<VolumeInfo> ChangeHeaderAsync(
        VolumeName volume,
        Func<VolumeInfo, VolumeInfo> change,
        CancellationToken cancellation,
        MaintenanceLock? held = null
    )
    {
        while (true)
        {
            VolumeInfo before = await GetAsync(volume, cancellation);
            VolumeInfo after = change(before);
            if (await TryReplaceHeaderAsync(before, after, cancellation, held))
            {
                return after;
            }
        }
    }

    internal async ValueTask<bool> TryReplaceHeaderAsync(
        VolumeInfo before,
        VolumeInfo after,
        CancellationToken cancellation,
        MaintenanceLock? held = null,
        bool unlessCommand = false
    )
    {
        try
        {
            await ReplaceHeaderAsync(before, after, held, cancellation, unlessCommand);
            return true;
        }
        catch (VolumeException exception) when (exception.Problem == VolumeProblem.Conflict)
        {
            return false; // somebody else changed it: look again
        }
    }
}
