using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;
using Storage.S3Client;

namespace Storage.Dashboard.Tenants;

/// <summary>Streams an object, or a range of it, from a gateway to a browser.</summary>
internal static class BrowserDownload
{
    public static async Task SendAsync(HttpContext call, TenantObject stored, bool isPreview)
    {
        (string, string)[] range = [.. PassOn(HeaderNames.Range), .. PassOn(HeaderNames.IfRange)];
        using StoreDownload download = await stored.OpenAsync(range, call.RequestAborted);
        var content = download.Message.Content.Headers;
        HttpResponse response = call.Response;
        response.StatusCode = (int)download.Message.StatusCode;
        response.ContentLength = content.ContentLength;
        response.Headers.ContentRange = content.ContentRange?.ToString();
        response.Headers.ETag = download.Message.Headers.ETag?.Tag;
        response.Headers.AcceptRanges = "bytes";

        // This answer has the dashboard's origin, from which pages may load scripts and styles. So the stored type is
        // not passed on, and the browser may not guess one. An SVG runs no script inside <img>; opened by itself, it
        // is saved, and a browser that shows it all the same puts it into a sandbox.
        string? picture = isPreview ? Previews.PictureTypeOf(stored.Key, content.ContentType?.MediaType ?? "") : null;
        var disposition = new ContentDispositionHeaderValue("attachment");
        disposition.SetHttpFileName(KeyPaths.NameOf(stored.Key));
        response.ContentType = picture ?? "application/octet-stream";
        response.Headers.ContentDisposition = disposition.ToString();
        response.Headers.XContentTypeOptions = "nosniff";
        response.Headers.ContentSecurityPolicy =
            "sandbox allow-downloads; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

        await response.StartAsync(call.RequestAborted);
        await download.CopyToAsync(response.Body, call.RequestAborted);

        (string, string)[] PassOn(string name) =>
            call.Request.Headers[name].ToString() is var value && Ascii.IsValid(value)
                ? TenantBucket.Optional(name, value)
                : throw new InvalidDataException($"write the header {name} in ASCII.");
    }
}
