using System.Globalization;
using System.Security.Cryptography;
using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Events;

/// <summary>Where a bucket's access log goes.</summary>
/// <param name="Target">The bucket that takes it.</param>
/// <param name="Prefix">What its objects' keys begin with.</param>
/// <param name="IsPartitioned">Whether the source and the day follow, as folders.</param>
internal sealed record LoggingSetting(string Target, string Prefix, bool IsPartitioned)
{
    internal const string Setting = "logging";

    internal static readonly XmlShape Shape = XmlShape.Of(
        """
        BucketLoggingStatus { LoggingEnabled? {
            TargetBucket TargetPrefix
            TargetObjectKeyFormat? {
                SimplePrefix? { }
                PartitionedPrefix? { PartitionDateSource?=EventTime|DeliveryTime }
            }
        } }
        """
    );

    internal static LoggingSetting? Of(BucketSettings settings) =>
        settings.Read(Setting, text => Read(StoredXml.Parse(text))!);

    /// <summary>Reads a checked document; null if it turns logging off.</summary>
    internal static LoggingSetting? Read(XElement document) =>
        document.Element(S3Xml.Namespace + "LoggingEnabled") is { } enabled
            ? new LoggingSetting(
                S3Xml.Child(enabled, "TargetBucket")!,
                S3Xml.Child(enabled, "TargetPrefix")!,
                enabled.Descendants(S3Xml.Namespace + "PartitionedPrefix").Any()
            )
            : null;

    /// <summary>Adds what a document leaves out.</summary>
    internal static void Complete(XElement document)
    {
        if (
            document.Element(S3Xml.Namespace + "LoggingEnabled") is { } enabled
            && enabled.Element(S3Xml.Namespace + "TargetObjectKeyFormat") is null
        )
        {
            enabled.Add(S3Xml.Element("TargetObjectKeyFormat", S3Xml.Element("SimplePrefix")));
        }
    }

    /// <summary>Whether the target takes an object with the log of a bucket: its policy or its access control list has
    /// to say so. A policy may name the prefix without a star, as the users of Ceph write it.</summary>
    internal bool IsAllowed(BucketRecord source, BucketRecord target, string key) =>
        Authorizer.Allows(
            Caller.LoggingService,
            Permission.PutObject,
            target,
            key,
            facts: RequestFacts.OfDelivery(
                Caller.LoggingService,
                BucketOrigin.Of(source),
                target.Owner,
                resourceAlias: $"{Authorizer.BucketArn}{target.Name}/{Prefix}"
            )
        );

    /// <summary>The key of a new object of the log.</summary>
    internal string KeyOf(BucketRecord source, string region, DateTimeOffset now)
    {
        string folders = IsPartitioned
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"{source.Owner}/{region}/{source.Name}/{now:yyyy'/'MM'/'dd}/"
            )
            : "";
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{Prefix}{folders}{now:yyyy-MM-dd-HH-mm-ss}-{RandomNumberGenerator.GetHexString(16)}"
        );
    }
}
