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

    private const string Filter = "ObjectSizeGreaterThan?=long ObjectSizeLessThan?=long";

    internal static readonly XmlShape Shape = XmlShape.Of(
        $$"""
        LifecycleConfiguration { Rule+ {
            ID? Prefix? Status=Enabled|Disabled
            Filter? { Prefix? Tag? { Key Value~ } {{Filter}} And? { Prefix? Tag* { Key Value~ } {{Filter}} } }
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

    /// <summary>Whether the rule ends or moves objects, versions or delete markers.</summary>
    internal bool IsAboutVersions =>
        Days is not null
        || Date is not null
        || RemovesMarkers
        || OldVersionDays is not null
        || Transitions.Length + OldVersionTransitions.Length > 0;

    /// <summary>Checks a document of the right shape: see <see cref="LifecycleCheck"/>.</summary>
    internal static void Check(XElement document, BucketSettings settings) => LifecycleCheck.Run(document);

    /// <summary>What all keys begin with that some rules are about; null if there are no rules.</summary>
    internal static string? CommonPrefix(IEnumerable<LifecycleRule> rules)
    {
        string? common = null;
        foreach (string prefix in rules.Select(rule => rule.Prefixes.FirstOrDefault("")))
        {
            common = common is null ? prefix : common[..common.AsSpan().CommonPrefixLength(prefix)];
        }

        return common is [.., var last] && char.IsHighSurrogate(last) ? common[..^1] : common;
    }

    /// <summary>The sizes in bytes between which a rule's objects lie; null for no bound.</summary>
    internal static (long? Above, long? Below) SizesOf(XElement rule) =>
        (
            rule.Descendants(S3Xml.Namespace + "ObjectSizeGreaterThan").Max(size => Number(size.Value)),
            rule.Descendants(S3Xml.Namespace + "ObjectSizeLessThan").Min(size => Number(size.Value))
        );

    /// <summary>Refuses a document that moves objects to storage classes that there are none of.</summary>
    internal static void ExpectClasses(XElement document, StorageClasses classes, BucketRecord bucket)
    {
        if (
            document
                .Descendants()
                .Any(element =>
                    element.Name.LocalName == "StorageClass"
                    && classes.Find(element.Value, bucket) is not { Name: not null }
                )
        )
        {
            throw new S3Exception(S3Error.InvalidStorageClass);
        }
    }

    /// <summary>Whether the rule is about a key with some tags. Uploads have nothing else to go by.</summary>
    internal bool Covers(string key, string? tags) =>
        Prefixes.All(prefix => key.StartsWith(prefix, StringComparison.Ordinal))
        && (Tags.Length == 0 || !Tags.Except(ObjectTags.Read(tags)).Any());

    /// <summary>Whether the rule is about an object or a version. Delete markers have no tags and no size.</summary>
    internal bool Covers(string key, ObjectEntry entry) =>
        Covers(key, entry.Tags) && (entry.IsMarker || (entry.Size > Above && entry.Size < Below));

    // Release 1.3 stored actions that do not say when they are due. They do nothing.
    private static bool SaysWhen(XElement action) => action.Elements().Any(one => one.Name.LocalName != "StorageClass");

    private static Transition[] Read(XElement rule, string name, string days) =>
        [
            .. S3Xml
                .Children(rule, name)
                .Where(SaysWhen)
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
                .Children(StoredXml.Parse(text), "Rule")
                .Where(rule => S3Xml.Child(rule, "Status") == "Enabled")
                .Select(Read),
        ];

    private static LifecycleRule Read(XElement rule)
    {
        XElement? filter = rule.Element(S3Xml.Namespace + "Filter");
        XElement? expiration = rule.Element(S3Xml.Namespace + "Expiration");
        XElement? old = rule.Element(S3Xml.Namespace + "NoncurrentVersionExpiration");
        (long? above, long? below) = SizesOf(rule);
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
            Above = above ?? -1,
            Below = below ?? long.MaxValue,
            Days = Number(expiration, "Days"),
            Date = expiration is not null && S3Xml.Child(expiration, "Date") is { } date ? Conditions.Date(date) : null,
            RemovesMarkers = expiration is not null && S3Xml.Child(expiration, "ExpiredObjectDeleteMarker") == "true",
            OldVersionDays = old is null || !SaysWhen(old) ? null : Number(old, "NoncurrentDays") ?? 0,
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
