using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Replication;

/// <summary>Which objects of a bucket are copied to another ("Replicating objects" of the S3 user guide).</summary>
/// <param name="Prefixes">What their keys begin with.</param>
/// <param name="Tags">What tags they have.</param>
/// <param name="WithMarkers">Whether delete markers are copied.</param>
/// <param name="Destination">The other bucket.</param>
/// <param name="Priority">Of several rules with one destination, the one with the highest number holds.</param>
internal sealed record ReplicationRule(
    string[] Prefixes,
    (string Key, string Value)[] Tags,
    bool WithMarkers,
    ReplicaPlace Destination,
    long Priority
)
{
    internal const string Setting = "replication";

    internal static readonly XmlShape Shape = XmlShape.Of(
        """
        ReplicationConfiguration { Role? Rule+ {
            ID? Priority?=int Prefix? Status=Enabled|Disabled
            Filter? { Prefix? Tag? { Key Value~ } And? { Prefix? Tag* { Key Value~ } } }
            DeleteMarkerReplication? { Status=Enabled|Disabled }
            DeleteReplication? { Status=Disabled }
            ExistingObjectReplication? { Status=Disabled }
            Destination { Bucket StorageClass?=STANDARD }
        } }
        """
    );

    /// <summary>The name under which the owner of a destination in this cluster is noted.</summary>
    internal static string SettingFor(string destination) => $"{Setting} {destination}";

    /// <summary>The rules of a bucket that are in force.</summary>
    internal static ReplicationRule[] Of(BucketSettings settings) =>
        settings.Read(Setting, text => Read(StoredXml.Parse(text))) ?? [];

    /// <summary>Reads a checked document.</summary>
    /// <exception cref="S3Exception">A destination is no bucket.</exception>
    internal static ReplicationRule[] Read(XElement document) =>
        [.. S3Xml.Children(document, "Rule").Where(rule => S3Xml.Child(rule, "Status") == "Enabled").Select(ReadRule)];

    /// <summary>Where a version goes. Copies go nowhere, nor does what only a customer's key or one of the key service
    /// opens.</summary>
    internal static IEnumerable<ReplicaPlace> PlacesOf(BucketSettings settings, string key, ObjectEntry entry) =>
        entry.IsReplica || entry.Encryption is { IsOfCluster: false } ? []
        : entry.IsMarker ? PlacesOfMarker(settings, key)
        : Of(settings).Where(rule => rule.Covers(key, entry)).Select(rule => rule.Destination).Distinct();

    /// <summary>The destinations that lack a version, or its present tags, list or locks.</summary>
    internal static ReplicaPlace[] OwedOf(BucketSettings settings, string key, ObjectEntry entry) =>
        [.. PlacesOf(settings, key, entry).Where(place => ReplicaReceipt.IsOwed(entry, place))];

    /// <summary>Whether the rule is about keys like this one.</summary>
    internal bool Covers(string key) => Prefixes.All(prefix => key.StartsWith(prefix, StringComparison.Ordinal));

    // Only in this can two rules with one destination disagree.
    private static IEnumerable<ReplicaPlace> PlacesOfMarker(BucketSettings settings, string key) =>
        Of(settings)
            .Where(rule => rule.Covers(key) && rule.Tags.Length == 0)
            .GroupBy(rule => rule.Destination)
            .Where(rules => rules.MaxBy(rule => (rule.Priority, rule.WithMarkers))!.WithMarkers)
            .Select(rules => rules.Key);

    private static ReplicationRule ReadRule(XElement rule)
    {
        XElement? filter = rule.Element(S3Xml.Namespace + "Filter");
        XElement? markers = rule.Element(S3Xml.Namespace + "DeleteMarkerReplication");
        return new ReplicationRule(
            [
                .. rule.Elements(S3Xml.Namespace + "Prefix")
                    .Concat(filter?.Descendants(S3Xml.Namespace + "Prefix") ?? [])
                    .Select(prefix => prefix.Value),
            ],
            [
                .. (filter?.Descendants(S3Xml.Namespace + "Tag") ?? []).Select(tag =>
                    (S3Xml.Child(tag, "Key")!, S3Xml.Child(tag, "Value")!)
                ),
            ],
            markers is null ? filter is null : S3Xml.Child(markers, "Status") == "Enabled", // rules of the older form
            ReplicaPlace.Read(S3Xml.Child(rule.Element(S3Xml.Namespace + "Destination")!, "Bucket")!),
            long.TryParse(S3Xml.Child(rule, "Priority"), CultureInfo.InvariantCulture, out long priority) ? priority : 0
        );
    }

    private bool Covers(string key, ObjectEntry entry) =>
        Covers(key) && !Tags.Except(ObjectTags.Read(entry.Tags)).Any();
}

/// <summary>A bucket that copies go to.</summary>
/// <param name="Remote">The name that the operator has given its store, or empty for this cluster.</param>
/// <param name="Bucket">The bucket.</param>
internal readonly record struct ReplicaPlace(string Remote, string Bucket)
{
    /// <summary>BUCKET, or REMOTE:BUCKET for another store.</summary>
    public override string ToString() => Remote.Length == 0 ? Bucket : $"{Remote}:{Bucket}";

    /// <summary>Reads <c>arn:aws:s3:::BUCKET</c> or <c>arn:aws:s3::REMOTE:BUCKET</c>.</summary>
    /// <exception cref="S3Exception">It is neither.</exception>
    internal static ReplicaPlace Read(string arn) =>
        arn.Split(':') is ["arn", "aws", "s3", "", var remote, { Length: > 0 } bucket]
            ? new ReplicaPlace(remote, bucket)
            : throw new S3Exception(
                S3Error.InvalidArgument,
                "The destination is arn:aws:s3:::BUCKET, or arn:aws:s3::REMOTE:BUCKET for another store."
            );
}
