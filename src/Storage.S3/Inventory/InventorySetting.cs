using System.Xml.Linq;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Inventory;

/// <summary>A list of a bucket's objects that is written to a bucket each day or week.</summary>
/// <param name="document">What a client has set; of <see cref="Shape"/>.</param>
internal sealed class InventorySetting(XElement document)
{
    /// <summary>How the names of these settings begin; the id follows.</summary>
    internal const string Settings = "inventory/";

    internal const string BucketArn = "arn:aws:s3:::";

    internal static readonly XmlShape Shape = XmlShape.Of(
        """
        InventoryConfiguration {
            Id IsEnabled=bool IncludedObjectVersions=All|Current Schedule { Frequency=Daily|Weekly }
            Filter? { Prefix } OptionalFields? { Field* }
            Destination { S3BucketDestination {
                AccountId? Bucket Format=CSV|ORC|Parquet Prefix? Encryption? { SSE-S3? SSE-KMS? { KeyId } }
            } }
        }
        """
    );

    internal XElement Document => document;

    internal string Id => Text("Id");

    internal bool IsEnabled => Text("IsEnabled") == "true";

    internal bool HasVersions => Text("IncludedObjectVersions") == "All";

    internal int Days => Text("Frequency") == "Daily" ? 1 : 7;

    /// <summary>How the keys begin that are listed.</summary>
    internal string Filter => Text("Filter");

    internal string Target => Text("Bucket")[BucketArn.Length..];

    internal string[] Fields => [.. All("Field").Select(one => one.Value)];

    /// <summary>All of a bucket, by id.</summary>
    internal static IEnumerable<InventorySetting> Of(BucketSettings settings) =>
        settings
            .Documents.Keys.Where(name => name.StartsWith(Settings, StringComparison.Ordinal))
            .Order(StringComparer.Ordinal)
            .Select(name => new InventorySetting(settings.Document(name)!));

    /// <summary>Refuses what the shape cannot tell.</summary>
    /// <exception cref="S3Exception">It is refused.</exception>
    internal void Check()
    {
        if (Id.Length is 0 or > 64 || !Id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.'))
        {
            throw new S3Exception(S3Error.InvalidArgument, "An inventory's id has 1 to 64 of letters, digits and -_.");
        }

        if (!Text("Bucket").StartsWith(BucketArn, StringComparison.Ordinal))
        {
            throw new S3Exception(S3Error.InvalidArgument, $"The destination is written as {BucketArn}BUCKET.");
        }

        string? missing =
            Text("Format") != "CSV" ? $"The format {Text("Format")} is not implemented. Use CSV."
            : All("Encryption").Any() ? "Encryption is not implemented here. Give the destination a default one."
            : Fields.Except(InventoryColumns.OptionalNames).FirstOrDefault() is { } name
                ? $"The field {name} is not implemented. There are {string.Join(", ", InventoryColumns.OptionalNames)}."
            : null;
        if (missing is not null)
        {
            throw new S3Exception(S3Error.NotImplemented, missing);
        }
    }

    /// <summary>How the keys of all its files begin, with a slash at the end.</summary>
    internal string FolderOf(BucketRecord source)
    {
        string prefix = All("S3BucketDestination").Elements(S3Xml.Namespace + "Prefix").FirstOrDefault()?.Value ?? "";
        return $"{prefix}{(prefix is "" or [.., '/'] ? "" : "/")}{source.Name}/{Id}/";
    }

    /// <summary>Refuses a target that neither somebody nor the service <c>s3.amazonaws.com</c> may write to.</summary>
    /// <exception cref="S3Exception">It is refused.</exception>
    internal void ExpectAllowed(Caller somebody, BucketRecord source, BucketRecord target)
    {
        var access = new BucketAccess(somebody, S3Action.PutObject, target.Name, FolderOf(source), Text("AccountId"))
        {
            Facts = new Dictionary<string, string>
            {
                ["aws:sourcearn"] = BucketArn + source.Name,
                ["aws:sourceaccount"] = source.Owner,
                ["s3:x-amz-acl"] = "bucket-owner-full-control",
            },
        };
        if (
            !Authorizer.Allows(access, target)
            && !Authorizer.Allows(access with { Caller = new Caller("") { Service = "s3.amazonaws.com" } }, target)
        )
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                $"The policy of {target.Name} has to allow s3:PutObject to the service s3.amazonaws.com."
            );
        }
    }

    private IEnumerable<XElement> All(string name) => document.Descendants(S3Xml.Namespace + name);

    private string Text(string name) => All(name).FirstOrDefault()?.Value ?? "";
}
