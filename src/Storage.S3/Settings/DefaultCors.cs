using Microsoft.AspNetCore.Http;
using Storage.Client;
using Storage.Cluster;
using Storage.S3.Access;
using Storage.S3.Protocol;

namespace Storage.S3.Settings;

/// <summary>Makes a CORS rule of the setting <c>s3_cors_origins</c>. It holds for buckets without rules of their own,
/// and for requests without a bucket. Safe for concurrent use.</summary>
/// <param name="client">Has the map with the setting.</param>
internal sealed class DefaultCors(IObjectClient client)
{
    private static readonly string[] s_methods = ["GET", "HEAD", "PUT", "POST", "DELETE"];

    // Browsers ignore the star in the answer to a request with cookies, and an upload in parts needs the ETag.
    private static readonly string[] s_exposed = ["ETag", "Content-Range", "x-amz-version-id", "*"];

    private Known? _known;

    private sealed record Known(ClusterMap? Map, CorsRules? Rules);

    /// <summary>Whether <see cref="Attach"/> has given a request the rule.</summary>
    internal static bool IsAttached(HttpContext context) => context.Features.Get<CorsRules>() is not null;

    /// <summary>Takes the rule from a request whose bucket has decided.</summary>
    internal static void Detach(HttpContext context) => context.Features.Set<CorsRules>(null);

    /// <summary>Gives the rule to a browser's request, if the cluster has one.</summary>
    internal void Attach(HttpContext context, RequestOutcome outcome)
    {
        if (context.Request.Headers.Origin.Count > 0 && Rules() is { } rules)
        {
            context.Features.Set(rules);
            AnswerWithoutBucket(context, outcome);
        }
    }

    private static void AnswerWithoutBucket(HttpContext context, RequestOutcome outcome) =>
        context.Response.OnStarting(() =>
        {
            if (outcome.Bucket is null && !HttpMethods.IsOptions(context.Request.Method))
            {
                CorsRules.Write(context, null);
            }

            return Task.CompletedTask;
        });

    private CorsRules? Rules()
    {
        ClusterMap? map = client.Map;
        if (_known is not { } known || known.Map != map)
        {
            string[] origins = KnownSettings.CorsOrigins.In(map);
            _known = known = new Known(map, origins.Length == 0 ? null : RulesFor(origins));
        }

        return known.Rules;
    }

    private static CorsRules RulesFor(string[] origins) =>
        new(
            S3Xml.Element(
                "CORSConfiguration",
                S3Xml.Element(
                    "CORSRule",
                    origins.Select(origin => S3Xml.Element("AllowedOrigin", origin)),
                    s_methods.Select(method => S3Xml.Element("AllowedMethod", method)),
                    S3Xml.Element("AllowedHeader", "*"),
                    s_exposed.Select(header => S3Xml.Element("ExposeHeader", header))
                )
            )
        );
}
