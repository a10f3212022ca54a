using Google.Protobuf.Collections;
using Storage.Block;
using Storage.Volumes;
using VolumeGroupSnapshot = Storage.Csi.V1.VolumeGroupSnapshot;

namespace Storage.Csi.Controllers;

/// <summary>Snapshots of several volumes at one instant. Each has a group of its own, named after its id.</summary>
internal sealed class GroupSnapshotCalls(ControllerCall call)
{
    private readonly SnapshotGroups _groups = new(call);

    public async Task<CreateVolumeGroupSnapshotResponse> CreateAsync(CreateVolumeGroupSnapshotRequest request)
    {
        string name = StoredNames.OfGroupSnapshot(request.Name);
        ClassParameters.RefuseUnknown(request.Parameters);
        if (request.SourceVolumeIds.Count is 0 or > VolumeGroups.MostMembers)
        {
            throw CsiErrors.Invalid($"source_volume_ids needs 1 to {VolumeGroups.MostMembers} volumes");
        }

        HashSet<VolumeId> ids = [.. request.SourceVolumeIds.Select(id => VolumeId.Parse(id, "a source volume's id"))];
        if (await FindAsync(name) is { } taken)
        {
            return ids.SetEquals(taken.Snapshots.Select(part => VolumeId.Parse(part.SourceVolumeId)))
                ? new() { GroupSnapshot = taken }
                : throw CsiErrors.Exists($"group snapshot {name} exists, and has other volumes");
        }

        List<VolumeInfo> volumes = [];
        try
        {
            foreach (VolumeId id in ids)
            {
                volumes.Add(await call.GetAsync(id));
            }
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.NotFound)
        {
            await RemoveUnfinishedAsync(name, ids);
            throw;
        }

        await RefuseRemainsAsync(name, volumes);
        foreach (VolumeInfo volume in volumes)
        {
            await VolumeNotes.AdoptAsync(call, volume);
        }

        await _groups.ClaimAsync(name, volumes);
        try
        {
            await call.Services.Groups.CreateSnapshotAsync(
                new() { Snapshot = $"{await _groups.NameAsync(name)}@{name}" },
                call.Caller,
                call.Cancellation
            );
        }
        catch (Exception e) when (CsiErrors.IsFinal(e))
        {
            // Another call may have finished it, and handed it out.
            if ((await _groups.FindAsync(name))?.Find(name) is not { IsWhole: true })
            {
                await RemoveAsync(name, []);
            }

            await call.RefuseAtSnapshotLimitAsync(e, ids);
            throw;
        }

        return new() { GroupSnapshot = await FindAsync(name) ?? throw NoSuch(name) };
    }

    public async Task<GetVolumeGroupSnapshotResponse> GetAsync(GetVolumeGroupSnapshotRequest request)
    {
        string name = request.GroupSnapshotId;
        VolumeGroupSnapshot found = (IsId(name) ? await FindAsync(name) : null) ?? throw NoSuch(name);
        ExpectParts(found, request.SnapshotIds);
        return new() { GroupSnapshot = found };
    }

    public async Task<DeleteVolumeGroupSnapshotResponse> DeleteAsync(DeleteVolumeGroupSnapshotRequest request)
    {
        string name = request.GroupSnapshotId;
        if (!IsId(name))
        {
            return new();
        }

        SnapshotId[] parts =
        [
            .. request.SnapshotIds.Select(text =>
                SnapshotId.TryParse(text) is { } id && id.Name == name ? id : throw Mismatch(name)
            ),
        ];
        if (await FindAsync(name) is { } whole)
        {
            ExpectParts(whole, request.SnapshotIds);
        }

        await RemoveAsync(name, parts.Select(part => part.Volume));
        return new();
    }

    private static bool IsId(string text) =>
        StoredNames.IsOfGroup(CsiErrors.Require(text, "group_snapshot_id")) && VolumeName.IsValidPart(text);

    private static RpcException NoSuch(string name) =>
        CsiErrors.NotFound($"there is no whole group snapshot {CsiErrors.Quote(name)}");

    private static RpcException Mismatch(string name) =>
        CsiErrors.Invalid($"snapshot_ids does not list the parts of group snapshot {name}");

    private static void ExpectParts(VolumeGroupSnapshot snapshot, RepeatedField<string> ids)
    {
        if (ids.Count > 0 && !ids.ToHashSet().SetEquals(snapshot.Snapshots.Select(part => part.SnapshotId)))
        {
            throw Mismatch(snapshot.GroupSnapshotId);
        }
    }

    // Null unless it was finished and has all its parts.
    private async Task<VolumeGroupSnapshot?> FindAsync(string name)
    {
        if ((await _groups.FindAsync(name))?.Find(name) is not { IsWhole: true } record)
        {
            return null;
        }

        var snapshot = new VolumeGroupSnapshot
        {
            GroupSnapshotId = name,
            CreationTime = SnapshotCalls.TimeOf(record.CreatedUnixMilliseconds),
            ReadyToUse = true,
            Snapshots =
            {
                from one in await call.Store.Groups.ReadPartsAsync(record, call.Cancellation)
                where one.Part.State == SnapshotState.Ready
                select SnapshotCalls.Describe(SnapshotViews.AtSnapshot(one.Volume, name)),
            },
        };
        return snapshot.Snapshots.Count == record.Parts.Count ? snapshot : null;
    }

    // Somebody has removed a part of a finished snapshot, or its group. The other parts are still the caller's.
    private async Task RefuseRemainsAsync(string name, List<VolumeInfo> volumes)
    {
        VolumeGroup? group = await _groups.FindAsync(name);
        bool hasRemains = group is null
            ? volumes.Exists(volume => volume.Snapshots.Find(name) is { State: SnapshotState.Ready })
            : group.Find(name) is { IsWhole: true } && await FindAsync(name) is null;
        if (hasRemains)
        {
            throw CsiErrors.Exists($"group snapshot {name} exists, but is no longer whole: delete it first");
        }
    }

    // What an earlier call for these volumes has begun can never be finished once one of them is deleted.
    private async Task RemoveUnfinishedAsync(string name, HashSet<VolumeId> ids)
    {
        if (
            await _groups.FindAsync(name) is { } group
            && group.Find(name) is not { IsWhole: true }
            && (await _groups.ReadMembersAsync(group)).All(member => ids.Contains(new VolumeId(member.Uuid)))
        )
        {
            await RemoveAsync(name, []);
        }
    }

    // The group goes last, so that a repeat finds the volumes. Only the caller still knows one that is half removed.
    private async Task RemoveAsync(string name, IEnumerable<VolumeId> named)
    {
        IReadOnlyList<VolumeInfo> members = await _groups.FindAsync(name) is { } group
            ? await _groups.ReadMembersAsync(group)
            : [];
        foreach (VolumeId volume in named.Union(members.Select(member => new VolumeId(member.Uuid))))
        {
            await new VolumeDeleter(call).RemoveSnapshotAsync(new SnapshotId(volume, name));
        }

        await _groups.RemoveAsync(name);
    }
}
