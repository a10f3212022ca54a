using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;

namespace Storage.Api.Description;

/// <summary>The descriptions from which clients are generated. They are the same in every cluster, so a caller needs no
/// identity for them.</summary>
internal static class ApiDocuments
{
    public const string OpenApiPath = "/openapi/v1.json";

    private static readonly Dictionary<string, (string Type, Lazy<byte[]> Content)> s_documents = new([
        new(OpenApiPath, ("application/json", new(OpenApiDocument.Write))),
        new("/protos/api.protoset", ("application/x-protobuf", new(WriteDescriptors))),
        .. ProtoSources.All.Select(source =>
            KeyValuePair.Create($"/protos/{source.Key}", ("text/plain; charset=utf-8", new Lazy<byte[]>(source.Value)))
        ),
    ]);

    public static bool IsPublic(HttpRequest request) =>
        HttpMethods.IsGet(request.Method) && s_documents.ContainsKey(request.Path.Value ?? "");

    public static void Map(IEndpointRouteBuilder routes)
    {
        foreach ((string path, (string type, Lazy<byte[]> content)) in s_documents)
        {
            routes.MapGet(path, call =>
            {
                call.Response.ContentType = type;
                call.Response.ContentLength = content.Value.Length;
                return call.Response.Body.WriteAsync(content.Value, call.RequestAborted).AsTask();
            });
        }
    }

    private static byte[] WriteDescriptors() =>
        new FileDescriptorSet { File = { ApiContract.Files.Select(file => file.ToProto()) } }.ToByteArray();
}
