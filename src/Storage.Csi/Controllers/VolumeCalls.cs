using Storage.Block;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>Describes, validates, grows and modifies volumes, and tells how much room there is for more.</summary>
internal sealed class VolumeCalls(ControllerCall call)
{
    public static VolumeCondition ConditionOf(VolumeInfo volume)
    {
        string? trouble = volume switch
        {
            { State: VolumeState.RollingBack } => "the volume is being rolled back, or that was interrupted",
            { IsImporting: true } => "the volume is being filled, or that was interrupted",
            _ when volume.Attachments.Active.FirstOrDefault(one => one.State == AttachmentState.Detaching)
                    is { } node => $"the forced detach from {node.Name} is not finished",
            _ => null,
        };
        return new VolumeCondition { Abnormal = trouble is not null, Message = trouble ?? "the volume is ready" };
    }

    public async Task<IEnumerable<string>> NodesOfAsync(VolumeInfo volume) =>
        volume.IsShare
            ? (await new SharePublications(call, volume).ListAsync()).Select(NodeId.Of)
            : volume.Attachments.Active.Select(attachment => NodeId.Of(attachment.Name));

    public async Task<ControllerGetVolumeResponse> GetAsync(ControllerGetVolumeRequest request)
    {
        VolumeInfo volume = await call.GetAsync(VolumeId.Parse(request.VolumeId));
        return new()
        {
            Volume = (await VolumeNotes.ReadAsync(call, volume)).Describe(volume, call.Options),
            Status = new() { PublishedNodeIds = { await NodesOfAsync(volume) }, VolumeCondition = ConditionOf(volume) },
        };
    }

    public async Task<ValidateVolumeCapabilitiesResponse> ValidateAsync(ValidateVolumeCapabilitiesRequest request)
    {
        CsiErrors.Require(request.VolumeId, "volume_id");
        string?[] reasons =
            request.VolumeCapabilities.Count > 0
                ? [.. request.VolumeCapabilities.Select(VolumeAccess.WhyUnsupported)]
                : throw CsiErrors.Invalid("volume_capabilities is missing");
        var wanted = ClassParameters.Parse(request.Parameters, call.Options);
        _ = MutableParameters.Parse(request.MutableParameters);
        VolumeInfo volume = await call.GetAsync(VolumeId.Parse(request.VolumeId));
        bool isOfClass =
            request.Parameters.Count == 0
            || (wanted.Place.Name(volume.Name.ShortName) == volume.Name && wanted.IsEncrypted == volume.DataOffset > 0);
        string? reason = reasons.OfType<string>().FirstOrDefault()
            ?? VolumeAccess.WhyNotAll([.. request.VolumeCapabilities.Select(VolumeAccess.Of)], volume.IsShare)
            ?? (isOfClass ? null : $"volume {volume.Name} differs from the parameters in place or encryption");
        return reason is not null
            ? new() { Message = reason }
            : new()
            {
                Confirmed = new()
                {
                    VolumeCapabilities = { request.VolumeCapabilities },
                    VolumeContext = { request.VolumeContext },
                    Parameters = { request.Parameters },
                    MutableParameters = { request.MutableParameters },
                },
            };
    }

    public async Task<ControllerExpandVolumeResponse> ExpandAsync(ControllerExpandVolumeRequest request)
    {
        CsiErrors.Require(request.VolumeId, "volume_id");
        var range = SizeRange.Of(request.CapacityRange ?? throw CsiErrors.Invalid("capacity_range is missing"));
        if (request.VolumeCapability is { } capability && VolumeAccess.WhyUnsupported(capability) is { } reason)
        {
            throw CsiErrors.Invalid(reason);
        }

        var id = VolumeId.Parse(request.VolumeId);
        VolumeInfo volume = await call.GetAsync(id);
        long size = volume.UsableSize;
        if (range.Choose(size) is var wanted && wanted > size)
        {
            await call.Services.Volumes.ResizeAsync(
                new() { Volume = id.Reference, Size = wanted },
                call.Caller,
                call.Cancellation
            );
        }

        // Also a raw device has its new size only when its node has seen to it. A share grows at its gateway.
        return new() { CapacityBytes = wanted, NodeExpansionRequired = !volume.IsShare };
    }

    public async Task<ControllerModifyVolumeResponse> ModifyAsync(ControllerModifyVolumeRequest request)
    {
        var id = VolumeId.Parse(request.VolumeId);
        VolumeInfo volume = await call.GetAsync(id);
        var changes = MutableParameters.Parse(request.MutableParameters, call.Caller.Warn);
        await changes.RequireRightsAsync(call, volume.Name.Pool);
        await changes.ApplyAsync(call, id);
        return new();
    }

    public async Task<GetCapacityResponse> GetCapacityAsync(GetCapacityRequest request)
    {
        var wanted = ClassParameters.Parse(request.Parameters, call.Options);
        await call.RequirePoolOfVolumesAsync(wanted.Place.Pool);

        // Kubernetes asks with a capability that has no access mode.
        VolumeCapability[] uses = [.. request.VolumeCapabilities.Where(one => one.AccessMode?.Mode > 0)];
        if (
            uses.Any(use => VolumeAccess.WhyUnsupported(use) is not null)
            || (request.AccessibleTopology is { } topology && !VolumeOrder.Reaches(topology, call.Options))
        )
        {
            return new() { MaximumVolumeSize = 0 };
        }

        Contracts.VolumeCapacity capacity = await call.Services.VolumeUsage.GetCapacityAsync(
            new() { Pool = wanted.Place.Pool, Namespace = wanted.Place.Namespace ?? "" },
            call.Caller,
            call.Cancellation
        );

        // Volumes are thin, so only a namespace's quota limits the size of a new one.
        return new()
        {
            AvailableCapacity = Math.Min(capacity.AvailableBytes, capacity.LargestSize),
            MaximumVolumeSize = Math.Min(capacity.LargestSize, SizeRange.Largest),
            MinimumVolumeSize = SizeRange.SmallestFor(uses.Select(VolumeAccess.Of), wanted.FileSystem),
        };
    }
}
