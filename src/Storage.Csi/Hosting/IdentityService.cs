using Storage.Hosting;
using Expansion = Storage.Csi.V1.PluginCapability.Types.VolumeExpansion.Types.Type;
using Service = Storage.Csi.V1.PluginCapability.Types.Service.Types.Type;

namespace Storage.Csi.Hosting;

/// <summary>Tells what the driver is, and whether it can work. Controller and node give the same capabilities, as the
/// specification demands.</summary>
internal sealed class IdentityService(CsiOptions options, ClusterSession cluster) : Identity.IdentityBase
{
    public override Task<GetPluginInfoResponse> GetPluginInfo(
        GetPluginInfoRequest request,
        ServerCallContext context
    ) => Task.FromResult(new GetPluginInfoResponse { Name = options.DriverName, VendorVersion = ProgramBuild.Own });

    public override Task<GetPluginCapabilitiesResponse> GetPluginCapabilities(
        GetPluginCapabilitiesRequest request,
        ServerCallContext context
    )
    {
        List<Service> services =
        [
            Service.ControllerService,
            Service.GroupControllerService,
            Service.SnapshotMetadataService,
        ];

        // With this capability, Kubernetes expects every node to have a topology.
        if (options.Topology.Count > 0)
        {
            services.Add(Service.VolumeAccessibilityConstraints);
        }

        return Task.FromResult(
            new GetPluginCapabilitiesResponse
            {
                Capabilities =
                {
                    services.Select(service => new PluginCapability { Service = new() { Type = service } }),
                    new PluginCapability { VolumeExpansion = new() { Type = Expansion.Online } },
                },
            }
        );
    }

    public override async Task<ProbeResponse> Probe(ProbeRequest request, ServerCallContext context) =>
        new() { Ready = await cluster.IsReadyAsync(context.CancellationToken) };
}
