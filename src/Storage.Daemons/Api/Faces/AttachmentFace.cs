using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>attachments.proto</c>.</summary>
internal sealed class AttachmentFace(ApiCalls calls) : AttachmentApi.AttachmentApiBase
{
    public override Task<AttachmentList> AttachVolume(AttachVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<AttachVolumeRequest, AttachmentList>(request, context, services =>
            services.Attachments.AttachAsync
        );

    public override Task<DetachVolumeReply> DetachVolume(DetachVolumeRequest request, ServerCallContext context) =>
        calls.RunAsync<DetachVolumeRequest, DetachVolumeReply>(request, context, services =>
            services.Attachments.DetachAsync
        );

    public override Task<AttachmentList> ListAttachments(ListAttachmentsRequest request, ServerCallContext context) =>
        calls.RunAsync<ListAttachmentsRequest, AttachmentList>(request, context, services =>
            services.Attachments.ListAsync
        );
}
