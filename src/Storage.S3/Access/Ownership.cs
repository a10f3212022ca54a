using System.Xml.Linq;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Access;

/// <summary>Who owns an object that is made, and who may do what with it.</summary>
/// <param name="Owner">The user who owns it.</param>
/// <param name="Acl">Its access control list, or null if only its owner has access.</param>
/// <param name="Incarnation">See <see cref="ObjectEntry.OwnerIncarnation"/>.</param>
internal readonly record struct Ownership(string Owner, string? Acl, long Incarnation = 0)
{
    /// <summary>Where a bucket's access control list is kept.</summary>
    internal const string AclSetting = "acl";

    /// <summary>The header that gives a new bucket its rule.</summary>
    internal const string Header = "x-amz-object-ownership";

    internal const string Setting = "ownershipControls";
    private const string Enforced = "BucketOwnerEnforced";
    private const string Preferred = "BucketOwnerPreferred";
    private const string GivesAll = "bucket-owner-full-control";

    /// <summary>Whether the bucket's owner owns all in it, and access control lists count for nothing.</summary>
    internal static bool IsEnforced(BucketSettings settings) => RuleOf(settings) == Enforced;

    /// <summary>Settles that for an object that a request makes.</summary>
    /// <exception cref="S3Exception">The request has an access control list that is unknown or not allowed.</exception>
    internal static async ValueTask<Ownership> OfAsync(S3Call call, BucketRecord bucket)
    {
        string canned = call.Header("x-amz-acl");
        string rule = RuleOf(bucket.Settings);
        string writer = call.Caller.IsAnonymous ? bucket.Owner : call.Caller.Account;
        bool given = rule == Enforced || (rule == Preferred && canned == GivesAll);
        string owner = given ? bucket.Owner : writer;
        long incarnation = owner == bucket.Owner ? 0 : call.Caller.Incarnation;
        AccessList? list = await call.Lists.FromHeadersAsync(call.Request, owner, bucket.Owner, call.Cancellation);
        if (list is null)
        {
            return new Ownership(owner, null, incarnation);
        }

        CheckList(list, bucket.Settings, canned);
        return new Ownership(owner, list.ToText(owner), incarnation);
    }

    /// <summary>Refuses to put an end to access control lists while the bucket's own gives something away.</summary>
    internal static void CheckRule(XElement document, BucketSettings settings)
    {
        if (document.Value == Enforced && settings.Documents.ContainsKey(AclSetting))
        {
            throw new S3Exception(S3Error.InvalidBucketAclWithObjectOwnership);
        }
    }

    /// <summary>Refuses an access control list that a bucket's other settings forbid.</summary>
    internal static void CheckList(AccessList list, BucketSettings settings, string canned = "")
    {
        if (IsEnforced(settings) && canned != GivesAll)
        {
            throw new S3Exception(S3Error.AccessControlListNotSupported);
        }

        if (list.IsPublic && PublicAccessBlock.Of(settings).BlockPublicAcls)
        {
            throw new S3Exception(
                S3Error.AccessDenied,
                "The access control list would give something to everybody, which the bucket's public access block "
                    + "forbids."
            );
        }
    }

    private static string RuleOf(BucketSettings settings) =>
        settings.Read(Setting, text => XElement.Parse(text).Value) ?? "";
}
