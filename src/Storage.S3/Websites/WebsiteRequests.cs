using System.Net;
using System.Text;
using Microsoft.AspNetCore.Http;
using Storage.S3.Access;
using Storage.S3.Authentication;
using Storage.S3.Buckets;
using Storage.S3.Objects;
using Storage.S3.Protocol;

namespace Storage.S3.Websites;

/// <summary>Serves buckets as websites: folders have an index page, errors a page of their own, and requests are sent
/// elsewhere by rules. Only what everybody may read is served.</summary>
/// <param name="buckets">Finds the buckets.</param>
/// <param name="lists">For the requests that it makes of these.</param>
/// <param name="dispatcher">Serves those requests.</param>
/// <param name="reads">Tells whether a folder has an index page.</param>
internal sealed class WebsiteRequests(
    BucketStore buckets,
    AccessListRequest lists,
    OperationDispatcher dispatcher,
    ObjectReads reads
)
{
    internal async Task HandleAsync(HttpContext context, string bucketName, string path, RequestOutcome outcome)
    {
        HttpRequest request = context.Request;
        try
        {
            if (!HttpMethods.IsGet(request.Method) && !HttpMethods.IsHead(request.Method))
            {
                throw new S3Exception(new S3Error("MethodNotAllowed", 405, "A website is read only."));
            }

            request.Query = QueryCollection.Empty; // visitors ask for pages, not for versions or other headers
            WebsiteSetting site = WebsiteSetting.Of(
                (await buckets.FindNowAsync(bucketName, context.RequestAborted)).Settings
            ) ?? throw new S3Exception(new S3Error("NoSuchWebsiteConfiguration", 404, "The bucket is no website."));
            await ServeAsync(context, bucketName, site, path, outcome);
        }
        catch (S3Exception error) when (!context.Response.HasStarted)
        {
            await WriteAsync(context, error);
        }
    }

    private async Task ServeAsync(
        HttpContext context,
        string bucketName,
        WebsiteSetting site,
        string path,
        RequestOutcome outcome
    )
    {
        if (TryRedirect(context, site, path, null))
        {
            return;
        }

        string key = path.Length == 0 || path.EndsWith('/') ? path + site.Index : path;
        try
        {
            await GetAsync(context, bucketName, key, outcome);
        }
        catch (S3Exception error) when (!context.Response.HasStarted && error.Error.Status is 403 or 404)
        {
            if (TryRedirect(context, site, path, error.Error.Status))
            {
                return;
            }

            if (key == path && await ExistsAsync(context, bucketName, $"{path}/{site.Index}"))
            {
                context.Response.StatusCode = StatusCodes.Status302Found;
                context.Response.Headers.Location = $"/{S3Uri.Encode(path, keepSlash: true)}/";
                return;
            }

            if (site.Error is null || !await TryShowErrorAsync(context, bucketName, site.Error, error, outcome))
            {
                throw;
            }
        }
    }

    // The page is shown whole, whatever the browser has of the other one.
    private async ValueTask<bool> TryShowErrorAsync(
        HttpContext context,
        string bucketName,
        string page,
        S3Exception error,
        RequestOutcome outcome
    )
    {
        foreach (
            string header in (string[])
                ["Range", "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"]
        )
        {
            context.Request.Headers.Remove(header);
        }

        context.Response.StatusCode = error.Error.Status;
        try
        {
            await GetAsync(context, bucketName, page, outcome);
            return true;
        }
        catch (S3Exception missing) when (!context.Response.HasStarted && missing.Error.Status is 403 or 404)
        {
            return false; // what was wrong first is what to tell
        }
    }

    private static bool TryRedirect(HttpContext context, WebsiteSetting site, string path, int? status)
    {
        RedirectRule? rule = site.All ?? Array.Find(site.Rules, one => one.Matches(path, status));
        if (rule is null)
        {
            return false;
        }

        context.Response.StatusCode = rule.Code;
        context.Response.Headers.Location = rule.AddressOf(
            context.Request.Scheme,
            context.Request.Host.Value ?? "",
            path
        );
        return true;
    }

    private async Task GetAsync(HttpContext context, string bucketName, string key, RequestOutcome outcome)
    {
        S3Action action = HttpMethods.IsHead(context.Request.Method) ? S3Action.HeadObject : S3Action.GetObject;
        using var body = PayloadReader.Unsigned(Stream.Null, 0);
        var call = new S3Call(action, context, Caller.Anonymous, body, lists, outcome) { IsOfWebsite = true };
        await dispatcher.ServeAsync(call.To(bucketName, key));
    }

    private async ValueTask<bool> ExistsAsync(HttpContext context, string bucketName, string key)
    {
        // Policies judge the visitor's own request, so that the answer tells no more than a visit would.
        var access = new BucketAccess(Caller.Anonymous, S3Action.HeadObject, bucketName, key)
        {
            Request = context.Request,
        };
        CancellationToken cancellation = context.RequestAborted;
        try
        {
            await buckets.UseAsync(
                access,
                bucket => reads.ExpectReadableAsync(bucket, key, cancellation),
                () => true,
                cancellation
            );
            return true;
        }
        catch (S3Exception)
        {
            return false;
        }
    }

    private static async Task WriteAsync(HttpContext context, S3Exception error)
    {
        string title = $"{error.Error.Status} {WebUtility.HtmlEncode(error.Error.Code)}";
        byte[] page = Encoding.UTF8.GetBytes(
            $"<!DOCTYPE html><html><head><title>{title}</title></head><body><h1>{title}</h1>"
                + $"<p>{WebUtility.HtmlEncode(error.Message)}</p></body></html>"
        );
        context.Response.StatusCode = error.Error.Status;
        context.Response.ContentType = "text/html; charset=utf-8";
        context.Response.ContentLength = page.Length;
        if (!HttpMethods.IsHead(context.Request.Method))
        {
            await context.Response.Body.WriteAsync(page, context.RequestAborted);
        }
    }
}
