using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Hosting.Configuration;

/// <summary>Small configuration files, replaced whole.</summary>
public static class JsonFile
{
    /// <summary>Reads a file; null if there is none. One that is empty or damaged is an <see cref="OperatorException"/>
    /// that names it.</summary>
    public static T? TryRead<T>(string path, JsonTypeInfo<T> type)
        where T : class
    {
        if (!File.Exists(path))
        {
            return null;
        }

        try
        {
            return JsonSerializer.Deserialize(UserText.ToUtf8(UserText.ReadFile(path)).Span, type)
                ?? throw new OperatorException($"{path} is empty.");
        }
        catch (JsonException e)
        {
            throw new OperatorException($"{path} is damaged: {JsonProblem.Describe(e)}", e);
        }
    }

    /// <summary>Throws an <see cref="OperatorException"/> unless the file's version is the one that this program
    /// knows.</summary>
    public static void CheckVersion(string path, int version, int known)
    {
        if (version != known)
        {
            throw new OperatorException($"{path} has version {version}; this program knows version {known}.");
        }
    }

    /// <summary>Writes a file so that either the old or the new content is there after a crash.</summary>
    public static void Write<T>(string path, T value, JsonTypeInfo<T> type, bool ownerOnly = false) =>
        WholeFile.Replace(path, [.. JsonSerializer.SerializeToUtf8Bytes(value, type), (byte)'\n'], ownerOnly);

    /// <summary>Writes a file as <see cref="Write"/> does, for daemons of all users to read.</summary>
    public static void Publish<T>(string path, T value, JsonTypeInfo<T> type) =>
        WholeFile.Publish(path, [.. JsonSerializer.SerializeToUtf8Bytes(value, type), (byte)'\n']);
}

/// <summary>JSON of the configuration files, generated at build time so that the command starts quickly.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    WriteIndented = true,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow
)]
[JsonSerializable(typeof(ClusterFile))]
[JsonSerializable(typeof(DaemonFile))]
[JsonSerializable(typeof(LocalClusterFile))]
[JsonSerializable(typeof(NodeFile))]
[JsonSerializable(typeof(PortalFile))]
[JsonSerializable(typeof(S3Credentials))]
internal sealed partial class ConfigurationJson : JsonSerializerContext;
