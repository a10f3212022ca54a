using System.Text.Json;
using System.Text.Json.Serialization;
using Storage.Wire;

namespace Storage.Mirror;

/// <summary>Records and messages of mirrors: a version byte, then JSON.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    UseStringEnumConverter = true,
    RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true
)]
[JsonSerializable(typeof(SiteState))]
[JsonSerializable(typeof(MirrorPeer))]
[JsonSerializable(typeof(Invitation))]
[JsonSerializable(typeof(ChangesRequest))]
[JsonSerializable(typeof(TurnRecord))]
public sealed partial class MirrorJson : JsonSerializerContext
{
    private const byte FormatVersion = 1;

    /// <summary>No bytes for null.</summary>
    public static byte[] Encode<T>(T? value) =>
        value is null ? [] : [FormatVersion, .. JsonSerializer.SerializeToUtf8Bytes(value, typeof(T), Default)];

    /// <exception cref="MalformedDataException">It is none, or of a later release.</exception>
    public static T Decode<T>(ReadOnlySpan<byte> packed)
    {
        new WireReader(packed).ReadVersion(FormatVersion, "record of a mirror");
        try
        {
            return (T)(
                JsonSerializer.Deserialize(packed[1..], typeof(T), Default) ?? throw new JsonException("it is null")
            );
        }
        catch (JsonException e)
        {
            throw new MalformedDataException($"this is no {typeof(T).Name}: {e.Message}");
        }
    }
}
