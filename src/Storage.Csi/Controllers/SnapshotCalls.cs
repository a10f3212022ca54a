using Google.Protobuf.WellKnownTypes;
using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>Takes, finds and deletes snapshots of single volumes. A caller's name must be unique among the snapshots of
/// all volumes, so each snapshot has a group for its name with only its volume, if the identity may have groups.
/// </summary>
internal sealed class SnapshotCalls(ControllerCall call)
{
    /// <summary>Describes the snapshot at which a volume was read.</summary>
    public static Snapshot Describe(VolumeInfo snapshot) =>
        new()
        {
            SnapshotId = SnapshotId.Of(snapshot).ToString(),
            SourceVolumeId = snapshot.Uuid.ToString(),
            SizeBytes = snapshot.UsableSize,
            CreationTime = TimeOf(snapshot.Snapshot!.CreatedUnixMilliseconds),
            ReadyToUse = true,
            GroupSnapshotId = StoredNames.IsOfGroup(snapshot.Snapshot.Name) ? snapshot.Snapshot.Name : "",
        };

    public static Timestamp TimeOf(long unixMilliseconds) =>
        Timestamp.FromDateTimeOffset(DateTimeOffset.FromUnixTimeMilliseconds(unixMilliseconds));

    public async Task<CreateSnapshotResponse> CreateAsync(CreateSnapshotRequest request)
    {
        string name = StoredNames.OfSnapshot(request.Name);
        var id = new SnapshotId(VolumeId.Parse(request.SourceVolumeId, "source_volume_id"), name);
        ClassParameters.RefuseUnknown(request.Parameters);
        if (await call.FindAsync(id) is { } taken)
        {
            return new CreateSnapshotResponse { Snapshot = Describe(taken) };
        }

        try
        {
            VolumeInfo volume = await call.GetAsync(id.Volume);
            await VolumeNotes.AdoptAsync(call, volume);
            await new SnapshotGroups(call).ClaimAsync(name, volume);
            await TakeAsync(volume, name);
        }
        catch (Exception e) when (CsiErrors.IsFinal(e))
        {
            // The caller never learns the id of an unfinished snapshot, which would keep its volume for ever.
            if (await call.FindAsync(id) is null)
            {
                await RemoveAsync(id);
            }

            throw;
        }

        return new CreateSnapshotResponse { Snapshot = Describe(await call.GetSnapshotAsync(id.ToString())) };
    }

    /// <summary>Takes a snapshot, or finishes or finds the one of that name.</summary>
    public async Task TakeAsync(VolumeInfo volume, string name)
    {
        string snapshot = new SnapshotId(new VolumeId(volume.Uuid), name).Reference;
        if (volume.Snapshots.Find(name) is { State: SnapshotState.Removing })
        {
            await call.Services.Snapshots.RemoveAsync(new() { Snapshot = snapshot }, call.Caller, call.Cancellation);
        }

        try
        {
            await call.Services.Snapshots.CreateAsync(new() { Snapshot = snapshot }, call.Caller, call.Cancellation);
        }
        catch (VolumeException e)
        {
            await call.RefuseAtSnapshotLimitAsync(e, [new VolumeId(volume.Uuid)]);
            throw;
        }
    }

    public async Task<GetSnapshotResponse> GetAsync(GetSnapshotRequest request) =>
        new() { Snapshot = Describe(await call.GetSnapshotAsync(request.SnapshotId)) };

    public async Task<DeleteSnapshotResponse> DeleteAsync(DeleteSnapshotRequest request)
    {
        if (SnapshotId.TryParse(request.SnapshotId) is not { } id)
        {
            return new DeleteSnapshotResponse();
        }

        if (
            StoredNames.IsOfGroup(id.Name)
            && await new SnapshotGroups(call).FindAsync(id.Name) is not null
            && await call.FindAsync(id) is not null
        )
        {
            throw CsiErrors.Invalid($"snapshot {id} is a part of group snapshot {id.Name}: delete that instead");
        }

        await RemoveAsync(id);
        return new DeleteSnapshotResponse();
    }

    // The name goes last, because the snapshot's removal may be refused.
    private async Task RemoveAsync(SnapshotId id)
    {
        await new VolumeDeleter(call).RemoveSnapshotAsync(id);
        var groups = new SnapshotGroups(call);
        if (
            StoredNames.IsRequested(id.Name)
            && !StoredNames.IsOfGroup(id.Name)
            && await groups.FindAsync(id.Name) is { } claim
            && (await groups.ReadMembersAsync(claim)).All(member => member.Uuid == id.Volume.Uuid)
        )
        {
            await groups.RemoveAsync(id.Name);
        }
    }
}
