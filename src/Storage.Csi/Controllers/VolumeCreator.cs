using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>Creates a volume: empty, of a snapshot, or of another volume. The volume gets its name together with notes
/// that say what is left to do, so a repeated call goes on wherever the first was cut off.</summary>
internal sealed class VolumeCreator(
    ControllerCall call,
    VolumeOrder order,
    CreationTurns turns,
    FlattenQueue flattening
)
{
    /// <summary>A clone with more ancestors is flattened, since each costs its reads another request.</summary>
    internal const int MostAncestors = 6;

    // Each clone of a volume keeps a snapshot of it, and a volume has room for only so many.
    private const int MostSnapshotsOfParent = 200;

    public async Task<CreateVolumeResponse> RunAsync()
    {
        await call.RequireAsync(order.Class.Place);
        await order.Mutable.RequireRightsAsync(call, order.Name.Pool);
        VolumeInfo volume = await FindAsync() ?? await MakeAsync();
        VolumeNotes notes = await VolumeNotes.ReadAsync(call, volume);
        long? unfinished = notes.Number(VolumeNotes.Unfinished);
        long size = Math.Max(volume.UsableSize, unfinished ?? 0);
        if (notes[VolumeNotes.Request] != order.Fingerprint || notes[VolumeNotes.Driver] != call.Options.DriverName)
        {
            throw CsiErrors.Exists($"volume {order.Name} exists, and was not made with these parameters and source");
        }

        if (VolumeAccess.WhyNotAll(order.Uses, volume.IsShare) is { } reason)
        {
            throw CsiErrors.Exists($"volume {order.Name} exists, and {reason}");
        }

        if (!order.Range.Contains(size))
        {
            throw CsiErrors.Exists($"volume {order.Name} exists with {size} bytes");
        }

        if (unfinished is not null)
        {
            volume = await FinishOrRemoveAsync(volume, size);
        }

        return new CreateVolumeResponse { Volume = notes.Describe(volume, call.Options) };
    }

    private async Task<VolumeInfo?> FindAsync()
    {
        long pool = (await call.Store.Directory.FindPoolAsync(order.Name, call.Cancellation)).Id;
        if (await call.Store.Directory.TryFindEntryAsync(pool, order.Name, call.Cancellation) is not { } entry)
        {
            return null;
        }

        if (await call.Store.GetAsync(order.Name, call.Cancellation).OrNullAsync() is { IsRemoving: false } volume)
        {
            return volume.MovedTo is null ? volume : await call.GetAsync(new VolumeId(volume.Uuid));
        }

        // An earlier call was refused, and was cut off while it removed what it had begun.
        await call.Store.Removal.RemoveAsync(order.Name, withSnapshots: false, null, call.Cancellation, entry);
        return null;
    }

    private async Task<VolumeInfo> MakeAsync()
    {
        await call.RequirePoolOfVolumesAsync(order.Name.Pool);
        try
        {
            Contracts.Volume made = await turns.RunAsync<Contracts.Volume>(
                order.Name,
                order.HasSource ? CloneAsync
                    : order.NeedsShare ? CreateShareAsync
                    : CreateEmptyAsync,
                call.Cancellation
            );
            return await call.GetAsync(VolumeId.Of(made));
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists)
        {
            throw CsiErrors.Of(StatusCode.Aborted, $"somebody else works on volume {order.Name}; repeat this call");
        }
        catch (Exception e) when (CsiErrors.IsFinal(e))
        {
            await RemoveHelperAsync();
            throw;
        }
    }

    private Task<Contracts.Volume> CreateEmptyAsync()
    {
        long size = order.Range.ChooseNew(SizeRange.SmallestFor(order.Uses, order.Class.FileSystem));
        var request = new Contracts.CreateVolumeRequest
        {
            Volume = order.Name.ToString(),
            Size = size,
            Metadata = { order.NotesFor(size, order.FileSystem) },
            Exclusive = true,
        };
        if (order.Class.IsEncrypted)
        {
            request.Passphrase = order.Passphrase;
        }

        return call.Services.Volumes.CreateAsync(request, call.Caller, call.Cancellation);
    }

    // The share gets its record when it is finished, as the clone of a share does.
    private async Task<Contracts.Volume> CreateShareAsync()
    {
        long size = order.Range.ChooseNew(ShareCreation.SmallestSize);
        VolumeInfo share = await new ShareCreation(call.Store).CreateAsync(
            order.Name,
            size,
            null,
            order.NotesFor(size, null),
            null,
            call.Cancellation
        );
        return new Contracts.Volume { Uuid = share.Uuid.ToString() };
    }

    private async Task<Contracts.Volume> CloneAsync()
    {
        SnapshotId source = order.SourceSnapshot ?? await TakeHelperAsync(order.SourceVolume!.Value);
        VolumeInfo snapshot = await call.GetSnapshotAsync(source.ToString());
        (long size, string? fileSystem) = await new CloneSource(call, order).CheckAsync(snapshot, source);
        return await call.Services.Clones.CreateAsync(
            new()
            {
                Snapshot = source.Reference,
                Volume = order.Name.ToString(),
                Metadata = { order.NotesFor(size, fileSystem) },
                Exclusive = true,
            },
            call.Caller,
            call.Cancellation
        );
    }

    private async Task<SnapshotId> TakeHelperAsync(VolumeId source)
    {
        VolumeInfo volume = await call.GetAsync(source);
        _ = new CloneSource(call, order).SizeOfCloneOf(volume);
        var helper = new SnapshotId(source, StoredNames.OfHelper(order.Name));
        await new SnapshotCalls(call).TakeAsync(volume, helper.Name);
        return helper;
    }

    private Task RemoveHelperAsync() =>
        order.SourceVolume is { } source
            ? new VolumeDeleter(call).RemoveSnapshotAsync(new SnapshotId(source, StoredNames.OfHelper(order.Name)))
            : Task.CompletedTask;

    private async Task<VolumeInfo> FinishOrRemoveAsync(VolumeInfo volume, long size)
    {
        var id = new VolumeId(volume.Uuid);
        try
        {
            await RemoveHelperAsync();
            if (volume.UsableSize < size)
            {
                await call.Services.Volumes.ResizeAsync(
                    new() { Volume = id.Reference, Size = size },
                    call.Caller,
                    call.Cancellation
                );
            }

            await order.Mutable.ApplyAsync(call, id);
            if (volume.IsShare)
            {
                // The record admits no network. Nodes come through their relays, under the driver's identity.
                await call.Store.Shares.ServeAsync(volume, 0, rules => rules, call.Cancellation);
            }

            await call.Services.VolumeMetadata.ChangeAsync(
                new() { Volume = id.Reference, Remove = { VolumeNotes.Unfinished } },
                call.Caller,
                call.Cancellation
            );
        }
        catch (Exception e) when (CsiErrors.IsFinal(e))
        {
            // Another controller may have finished the volume, and handed it out.
            if ((await VolumeNotes.ReadAsync(call, volume))[VolumeNotes.Unfinished] is not null)
            {
                await new VolumeDeleter(call).DeleteAsync(id);
            }

            throw;
        }

        if (await NeedsFlatteningAsync(volume))
        {
            flattening.Add(call, id);
        }

        return await call.GetAsync(id);
    }

    private async Task<bool> NeedsFlatteningAsync(VolumeInfo clone)
    {
        VolumeInfo? volume = clone;
        for (int ancestors = 1; volume?.Parent is { IsOwnCopy: false } parent; ancestors++)
        {
            volume = await call.Store.Moved.ReadAsync(new(parent.PoolId, parent.VolumeId), call.Cancellation);
            bool isCrowding =
                ancestors == 1 && order.SourceVolume is not null && volume?.Snapshots.All.Count > MostSnapshotsOfParent;
            if (isCrowding || ancestors > MostAncestors)
            {
                return true;
            }
        }

        return false;
    }
}
