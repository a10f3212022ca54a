using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Lifecycle;

/// <summary>When data moves to another storage class.</summary>
/// <param name="Days">How many days after its beginning.</param>
/// <param name="Date">The moment, which counts instead; or null.</param>
/// <param name="KeptVersions">How many versions that are not the newest stay where they are.</param>
/// <param name="StorageClass">Where to.</param>
internal readonly record struct Transition(int Days, DateTimeOffset? Date, int KeptVersions, string StorageClass);

/// <summary>A rule by which objects, versions and uploads of a bucket end. What is null is not asked for.</summary>
internal sealed record LifecycleRule
{
    /// <summary>The setting of buckets that has the rules.</summary>
    internal const string Setting = "lifecycle";

    private const string Filter = "ObjectSizeGreaterThan?=int ObjectSizeLessThan?=int";

    internal static readonly XmlShape Shape = XmlShape.Of(
        $$"""
        LifecycleConfiguration { Rule+ {
            ID? Prefix? Status=Enabled|Disabled
            Filter? { Prefix? Tag? { Key Value } {{Filter}} And? { Prefix? Tag* { Key Value } {{Filter}} } }
            Expiration? { Days?=int Date?=time ExpiredObjectDeleteMarker?=bool }
            Transition* { Days?=int Date?=time StorageClass }
            NoncurrentVersionExpiration? { NoncurrentDays?=int NewerNoncurrentVersions?=int }
            NoncurrentVersionTransition* { NoncurrentDays?=int NewerNoncurrentVersions?=int StorageClass }
            AbortIncompleteMultipartUpload? { DaysAfterInitiation=int }
        } }
        """
    );

    internal required string Id { get; init; }

    /// <summary>Days after which an object ends, and a delete marker that hides nothing.</summary>
    internal int? Days { get; private init; }

    /// <summary>When objects end.</summary>
    internal DateTimeOffset? Date { get; private init; }

    /// <summary>Removes delete markers that hide nothing.</summary>
    internal bool RemovesMarkers { get; private init; }

    /// <summary>Days after which a version ends that is not the newest any more.</summary>
    internal int? OldVersionDays { get; private init; }

    /// <summary>How many such versions stay all the same.</summary>
    internal int KeptVersions { get; private init; }

    /// <summary>When objects move to another storage class.</summary>
    internal Transition[] Transitions { get; private init; } = [];

    /// <summary>The same for versions that are not the newest any more; their days count from then.</summary>
    internal Transition[] OldVersionTransitions { get; private init; } = [];

    /// <summary>Days after which an upload that was not completed ends.</summary>
    internal int? UploadDays { get; private init; }

    private string[] Prefixes { get; init; } = [];

    private (string Key, string Value)[] Tags { get; init; } = [];

    private long Above { get; init; } = -1;

    private long Below { get; init; } = long.MaxValue;

    /// <summary>The rules of a bucket that are in force.</summary>
    internal static LifecycleRule[] Of(BucketSettings settings) => settings.Read(Setting, Read) ?? [];

    /// <summary>Checks a document of the right shape, and gives rules without an id one.</summary>
    /// <exception cref="S3Exception">An id is too long or there twice, or a rule does nothing, or at once.</exception>
    internal static void Check(XElement document, BucketSettings settings)
    {
        var ids = new HashSet<string>(StringComparer.Ordinal);
        foreach (XElement rule in S3Xml.Children(document, "Rule"))
        {
            if (string.IsNullOrEmpty(S3Xml.Child(rule, "ID")))
            {
                rule.Element(S3Xml.Namespace + "ID")?.Remove();
                rule.AddFirst(S3Xml.Element("ID", RandomText.Hex(32)));
            }

            string id = S3Xml.Child(rule, "ID")!;
            if (id.Length > 255 || !ids.Add(id))
            {
                throw new S3Exception(
                    S3Error.InvalidArgument,
                    "A rule's ID has at most 255 characters, and no other rule has the same."
                );
            }

            XElement[] numbers =
            [
                .. rule.Descendants()
                    .Where(element =>
                        element.Name.LocalName
                            is "Days"
                                or "NoncurrentDays"
                                or "DaysAfterInitiation"
                                or "NewerNoncurrentVersions"
                    ),
            ];
            if (numbers.Any(number => Number(number.Value) < (IsOfTransition(number) ? 0 : 1)))
            {
                throw new S3Exception(S3Error.InvalidArgument, "Days and numbers of versions must be at least 1.");
            }

            if (
                !rule.Elements()
                    .Any(element =>
                        element.Name.LocalName
                            is "Expiration"
                                or "NoncurrentVersionExpiration"
                                or "Transition"
                                or "NoncurrentVersionTransition"
                                or "AbortIncompleteMultipartUpload"
                    )
            )
            {
                throw new S3Exception(S3Error.InvalidRequest, "At least one action needs to be specified in a rule.");
            }
        }
    }

    /// <summary>Refuses a document that moves objects to storage classes that there are none of.</summary>
    internal static void ExpectClasses(XElement document, StorageClasses classes)
    {
        if (
            document
                .Descendants()
                .Any(element =>
                    element.Name.LocalName == "StorageClass" && classes.Find(element.Value) is not { Name: not null }
                )
        )
        {
            throw new S3Exception(S3Error.InvalidStorageClass);
        }
    }

    /// <summary>Whether the rule is about keys like this one. Uploads have nothing else to go by.</summary>
    internal bool Covers(string key) => Prefixes.All(prefix => key.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Whether the rule is about an object or a version. Delete markers have no tags and no size.</summary>
    internal bool Covers(string key, ObjectEntry entry) =>
        Covers(key)
        && (
            entry.IsMarker
                ? Tags.Length == 0
                : entry.Size > Above && entry.Size < Below && !Tags.Except(ObjectTags.Read(entry.Tags)).Any()
        );

    private static bool IsOfTransition(XElement number) =>
        number.Name.LocalName != "NewerNoncurrentVersions"
        && number.Parent!.Name.LocalName.EndsWith("Transition", StringComparison.Ordinal);

    private static Transition[] Read(XElement rule, string name, string days) =>
        [
            .. S3Xml
                .Children(rule, name)
                .Select(one => new Transition(
                    Number(one, days) ?? 0,
                    S3Xml.Child(one, "Date") is { } date ? Conditions.Date(date) : null,
                    Number(one, "NewerNoncurrentVersions") ?? 0,
                    S3Xml.Child(one, "StorageClass")!
                )),
        ];

    private static LifecycleRule[] Read(string text) =>
        [
            .. S3Xml
                .Children(XElement.Parse(text), "Rule")
                .Where(rule => S3Xml.Child(rule, "Status") == "Enabled")
                .Select(Read),
        ];

    private static LifecycleRule Read(XElement rule)
    {
        XElement? filter = rule.Element(S3Xml.Namespace + "Filter");
        XElement? expiration = rule.Element(S3Xml.Namespace + "Expiration");
        XElement? old = rule.Element(S3Xml.Namespace + "NoncurrentVersionExpiration");
        return new LifecycleRule
        {
            Id = S3Xml.Child(rule, "ID")!,
            Prefixes =
            [
                .. rule.Elements(S3Xml.Namespace + "Prefix")
                    .Concat(filter?.Descendants(S3Xml.Namespace + "Prefix") ?? [])
                    .Select(prefix => prefix.Value),
            ],
            Tags =
            [
                .. (filter?.Descendants(S3Xml.Namespace + "Tag") ?? []).Select(tag =>
                    (S3Xml.Child(tag, "Key")!, S3Xml.Child(tag, "Value")!)
                ),
            ],
            Above = Number(filter?.Descendants(S3Xml.Namespace + "ObjectSizeGreaterThan").FirstOrDefault()?.Value)
                ?? -1,
            Below = Number(filter?.Descendants(S3Xml.Namespace + "ObjectSizeLessThan").FirstOrDefault()?.Value)
                ?? long.MaxValue,
            Days = Number(expiration, "Days"),
            Date = expiration is not null && S3Xml.Child(expiration, "Date") is { } date ? Conditions.Date(date) : null,
            RemovesMarkers = expiration is not null && S3Xml.Child(expiration, "ExpiredObjectDeleteMarker") == "true",
            OldVersionDays = old is null ? null : Number(old, "NoncurrentDays") ?? 0,
            KeptVersions = Number(old, "NewerNoncurrentVersions") ?? 0,
            Transitions = Read(rule, "Transition", "Days"),
            OldVersionTransitions = Read(rule, "NoncurrentVersionTransition", "NoncurrentDays"),
            UploadDays = Number(
                rule.Element(S3Xml.Namespace + "AbortIncompleteMultipartUpload"),
                "DaysAfterInitiation"
            ),
        };
    }

    private static int? Number(XElement? parent, string name) =>
        parent is null ? null : (int?)Number(S3Xml.Child(parent, name));

    private static long? Number(string? text) => text is null ? null : long.Parse(text, CultureInfo.InvariantCulture);
}
