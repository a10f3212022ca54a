using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json.Nodes;

namespace Storage.Luks;

/// <summary>Reads fields of the header's JSON. Whatever is missing or makes no sense is refused by name.</summary>
internal static class LuksJson
{
    /// <summary>An object or a value that has to be there.</summary>
    public static JsonNode Part(JsonNode? node, string name) =>
        (node as JsonObject)?[name] ?? throw new LuksException($"the header has no '{name}' where one belongs");

    /// <summary>The entries of an object, by name.</summary>
    public static JsonObject Entries(JsonNode node, string name) =>
        Part(node, name) as JsonObject ?? throw new LuksException($"the header's '{name}' is no object");

    /// <summary>An array that has to be there.</summary>
    public static JsonArray List(JsonNode? node, string name) =>
        Part(node, name) as JsonArray ?? throw new LuksException($"the header's '{name}' is no array");

    /// <summary>The items of an array of texts.</summary>
    public static IEnumerable<string> Texts(JsonNode? node, string name) =>
        List(node, name)
            .Select(item =>
                item is JsonValue value && value.TryGetValue(out string? text)
                    ? text
                    : throw new LuksException($"the header's '{name}' holds something that is no text")
            );

    public static string Text(JsonNode node, string name) =>
        Part(node, name) is JsonValue value && value.TryGetValue(out string? text)
            ? text
            : throw new LuksException($"the header's '{name}' is no text");

    /// <summary>A small number, which stands there as such.</summary>
    public static int Number(JsonNode node, string name, int least, int most) =>
        Part(node, name) is JsonValue value && value.TryGetValue(out long number) && number >= least && number <= most
            ? (int)number
            : throw new LuksException($"the header's '{name}' is no number from {least} to {most}");

    /// <summary>A number of 64 bits, which stands there as text.</summary>
    public static long Long(JsonNode node, string name) =>
        long.TryParse(Text(node, name), NumberStyles.None, CultureInfo.InvariantCulture, out long number)
            ? number
            : throw new LuksException($"the header's '{name}' is no number");

    public static byte[] Bytes(JsonNode node, string name)
    {
        string text = Text(node, name);
        var bytes = new byte[text.Length];
        return Convert.TryFromBase64String(text, bytes, out int length)
            ? bytes[..length]
            : throw new LuksException($"the header's '{name}' is not in base64");
    }

    public static HashAlgorithmName Hash(JsonNode node, string name) =>
        Text(node, name) switch
        {
            "sha1" => HashAlgorithmName.SHA1,
            "sha256" => HashAlgorithmName.SHA256,
            "sha512" => HashAlgorithmName.SHA512,
            var other => throw new LuksException($"the header uses the hash '{other}', which is not supported"),
        };

    public static string NameOf(HashAlgorithmName hash) => hash.Name!.ToLowerInvariant();
}
