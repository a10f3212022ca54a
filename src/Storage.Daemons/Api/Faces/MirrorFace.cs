using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>mirrors.proto</c>.</summary>
internal sealed class MirrorFace(ApiCalls calls) : MirrorApi.MirrorApiBase
{
    public override Task<CreatePeerTokenReply> CreatePeerToken(
        CreatePeerTokenRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<CreatePeerTokenRequest, CreatePeerTokenReply>(request, context, services =>
            services.Peers.CreateTokenAsync
        );

    public override Task<Peer> ImportPeer(ImportPeerRequest request, ServerCallContext context) =>
        calls.RunAsync<ImportPeerRequest, Peer>(request, context, services => services.Peers.ImportAsync);

    public override Task<ListPeersReply> ListPeers(ListPeersRequest request, ServerCallContext context) =>
        calls.RunAsync<ListPeersRequest, ListPeersReply>(request, context, services => services.Peers.ListAsync);

    public override Task<Peer> SetPeer(SetPeerRequest request, ServerCallContext context) =>
        calls.RunAsync<SetPeerRequest, Peer>(request, context, services => services.Peers.SetAsync);

    public override Task<RemovePeerReply> RemovePeer(RemovePeerRequest request, ServerCallContext context) =>
        calls.RunAsync<RemovePeerRequest, RemovePeerReply>(request, context, services => services.Peers.RemoveAsync);

    public override Task<EnableMirrorReply> EnableMirror(EnableMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<EnableMirrorRequest, EnableMirrorReply>(request, context, services =>
            services.Mirrors.EnableAsync
        );

    public override Task<MirrorResults> DisableMirror(DisableMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<DisableMirrorRequest, MirrorResults>(request, context, services =>
            services.Mirrors.DisableAsync
        );

    public override Task<MirrorReport> GetMirrorReport(GetMirrorReportRequest request, ServerCallContext context) =>
        calls.RunAsync<GetMirrorReportRequest, MirrorReport>(request, context, services =>
            services.MirrorReports.GetAsync
        );

    public override Task<MirrorResults> PauseMirror(PauseMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<PauseMirrorRequest, MirrorResults>(request, context, services => services.Mirrors.PauseAsync);

    public override Task<MirrorResults> PromoteMirror(PromoteMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<PromoteMirrorRequest, MirrorResults>(request, context, services =>
            services.Mirrors.PromoteAsync
        );

    public override Task<MirrorResults> DemoteMirror(DemoteMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<DemoteMirrorRequest, MirrorResults>(request, context, services => services.Mirrors.DemoteAsync);

    public override Task<MirrorResults> ResyncMirror(ResyncMirrorRequest request, ServerCallContext context) =>
        calls.RunAsync<ResyncMirrorRequest, MirrorResults>(request, context, services => services.Mirrors.ResyncAsync);

    public override Task<MirrorResults> TestFailover(TestFailoverRequest request, ServerCallContext context) =>
        calls.RunAsync<TestFailoverRequest, MirrorResults>(request, context, services =>
            services.Mirrors.TestFailoverAsync
        );
}
