using System.Xml.Linq;
using Microsoft.AspNetCore.Http;
using Storage.S3.Protocol;
using Storage.S3.Settings;
using Storage.S3.Users;

namespace Storage.S3.Access;

/// <summary>Reads the access control lists that requests carry: the name of one, grants in headers, or a
/// document.</summary>
internal sealed class AccessListRequest(UserStore users)
{
    private const int MostGrants = 100;

    private static readonly XmlShape s_shape = XmlShape.Of(
        """
        AccessControlPolicy {
            Owner? { ID? DisplayName? }
            AccessControlList { Grant* {
                Grantee { ID? DisplayName? EmailAddress? URI? }
                Permission=READ|WRITE|READ_ACP|WRITE_ACP|FULL_CONTROL
            } }
        }
        """
    );

    private static readonly (string Header, string Permission)[] s_headers =
    [
        ("x-amz-grant-read", "READ"),
        ("x-amz-grant-write", "WRITE"),
        ("x-amz-grant-read-acp", "READ_ACP"),
        ("x-amz-grant-write-acp", "WRITE_ACP"),
        ("x-amz-grant-full-control", AccessList.FullControl),
    ];

    /// <summary>The grants in a request's headers, unchecked: <c>id=alice</c> has the kind <c>id</c>.</summary>
    internal static IEnumerable<(string Permission, string Kind, string Name)> GrantsOf(HttpRequest request)
    {
        const StringSplitOptions Clean = StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries;
        foreach ((string header, string permission) in s_headers)
        {
            foreach (string grantee in request.Headers[header].ToString().Split(',', Clean))
            {
                int equals = grantee.IndexOf('=', StringComparison.Ordinal);
                yield return (
                    permission,
                    equals < 0 ? "" : grantee[..equals].Trim(),
                    grantee[(equals + 1)..].Trim(' ', '"')
                );
            }
        }
    }

    /// <summary>Reads what the headers say.</summary>
    /// <param name="request">The request.</param>
    /// <param name="owner">Who owns what gets the list.</param>
    /// <param name="bucketOwner">Who owns the bucket.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null if they say nothing.</returns>
    /// <exception cref="S3Exception">They name a list or somebody that does not exist.</exception>
    internal async ValueTask<AccessList?> FromHeadersAsync(
        HttpRequest request,
        string owner,
        string bucketOwner,
        CancellationToken cancellation
    )
    {
        string canned = request.Headers["x-amz-acl"].ToString();
        var grants = new List<Grant>();
        foreach ((string permission, string kind, string name) in GrantsOf(request))
        {
            if (grants.Count == MostGrants)
            {
                throw TooLong();
            }

            string grantee = kind switch
            {
                "id" => await KnownAsync(name, cancellation),
                "emailAddress" => await OfEmailAsync(name, cancellation),
                "uri" => Group(name),
                _ => throw new S3Exception(
                    S3Error.InvalidArgument,
                    "An x-amz-grant- header must be id=, uri= or emailAddress=, several with commas."
                ),
            };
            grants.Add(await GrantAsync(grantee, permission, cancellation));
        }

        if (canned.Length > 0 && grants.Count > 0)
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                "Specifying both Canned ACLs and Header Grants is not allowed"
            );
        }

        return canned.Length > 0 ? AccessList.Canned(canned, owner, bucketOwner)
            : grants.Count > 0 ? new AccessList(grants)
            : null;
    }

    /// <summary>Reads the list that a request sets: of its headers, or its document.</summary>
    /// <exception cref="S3Exception">There is none, or it names somebody who does not exist.</exception>
    internal async ValueTask<AccessList> ReadAsync(S3Call call, string owner, string bucketOwner)
    {
        byte[] body = await call.Body.ReadAllAsync(256 << 10, call.Cancellation);
        AccessList? named = await FromHeadersAsync(call.Request, owner, bucketOwner, call.Cancellation);
        if (named is not null)
        {
            return body.Length == 0
                ? named
                : throw new S3Exception(
                    S3Error.UnexpectedContent,
                    "This request does not support content: the headers have the access control list."
                );
        }

        if (body.Length == 0)
        {
            throw new S3Exception(S3Error.MissingSecurityHeader);
        }

        XElement document = s_shape.Check(S3Xml.Parse(body));
        if (
            document.Element(S3Xml.Namespace + "Owner") is { } stated
            && S3Xml.Child(stated, "ID") is { Length: > 0 } id
            && id != owner
        )
        {
            throw new S3Exception(S3Error.AccessDenied, "An access control list cannot change the owner.");
        }

        XElement[] items = [.. document.Descendants(S3Xml.Namespace + "Grant")];
        if (items.Length > MostGrants)
        {
            throw TooLong();
        }

        var grants = new List<Grant>();
        foreach (XElement item in items)
        {
            XElement grantee = item.Element(S3Xml.Namespace + "Grantee")!;
            string who =
                S3Xml.Child(grantee, "ID") is { } user ? await KnownAsync(user, call.Cancellation)
                : S3Xml.Child(grantee, "URI") is { } group ? Group(group)
                : S3Xml.Child(grantee, "EmailAddress") is { } email ? await OfEmailAsync(email, call.Cancellation)
                : throw new S3Exception(S3Error.MalformedAcl, "A Grantee has an ID, a URI or an EmailAddress.");
            grants.Add(await GrantAsync(who, S3Xml.Child(item, "Permission")!, call.Cancellation));
        }

        return new AccessList(grants);
    }

    private static S3Exception TooLong() =>
        new(S3Error.MalformedAcl, $"An access control list has at most {MostGrants} grants.");

    private static string Group(string address) =>
        address is AccessList.AllUsers or AccessList.SignedUsers or AccessList.LogDelivery
            ? address
            : throw new S3Exception(S3Error.InvalidArgument, "Invalid group uri");

    private async ValueTask<Grant> GrantAsync(string grantee, string permission, CancellationToken cancellation)
    {
        var grant = new Grant(grantee, permission);
        return grant.IsGroup
            ? grant
            : grant with
            {
                Incarnation = (await users.FindAsync(grantee, cancellation))?.Incarnation ?? 0,
            };
    }

    private async ValueTask<string> KnownAsync(string id, CancellationToken cancellation) =>
        await users.FindNameAsync(id, cancellation) is not null
            ? id
            : throw new S3Exception(S3Error.InvalidArgument, "Invalid id") { Details = [("ArgumentValue", id)] };

    private async ValueTask<string> OfEmailAsync(string address, CancellationToken cancellation) =>
        await users.FindByEmailAsync(address, cancellation)
        ?? throw new S3Exception(S3Error.UnresolvableGrantByEmailAddress);
}
