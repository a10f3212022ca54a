using System.Xml.Linq;
using Storage.S3.Protocol;

namespace Storage.S3.Settings;

/// <summary>Tags of a bucket or an object.</summary>
internal static class TagSet
{
    internal const string Setting = "tagging";

    internal static readonly XmlShape Shape = XmlShape.Of("Tagging { TagSet { Tag* { Key Value } } }");
    private const int LongestKey = 128;
    private const int LongestValue = 256;

    /// <summary>Checks a document of tags, which has the right shape.</summary>
    /// <param name="document">The document.</param>
    /// <param name="most">How many tags there may be.</param>
    /// <exception cref="S3Exception">There are more, two have the same key, or one is too long.</exception>
    internal static void Check(XElement document, int most) =>
        Check(
            [
                .. document
                    .Descendants(S3Xml.Namespace + "Tag")
                    .Select(tag => (S3Xml.Child(tag, "Key")!, S3Xml.Child(tag, "Value")!)),
            ],
            most
        );

    /// <summary>A document of tags as the header x-amz-tagging has them.</summary>
    /// <exception cref="S3Exception">It is no such document.</exception>
    internal static string ToQuery(XElement document) =>
        string.Join(
            '&',
            Shape
                .Check(document)
                .Descendants(S3Xml.Namespace + "Tag")
                .Select(tag =>
                    $"{S3Uri.Encode(S3Xml.Child(tag, "Key")!, false)}={S3Uri.Encode(S3Xml.Child(tag, "Value")!, false)}"
                )
        );

    /// <summary>Checks tags.</summary>
    internal static void Check(IReadOnlyCollection<(string Key, string Value)> tags, int most)
    {
        if (tags.Count > most)
        {
            throw new S3Exception(S3Error.InvalidTag, $"There may be at most {most} tags.");
        }

        if (tags.Any(tag => Length(tag.Key) is 0 or > LongestKey || Length(tag.Value) > LongestValue))
        {
            throw new S3Exception(
                S3Error.InvalidTag,
                $"A tag's key has 1 to {LongestKey} characters, its value at most {LongestValue}."
            );
        }

        if (tags.DistinctBy(tag => tag.Key).Count() < tags.Count)
        {
            throw new S3Exception(S3Error.InvalidTag, "Two tags have the same key.");
        }
    }

    private static int Length(string text) => text.EnumerateRunes().Count();
}
