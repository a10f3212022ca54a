using System.Xml.Linq;
using Microsoft.AspNetCore.Http;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.S3.Settings;

namespace Storage.S3.Access;

/// <summary>Which pages of other origins may use a bucket from a browser ("Using cross-origin resource sharing" of the
/// S3 user guide). Browsers obey the headers; who may read or write is decided elsewhere.</summary>
internal sealed class CorsRules
{
    internal const string Setting = "cors";
    private const string Origin = "Origin";
    private const string WantedMethod = "Access-Control-Request-Method";
    private const string WantedHeaders = "Access-Control-Request-Headers";
    private const int MostRules = 100;

    // Anybody may send a preflight, and each of its headers is compared with the patterns of each rule.
    private const int MostWantedHeaders = 100;

    private readonly Rule[] _rules;

    internal CorsRules(XElement document) =>
        _rules = [.. S3Xml.Children(document, "CORSRule").Select(rule => new Rule(rule))];

    // The request's feature is the cluster's default.
    private static CorsRules? Of(HttpContext context, BucketRecord? bucket) =>
        bucket?.Settings.Read(Setting, text => new CorsRules(XElement.Parse(text, LoadOptions.PreserveWhitespace)))
        ?? context.Features.Get<CorsRules>();

    /// <summary>Refuses rules that cannot be.</summary>
    internal static void Check(XElement document)
    {
        if (S3Xml.Children(document, "CORSRule").Count() > MostRules)
        {
            throw new S3Exception(S3Error.InvalidRequest, $"A bucket has at most {MostRules} CORS rules.");
        }

        foreach (XElement exposed in document.Descendants(S3Xml.Namespace + "ExposeHeader"))
        {
            HeaderText.Checked("ExposeHeader", exposed.Value);
        }

        string? wrong = document
            .Descendants()
            .Where(element => element.Name.LocalName is "AllowedOrigin" or "AllowedHeader")
            .Select(element => element.Value)
            .FirstOrDefault(value => value.Count(c => c == '*') > 1);
        if (wrong is not null)
        {
            throw new S3Exception(S3Error.InvalidRequest, $"\"{wrong}\" can not have more than one wildcard.");
        }
    }

    /// <summary>Answers a browser that asks before it sends a request.</summary>
    /// <exception cref="S3Exception">The request would not be allowed, or nothing was asked.</exception>
    internal static void AnswerPreflight(HttpContext context, BucketRecord? bucket)
    {
        IHeaderDictionary headers = context.Request.Headers;
        string[] wanted = Split(headers[WantedHeaders].ToString());
        if (wanted.Length > MostWantedHeaders)
        {
            throw new S3Exception(S3Error.BadRequest, $"A preflight asks for at most {MostWantedHeaders} headers.");
        }

        CorsRules rules = Of(context, bucket)
            ?? throw new S3Exception(S3Error.AccessForbidden, "CORSResponse: CORS is not enabled for this bucket.");
        Rule rule = rules.Find(headers.Origin.ToString(), headers[WantedMethod].ToString(), wanted)
            ?? throw new S3Exception(
                S3Error.AccessForbidden,
                "CORSResponse: This CORS request is not allowed. The bucket's rules do not name its origin, method or "
                    + "headers."
            );
        rule.Write(context, wanted);
    }

    /// <summary>Refuses a preflight that does not say what it is about.</summary>
    internal static void ExpectPreflight(HttpRequest request)
    {
        if (request.Headers.Origin.Count == 0 || request.Headers[WantedMethod].Count == 0)
        {
            throw new S3Exception(
                S3Error.BadRequest,
                "Insufficient information. Origin and Access-Control-Request-Method request headers needed."
            );
        }
    }

    /// <summary>Adds what a browser needs to hand an answer to the page that asked.</summary>
    internal static void Write(HttpContext context, BucketRecord? bucket)
    {
        IHeaderDictionary headers = context.Request.Headers;
        string method = headers[WantedMethod].ToString();
        Of(context, bucket)
            ?.Find(headers.Origin.ToString(), method.Length > 0 ? method : context.Request.Method, [])
            ?.Write(context, []);
    }

    private Rule? Find(string origin, string method, string[] headers) =>
        Array.Find(_rules, rule => rule.Matches(origin, method, headers));

    private static string[] Split(string text) =>
        text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private sealed class Rule(XElement rule)
    {
        private readonly string[] _origins = Texts(rule, "AllowedOrigin");
        private readonly string[] _methods = Texts(rule, "AllowedMethod");
        private readonly string[] _headers = Texts(rule, "AllowedHeader");
        private readonly string[] _exposed = Texts(rule, "ExposeHeader");
        private readonly string? _maxAge = S3Xml.Child(rule, "MaxAgeSeconds");

        internal bool Matches(string origin, string method, string[] headers) =>
            _methods.Contains(method)
            && _origins.Any(pattern => Fits(pattern, origin, StringComparison.Ordinal))
            && headers.All(header =>
                _headers.Any(pattern => Fits(pattern, header, StringComparison.OrdinalIgnoreCase))
            );

        internal void Write(HttpContext context, string[] wanted)
        {
            IHeaderDictionary answer = context.Response.Headers;
            bool forAll = _origins.Contains("*");
            answer.AccessControlAllowOrigin = forAll ? "*" : context.Request.Headers.Origin;
            answer.AccessControlAllowMethods = string.Join(", ", _methods);
            answer.Vary = $"{Origin}, {WantedHeaders}, {WantedMethod}";
            if (!forAll)
            {
                answer.AccessControlAllowCredentials = "true";
            }

            if (wanted.Length > 0)
            {
                answer.AccessControlAllowHeaders = string.Join(", ", wanted);
            }

            if (_exposed.Length > 0)
            {
                answer.AccessControlExposeHeaders = string.Join(", ", _exposed);
            }

            if (_maxAge is not null)
            {
                answer.AccessControlMaxAge = _maxAge;
            }
        }

        // A pattern has one star at most, and no other wildcard.
        private static bool Fits(string pattern, string text, StringComparison comparison)
        {
            int star = pattern.IndexOf('*', StringComparison.Ordinal);
            return star < 0
                ? text.Equals(pattern, comparison)
                : text.Length >= pattern.Length - 1
                    && text.AsSpan().StartsWith(pattern.AsSpan(0, star), comparison)
                    && text.AsSpan().EndsWith(pattern.AsSpan(star + 1), comparison);
        }

        private static string[] Texts(XElement rule, string name) =>
            [.. S3Xml.Children(rule, name).Select(element => element.Value)];
    }
}
