using Microsoft.AspNetCore.Http;
using static Storage.S3.Protocol.S3Scope;

namespace Storage.S3.Protocol;

/// <summary>Finds the row of <see cref="OperationTable"/> that a request means. What no row serves is refused by
/// name.</summary>
internal static class OperationRouter
{
    // Of rows that are alike, the one with the most selectors comes first.
    private static readonly Dictionary<(S3Scope Scope, string Method), ServedOperation[]> s_byRequest = OperationTable
        .Served.GroupBy(row => (row.Scope, row.Method))
        .ToDictionary(rows => rows.Key, rows => rows.OrderByDescending(row => row.Selectors.Length).ToArray());

    /// <summary>Finds what a request asks for.</summary>
    /// <param name="request">The request.</param>
    /// <param name="scope">What its path names.</param>
    /// <exception cref="S3Exception">It asks for something that is not served.</exception>
    internal static S3Action Find(HttpRequest request, S3Scope scope)
    {
        ServedOperation? operation = null;
        foreach (ServedOperation row in s_byRequest.GetValueOrDefault((scope, request.Method)) ?? [])
        {
            if (IsMeant(row, request))
            {
                operation = row;
                break;
            }
        }

        string what =
            request.Method
            + scope switch
            {
                Service => " of the service",
                Bucket => " of a bucket",
                _ => " of an object",
            };
        if (ParameterRules.Apply(operation, scope, request) is { } name)
        {
            // MinIO's client would not show the text of a NotImplemented.
            throw scope == Service && request.Query.ContainsKey("events")
                ? new S3Exception(S3Error.InvalidRequest, "A listener has to name one bucket.")
                : NotImplemented($"{what} with the query parameter '{name}'", "Parameter", name);
        }

        if (operation is null)
        {
            throw NotImplemented(what, "Method", request.Method);
        }

        CheckName(request, operation.Action);
        HeaderRules.Apply(operation, request);
        return operation.Action;
    }

    /// <summary>Refuses an unsigned request that wants other headers in its answer than the object has. Anybody could
    /// otherwise make a link that shows a public object as a page of the gateway's origin.</summary>
    /// <exception cref="S3Exception">It wants that.</exception>
    internal static void ExpectNoOverrides(HttpRequest request)
    {
        if (request.Query.Keys.FirstOrDefault(key => key.StartsWith("response-", StringComparison.Ordinal)) is { } name)
        {
            throw new S3Exception(S3Error.InvalidRequest, $"{name} needs a signed request or a presigned address.");
        }
    }

    /// <summary>The refusal of something that is not served.</summary>
    /// <param name="what">What it is, as the subject of a sentence.</param>
    /// <param name="detail">The element of the error's document that names it.</param>
    /// <param name="name">Its name.</param>
    internal static S3Exception NotImplemented(string what, string detail, string name) =>
        new(S3Error.NotImplemented, $"{what} is not implemented.") { Details = [(detail, name)] };

    private static bool IsMeant(ServedOperation row, HttpRequest request)
    {
        foreach (string selector in row.Selectors)
        {
            if (!IsThere(request, selector))
            {
                return false;
            }
        }

        return true;
    }

    private static bool IsThere(HttpRequest request, string selector)
    {
        if (selector.StartsWith("x-amz-", StringComparison.Ordinal))
        {
            return request.Headers.ContainsKey(selector);
        }

        int equals = selector.IndexOf('=', StringComparison.Ordinal);
        return equals < 0
            ? request.Query.ContainsKey(selector)
            : request.Query[selector[..equals]] == selector[(equals + 1)..];
    }

    // SDKs name the operation they mean; a request that arrives as another one went wrong on its way, as virtual-host
    // style without a domain does.
    private static void CheckName(HttpRequest request, S3Action action)
    {
        string meant = request.Query["x-id"].ToString();
        if (meant is [>= 'A', ..] && Enum.TryParse(meant, out S3Action other) && other != action)
        {
            throw new S3Exception(
                S3Error.InvalidRequest,
                $"The request is meant as {meant}, but its path names what {action} needs. "
                    + "Use path-style addresses, or tell the gateway its domain."
            );
        }
    }
}
