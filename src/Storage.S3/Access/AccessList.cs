using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Protocol;

namespace Storage.S3.Access;

/// <summary>A grant of an access control list.</summary>
/// <param name="Grantee">A user's id, or a group's address.</param>
/// <param name="Permission">READ, WRITE, READ_ACP, WRITE_ACP or FULL_CONTROL.</param>
/// <param name="Incarnation">Which user of that id is meant; see <see cref="Backend.Incarnations"/>.</param>
internal readonly record struct Grant(string Grantee, string Permission, long Incarnation = 0)
{
    internal bool IsGroup => Grantee.StartsWith(AccessList.Groups, StringComparison.Ordinal);
}

/// <summary>Who may do what with a bucket or an object, beside what policies say. It is kept as text:
/// <c>PERMISSION GRANTEE</c>, followed by the incarnation unless that is 0, separated by commas.</summary>
internal sealed class AccessList(IEnumerable<Grant> grants)
{
    internal const string FullControl = "FULL_CONTROL";
    internal const string Groups = "http://acs.amazonaws.com/groups/";
    internal const string AllUsers = Groups + "global/AllUsers";
    internal const string SignedUsers = Groups + "global/AuthenticatedUsers";
    internal const string LogDelivery = Groups + "s3/LogDelivery";

    private const string LogService = "logging.s3.amazonaws.com";

    private static readonly XNamespace s_xsi = "http://www.w3.org/2001/XMLSchema-instance";

    // Groups first, as clients that look at the first grants expect.
    private readonly Grant[] _grants = [.. grants.OrderBy(grant => grant.IsGroup ? 0 : 1)];

    /// <summary>Whether everybody, or everybody with a key, is given something.</summary>
    internal bool IsPublic => _grants.Any(grant => grant.Grantee is AllUsers or SignedUsers);

    /// <summary>What everything has on which nothing was set: its owner may do all.</summary>
    internal static AccessList OfOwner(string owner) => new([new Grant(owner, FullControl)]);

    /// <summary>Reads a list.</summary>
    /// <param name="text">What <see cref="ToString"/> wrote, or null for the owner's.</param>
    /// <param name="owner">Who owns the bucket or object.</param>
    internal static AccessList Read(string? text, string owner) =>
        text is null
            ? OfOwner(owner)
            : new AccessList(
                text.Split(',', StringSplitOptions.RemoveEmptyEntries)
                    .Select(grant => grant.Split(' '))
                    .Select(parts => new Grant(
                        parts[1],
                        parts[0],
                        parts is [_, _, var number] ? long.Parse(number, CultureInfo.InvariantCulture) : 0
                    ))
            );

    /// <summary>The list that a name stands for.</summary>
    /// <param name="name">The value of x-amz-acl.</param>
    /// <param name="owner">Who owns what gets it.</param>
    /// <param name="bucketOwner">Who owns the bucket.</param>
    /// <exception cref="S3Exception">There is none of that name.</exception>
    internal static AccessList Canned(string name, string owner, string bucketOwner)
    {
        Grant[] others = name switch
        {
            "private" => [],
            "public-read" => [new(AllUsers, "READ")],
            "public-read-write" => [new(AllUsers, "READ"), new(AllUsers, "WRITE")],
            "authenticated-read" => [new(SignedUsers, "READ")],
            "log-delivery-write" => [new(LogDelivery, "WRITE"), new(LogDelivery, "READ_ACP")],
            "bucket-owner-read" => owner == bucketOwner ? [] : [new(bucketOwner, "READ")],
            "bucket-owner-full-control" => owner == bucketOwner ? [] : [new(bucketOwner, FullControl)],
            _ => throw new S3Exception(S3Error.InvalidArgument, $"There is no access control list '{name}'.")
            {
                Details = [("ArgumentName", "x-amz-acl"), ("ArgumentValue", name)],
            },
        };
        return new AccessList([new Grant(owner, FullControl), .. others]);
    }

    /// <summary>Whether a caller has a permission.</summary>
    /// <param name="caller">The caller.</param>
    /// <param name="permission">The permission, not FULL_CONTROL.</param>
    /// <param name="ignorePublic">Whether groups count for nothing.</param>
    /// <param name="bucketOwner">Who owns the bucket. Nothing in it is older than that account.</param>
    internal bool Allows(Caller caller, string permission, bool ignorePublic, string bucketOwner) =>
        _grants.Any(grant =>
            (grant.Permission == permission || grant.Permission == FullControl)
            && grant.Grantee switch
            {
                AllUsers => !ignorePublic,
                LogDelivery => caller.Service == LogService,
                SignedUsers => !ignorePublic && !caller.IsAnonymous,
                _ => !caller.IsAnonymous
                    && grant.Grantee == caller.Account
                    && (grant.Incarnation == caller.Incarnation || caller.Account == bucketOwner),
            }
        );

    /// <summary>The text to keep; null for the one that everything has.</summary>
    internal string? ToText(string owner) =>
        _grants is [var only] && (only.Grantee, only.Permission) == (owner, FullControl) ? null : ToString();

    public override string ToString() =>
        string.Join(
            ',',
            _grants.Select(grant =>
                grant.Incarnation == 0
                    ? $"{grant.Permission} {grant.Grantee}"
                    : string.Create(
                        CultureInfo.InvariantCulture,
                        $"{grant.Permission} {grant.Grantee} {grant.Incarnation}"
                    )
            )
        );

    internal XElement ToXml(string owner) =>
        S3Xml.Element(
            "AccessControlPolicy",
            S3Xml.Owner(owner),
            S3Xml.Element(
                "AccessControlList",
                _grants.Select(grant =>
                    S3Xml.Element(
                        "Grant",
                        S3Xml.Element(
                            "Grantee",
                            new XAttribute(XNamespace.Xmlns + "xsi", s_xsi),
                            new XAttribute(s_xsi + "type", grant.IsGroup ? "Group" : "CanonicalUser"),
                            grant.IsGroup ? S3Xml.Element("URI", grant.Grantee) : S3Xml.Owner(grant.Grantee).Elements()
                        ),
                        S3Xml.Element("Permission", grant.Permission)
                    )
                )
            )
        );
}
