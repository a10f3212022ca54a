using System.Reflection;
using Google.Protobuf.Reflection;
using Grpc.Core;
using Storage.Contracts;

namespace Storage.Api.Description;

/// <summary>What the API serves: every gRPC service of the contracts but the monitors', and their methods.</summary>
internal static class ApiContract
{
    /// <summary>The generated base classes. None is ever made, because <see cref="ApiCalls"/> takes their calls.
    /// </summary>
    public static IReadOnlyList<Type> Faces { get; } =
    [
        .. typeof(VolumeApi)
            .Assembly.GetTypes()
            .Where(type => type.Namespace == typeof(VolumeApi).Namespace && BinderOf(type) is not null),
    ];

    public static IReadOnlyList<ServiceDescriptor> Services { get; } =
    [
        .. Faces
            .Select(face => (ServiceDescriptor)BinderOf(face)!.GetProperty("Descriptor")!.GetValue(null)!)
            .OrderBy(service => service.Name, StringComparer.Ordinal),
    ];

    public static IReadOnlyList<ApiMethod> Methods { get; } =
    [.. Services.SelectMany(service => service.Methods).Select(method => new ApiMethod(method))];

    /// <summary>The services' files and all that they import, each behind its imports.</summary>
    public static IReadOnlyList<FileDescriptor> Files { get; } =
    [.. Services.SelectMany(service => WithImports(service.File)).Distinct()];

    private static Dictionary<string, ApiMethod> ByRoute { get; } = Methods.ToDictionary(method => method.Route);

    private static Dictionary<string, ApiMethod> ByGrpcPath { get; } = Methods.ToDictionary(method => method.GrpcPath);

    /// <summary>The method of a path of the JSON mapping; null if there is none.</summary>
    public static ApiMethod? OfRoute(string? path) => ByRoute.GetValueOrDefault(path ?? "");

    /// <summary>The method that a call has reached, by the name that gRPC's server gives it.</summary>
    public static ApiMethod OfGrpcPath(string path) => ByGrpcPath[path];

    private static Type? BinderOf(Type type) => type.GetCustomAttribute<BindServiceMethodAttribute>()?.BindType;

    private static IEnumerable<FileDescriptor> WithImports(FileDescriptor file) =>
        file.Dependencies.SelectMany(WithImports).Append(file);
}
