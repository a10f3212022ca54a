using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Faces;

/// <summary>Serves <c>namespaces.proto</c>.</summary>
internal sealed class NamespaceFace(ApiCalls calls) : NamespaceApi.NamespaceApiBase
{
    public override Task<Namespace> CreateNamespace(CreateNamespaceRequest request, ServerCallContext context) =>
        calls.RunAsync<CreateNamespaceRequest, Namespace>(request, context, services =>
            services.Namespaces.CreateAsync
        );

    public override Task<Namespace> GetNamespace(GetNamespaceRequest request, ServerCallContext context) =>
        calls.RunAsync<GetNamespaceRequest, Namespace>(request, context, services => services.Namespaces.GetAsync);

    public override Task<ListNamespacesReply> ListNamespaces(
        ListNamespacesRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<ListNamespacesRequest, ListNamespacesReply>(request, context, services =>
            services.Namespaces.ListAsync
        );

    public override Task<Namespace> SetNamespace(SetNamespaceRequest request, ServerCallContext context) =>
        calls.RunAsync<SetNamespaceRequest, Namespace>(request, context, services => services.Namespaces.SetAsync);

    public override Task<RemoveNamespaceReply> RemoveNamespace(
        RemoveNamespaceRequest request,
        ServerCallContext context
    ) =>
        calls.RunAsync<RemoveNamespaceRequest, RemoveNamespaceReply>(request, context, services =>
            services.Namespaces.RemoveAsync
        );

    public override Task<NamespaceTier> SetNamespaceTier(SetNamespaceTierRequest request, ServerCallContext context) =>
        calls.RunAsync<SetNamespaceTierRequest, NamespaceTier>(request, context, services =>
            services.Wishes.SetOfNamespaceAsync
        );
}
