using Microsoft.AspNetCore.Http;
using Storage.S3.Protocol;

namespace Storage.S3.Access;

/// <summary>
/// Bounds the work of one decision, and of all decisions of a request. The cost of a wildcard is the product of two
/// lengths, and users choose both: the pattern in a policy, and the text in a request. Without a bound, one request
/// could hold a core for seconds.
/// </summary>
internal struct MatchBudget
{
    /// <summary>How many characters one decision may compare or copy; that takes a few milliseconds.</summary>
    internal const int MostSteps = 2_000_000;

    /// <summary>The same for a request, which may name 1000 keys.</summary>
    internal const int MostStepsOfRequest = 50_000_000;

    // Cheaper decisions are not added up, so that usual requests allocate nothing for it.
    private const int LeastCounted = 10_000;

    private readonly HttpContext? _request;

    // The part of MostSteps that the request has used up before.
    private readonly long _head;
    private long _spent;

    /// <summary>Begins a decision, with no more than its request has left.</summary>
    /// <param name="request">The request, or null.</param>
    internal MatchBudget(HttpContext? request)
    {
        _request = request;
        long before = request?.Features.Get<RequestSteps>()?.Count ?? 0;
        _spent = _head = Math.Max(0, before + MostSteps - MostStepsOfRequest);
    }

    private sealed record RequestSteps(long Count);

    /// <summary>Gives a request that never ends its whole budget again.</summary>
    internal static void Renew(HttpContext request) => request.Features.Set<RequestSteps>(null);

    /// <summary>Pays for some characters.</summary>
    /// <exception cref="S3Exception">The budget is used up. The request is denied, because a Deny that was not reached
    /// may have matched.</exception>
    internal void Spend(int steps)
    {
        if ((_spent += steps) > MostSteps)
        {
            Close();
            throw Exhausted();
        }
    }

    /// <summary>Ends the decision, and charges its request.</summary>
    internal readonly void Close()
    {
        if (_request is not null && _spent - _head >= LeastCounted)
        {
            _request.Features.Set(
                new RequestSteps((_request.Features.Get<RequestSteps>()?.Count ?? 0) + _spent - _head)
            );
        }
    }

    private static S3Exception Exhausted() =>
        new(
            S3Error.AccessDenied,
            "The request is denied because its policies take too long to judge it. Send fewer keys or shorter "
                + "headers, or use fewer wildcards and variables in the policies."
        );
}
