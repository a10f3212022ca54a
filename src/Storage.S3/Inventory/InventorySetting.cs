using System.Text;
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

    // The rest of a key takes less than 200 of its 1024 bytes.
    private const int LongestPrefixBytes = 800;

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

    private string Prefix =>
        All("S3BucketDestination").Elements(S3Xml.Namespace + "Prefix").FirstOrDefault()?.Value ?? "";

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

        if (Encoding.UTF8.GetByteCount(Prefix) > LongestPrefixBytes)
        {
            throw new S3Exception(
                S3Error.InvalidArgument,
                $"The destination's Prefix has at most {LongestPrefixBytes} bytes."
            );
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
    internal string FolderOf(BucketRecord source) =>
        $"{Prefix}{(Prefix is "" or [.., '/'] ? "" : "/")}{source.Name}/{Id}/";

    /// <summary>Refuses a key of the target that neither somebody nor the service <c>s3.amazonaws.com</c> may write
    /// to, and a target that has another owner than the setting says.</summary>
    /// <exception cref="S3Exception">It is refused.</exception>
    internal void ExpectAllowed(Caller somebody, BucketRecord source, BucketRecord target, string key)
    {
        if (Text("AccountId") is { Length: > 0 } expected && expected != target.Owner)
        {
            throw new S3Exception(S3Error.AccessDenied, $"The owner of {target.Name} is not the AccountId {expected}.");
        }

        Verdict service = Judge(Caller.S3Service);
        if (
            service == Verdict.Denied
            || (service == Verdict.NotAllowed && Judge(somebody) is Verdict.NotAllowed or Verdict.Denied)
        )
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                $"The policy of {target.Name} has to allow s3:PutObject to the service s3.amazonaws.com."
            );
        }

        Verdict Judge(Caller caller) =>
            Authorizer.Judge(
                caller,
                Permission.PutObject,
                target,
                key,
                null,
                RequestFacts.OfDelivery(caller, BucketOrigin.Of(source), target.Owner)
            );
    }

    /// <summary>Refuses a folder of the target unless a caller, or the service, may write every key in it. The files
    /// are written in the name of the bucket's owner, so the caller's own rights are asked only here.</summary>
    /// <exception cref="S3Exception">It is refused.</exception>
    internal void ExpectFolderAllowed(Caller caller, BucketRecord source, BucketRecord target)
    {
        if (!MayFill(Caller.S3Service) && !MayFill(caller))
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                $"Setting this inventory needs s3:PutObject on all of {target.Name}/{FolderOf(source)}*, for the "
                    + "caller or for the service s3.amazonaws.com."
            );
        }

        bool MayFill(Caller one) =>
            Authorizer.Allows(
                one,
                Permission.PutObject,
                target,
                FolderOf(source) + "*",
                facts: RequestFacts.OfDelivery(one, BucketOrigin.Of(source), target.Owner, isAboutPrefix: true)
            );
    }

    private IEnumerable<XElement> All(string name) => document.Descendants(S3Xml.Namespace + name);

    private string Text(string name) => All(name).FirstOrDefault()?.Value ?? "";
}
