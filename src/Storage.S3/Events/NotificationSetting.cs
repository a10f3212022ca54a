using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Events;

/// <summary>Which events of a bucket go to which topic.</summary>
/// <param name="Id">The rule's name.</param>
/// <param name="Topic">The topic.</param>
/// <param name="Events">Events, as <c>s3:ObjectCreated:*</c>.</param>
/// <param name="Prefix">What keys begin with.</param>
/// <param name="Suffix">What keys end with.</param>
internal sealed record NotificationRule(string Id, string Topic, string[] Events, string Prefix, string Suffix)
{
    internal const string Setting = "notification";

    // A line with the ARN and the incarnation, for each topic whose owner's incarnation is not 0.
    private const string OwnersSetting = "notification owners";

    /// <summary>The events that a rule may name.</summary>
    internal static readonly string[] Known =
    [
        "s3:ObjectCreated:*",
        "s3:ObjectCreated:Put",
        "s3:ObjectCreated:Post",
        "s3:ObjectCreated:Copy",
        "s3:ObjectCreated:CompleteMultipartUpload",
        "s3:ObjectRemoved:*",
        "s3:ObjectRemoved:Delete",
        "s3:ObjectRemoved:DeleteMarkerCreated",
    ];

    internal static readonly XmlShape Shape = XmlShape.Of(
        $$"""
        NotificationConfiguration { TopicConfiguration* {
            Id? Topic Event+={{string.Join('|', Known)}}
            Filter? { S3Key? { FilterRule* { Name=prefix|suffix|Prefix|Suffix Value } } }
        } }
        """
    );

    internal static NotificationRule[] Of(BucketSettings settings) =>
        settings.Read(Setting, text => Read(StoredXml.Parse(text))) ?? [];

    /// <summary>Notes the incarnation of each topic's owner, so that no later account of its id gets events.</summary>
    internal static BucketSettings NoteOwners(BucketSettings settings, Dictionary<string, long> owners)
    {
        string[] lines =
        [
            .. owners
                .Where(owner => owner.Value > 0)
                .Select(owner =>
                    string.Create(CultureInfo.InvariantCulture, $"{S3Uri.Encode(owner.Key, false)} {owner.Value}")
                ),
        ];
        return settings.With(OwnersSetting, lines.Length > 0 ? string.Join('\n', lines) : null);
    }

    /// <summary>The incarnation that a topic's owner had when the rules were set.</summary>
    internal static long OwnerOf(BucketSettings settings, string topic) =>
        settings
            .Read(OwnersSetting, text =>
                text.Split('\n')
                    .Select(line => line.Split(' '))
                    .ToDictionary(
                        words => S3Uri.Decode(words[0]),
                        words => long.Parse(words[1], CultureInfo.InvariantCulture)
                    )
            )
            ?.GetValueOrDefault(topic)
        ?? 0;

    /// <summary>Reads a checked document.</summary>
    internal static NotificationRule[] Read(XElement document) =>
        [
            .. S3Xml
                .Children(document, "TopicConfiguration")
                .Select(rule => new NotificationRule(
                    S3Xml.Child(rule, "Id") ?? "",
                    S3Xml.Child(rule, "Topic")!,
                    [.. S3Xml.Children(rule, "Event").Select(one => one.Value)],
                    FilterOf(rule, "prefix"),
                    FilterOf(rule, "suffix")
                )),
        ];

    /// <summary>Whether the rule is about an event.</summary>
    /// <param name="name">The event, as <c>s3:ObjectCreated:Put</c>.</param>
    /// <param name="key">The object.</param>
    internal bool Matches(string name, string key) =>
        Events.Any(one => Access.Wildcard.Matches(one, name))
        && key.StartsWith(Prefix, StringComparison.Ordinal)
        && key.EndsWith(Suffix, StringComparison.Ordinal);

    private static string FilterOf(XElement rule, string name) =>
        rule.Descendants(S3Xml.Namespace + "FilterRule")
            .Where(filter => S3Xml.Child(filter, "Name")!.Equals(name, StringComparison.OrdinalIgnoreCase))
            .Select(filter => S3Xml.Child(filter, "Value")!)
            .FirstOrDefault("");
}
