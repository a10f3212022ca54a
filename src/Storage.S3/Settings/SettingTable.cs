using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Encryption;
using Storage.S3.Lifecycle;
using Storage.S3.Objects;
using Storage.S3.Protocol;
using Storage.S3.Websites;

namespace Storage.S3.Settings;

/// <summary>A setting of buckets that clients set, read and remove as an XML document.</summary>
/// <param name="Name">The sub-resource, and where <see cref="BucketSettings"/> keeps the document.</param>
/// <param name="Get">Reads it.</param>
/// <param name="Put">Sets it.</param>
/// <param name="Delete">Removes it, or null if it can only be replaced.</param>
/// <param name="Shape">What may stand in it.</param>
/// <param name="Missing">What a client hears if it is not set; null if that is like a default.</param>
/// <param name="Check">Refuses what the shape cannot tell, also by what else is set.</param>
internal sealed record BucketSetting(
    string Name,
    S3Action Get,
    S3Action Put,
    S3Action? Delete,
    XmlShape Shape,
    S3Error? Missing,
    Action<XElement, BucketSettings>? Check = null
);

/// <summary>The settings that are documents. One belongs here when objects obey it.</summary>
internal static class SettingTable
{
    internal static readonly IReadOnlyList<BucketSetting> Settings =
    [
        new(
            CorsRules.Setting,
            S3Action.GetBucketCors,
            S3Action.PutBucketCors,
            S3Action.DeleteBucketCors,
            XmlShape.Of(
                """
                CORSConfiguration { CORSRule+ {
                    ID? AllowedHeader* AllowedMethod+=GET|PUT|POST|DELETE|HEAD AllowedOrigin+ ExposeHeader*
                    MaxAgeSeconds?=int
                } }
                """
            ),
            new S3Error("NoSuchCORSConfiguration", 404, "The CORS configuration does not exist"),
            (document, _) => CorsRules.Check(document)
        ),
        new(
            Ownership.Setting,
            S3Action.GetBucketOwnershipControls,
            S3Action.PutBucketOwnershipControls,
            S3Action.DeleteBucketOwnershipControls,
            XmlShape.Of(
                """
                OwnershipControls { Rule {
                    ObjectOwnership=BucketOwnerPreferred|ObjectWriter|BucketOwnerEnforced
                } }
                """
            ),
            new S3Error("OwnershipControlsNotFoundError", 404, "The bucket ownership controls were not found"),
            Ownership.CheckRule
        ),
        new(
            PublicAccessBlock.Setting,
            S3Action.GetPublicAccessBlock,
            S3Action.PutPublicAccessBlock,
            S3Action.DeletePublicAccessBlock,
            XmlShape.Of(
                """
                PublicAccessBlockConfiguration {
                    BlockPublicAcls?=bool IgnorePublicAcls?=bool BlockPublicPolicy?=bool RestrictPublicBuckets?=bool
                }
                """
            ),
            new S3Error(
                "NoSuchPublicAccessBlockConfiguration",
                404,
                "The public access block configuration was not found"
            ),
            (document, _) => PublicAccessBlock.Complete(document)
        ),
        new(
            TagSet.Setting,
            S3Action.GetBucketTagging,
            S3Action.PutBucketTagging,
            S3Action.DeleteBucketTagging,
            TagSet.Shape,
            new S3Error("NoSuchTagSet", 404, "The TagSet does not exist"),
            (document, _) => TagSet.Check(document, most: 50)
        ),
        new(
            "versioning",
            S3Action.GetBucketVersioning,
            S3Action.PutBucketVersioning,
            null,
            XmlShape.Of("VersioningConfiguration { MfaDelete?=Disabled Status=Enabled|Suspended }"),
            null,
            ObjectLock.CheckVersioning
        ),
        new(
            ObjectLock.Setting,
            S3Action.GetObjectLockConfiguration,
            S3Action.PutObjectLockConfiguration,
            null,
            XmlShape.Of(
                """
                ObjectLockConfiguration { ObjectLockEnabled=Enabled Rule? {
                    DefaultRetention { Mode=GOVERNANCE|COMPLIANCE Days?=int Years?=int }
                } }
                """
            ),
            new S3Error(
                "ObjectLockConfigurationNotFoundError",
                404,
                "Object Lock configuration does not exist for this bucket"
            ),
            ObjectLock.CheckSetting
        ),
        new(
            ObjectEncryption.Setting,
            S3Action.GetBucketEncryption,
            S3Action.PutBucketEncryption,
            S3Action.DeleteBucketEncryption,
            XmlShape.Of(
                """
                ServerSideEncryptionConfiguration { Rule {
                    ApplyServerSideEncryptionByDefault { SSEAlgorithm KMSMasterKeyID? } BucketKeyEnabled?=bool
                } }
                """
            ),
            new S3Error(
                "ServerSideEncryptionConfigurationNotFoundError",
                404,
                "The server side encryption configuration was not found"
            ),
            ObjectEncryption.CheckSetting
        ),
        new(
            LifecycleRule.Setting,
            S3Action.GetBucketLifecycleConfiguration,
            S3Action.PutBucketLifecycleConfiguration,
            S3Action.DeleteBucketLifecycle,
            LifecycleRule.Shape,
            new S3Error("NoSuchLifecycleConfiguration", 404, "The lifecycle configuration does not exist"),
            LifecycleRule.Check
        ),
        new(
            WebsiteSetting.Setting,
            S3Action.GetBucketWebsite,
            S3Action.PutBucketWebsite,
            S3Action.DeleteBucketWebsite,
            WebsiteSetting.Shape,
            new S3Error(
                "NoSuchWebsiteConfiguration",
                404,
                "The specified bucket does not have a website configuration"
            ),
            (document, _) => WebsiteSetting.Check(document)
        ),
    ];

    /// <summary>Checks a document that is to become a setting.</summary>
    /// <returns>Its text as it is kept.</returns>
    /// <exception cref="S3Exception">It is refused.</exception>
    internal static string Check(string name, XElement document, BucketSettings settings)
    {
        BucketSetting setting = Settings.First(one => one.Name == name);
        document = setting.Shape.Check(document);
        setting.Check?.Invoke(document, settings);
        return StoredXml.Write(document);
    }
}
