using Google.Api;
using Google.Protobuf.Reflection;

namespace Storage.Api.Description;

/// <summary>A method of the API, and its route in the JSON mapping.</summary>
internal sealed class ApiMethod
{
    public ApiMethod(MethodDescriptor descriptor)
    {
        Descriptor = descriptor;
        HttpRule rule = descriptor.GetOptions().GetExtension(AnnotationsExtensions.Http);
        IsRead = rule.PatternCase == HttpRule.PatternOneofCase.Get;
        Route = IsRead ? rule.Get : rule.Post;
    }

    public MethodDescriptor Descriptor { get; }

    public string Name => Descriptor.Name;

    /// <summary>Its path in the JSON mapping, as in <c>/v1/volumes/get</c>.</summary>
    public string Route { get; }

    /// <summary>Whether its route takes GET. Reads that need a secret take POST, as changes do.</summary>
    public bool IsRead { get; }

    public string HttpMethod => IsRead ? "GET" : "POST";

    public string GrpcPath => $"/{Descriptor.Service.FullName}/{Descriptor.Name}";
}
