using System.Text;
using System.Xml.Linq;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Storage.Coding;
using Storage.Daemons.Web;
using Storage.S3Client;

namespace Storage.Dashboard.Tenants;

/// <summary>The steps of an upload, as <c>tenant.js</c> asks for them. Data streams through to a gateway. The monitor
/// keeps nothing between the steps, so the browser repeats a step that fails.</summary>
internal sealed class BrowserUpload(HttpContext call, TenantObject stored)
{
    // S3's own limits.
    internal const long LargestBody = 5L << 30;
    private const int MostParts = 10_000;

    private bool Replaces => call.Request.Query.ContainsKey("replace");

    private (string, string)[] Condition => Replaces ? [] : [("If-None-Match", "*")];

    private (string, string)[] Encryption =>
        TenantObject.EncryptionHeaders(call.Request.Query["encryption"], call.Request.Query["kms-key"]);

    private (string, string) Upload => ("uploadId", Require("upload"));

    // The type becomes a header, which must not take a line break from the query.
    private (string, string) ContentType =>
        call.Request.Query["type"].ToString() is { Length: > 0 and <= 255 } type
        && type.All(c => c is >= ' ' and <= '~')
            ? ("Content-Type", type)
            : ("Content-Type", "application/octet-stream");

    /// <summary>Stores a whole object.</summary>
    public Task PutAsync() =>
        StreamAsync(stored.Request(HttpMethod.Put) with { Headers = [ContentType, .. Encryption, .. Condition] });

    /// <summary>Begins an upload in parts, and answers with its id.</summary>
    public async Task BeginAsync()
    {
        // The completion checks this again, but only after all the data was sent.
        if (!Replaces && await stored.FindAsync(call.RequestAborted) is not null)
        {
            throw new StoreException("the object exists") { Status = StatusCodes.Status412PreconditionFailed };
        }

        StoreRequest request = stored.Request(HttpMethod.Post, ("uploads", "")) with
        {
            Headers = [ContentType, .. Encryption],
        };
        StoreAnswer answer = await stored.SendAsync(request, call.RequestAborted);
        await DaemonWeb.AnswerAsync(call, 200, answer.ReadDocument().TextOf("UploadId"));
    }

    /// <summary>Stores one part, and answers with its entity tag.</summary>
    public Task PutPartAsync() => StreamAsync(stored.Request(HttpMethod.Put, Upload, ("partNumber", Require("part"))));

    /// <summary>Joins the parts, whose entity tags stand in the form's field <c>parts</c>, with commas.</summary>
    public async Task CompleteAsync()
    {
        string[] tags = call.Request.Form["parts"].ToString().Split(',', MostParts + 1);
        if (tags.Length > MostParts)
        {
            throw new OperatorException($"an upload has at most {MostParts} parts. Make the parts larger.");
        }

        var parts = new XElement(
            "CompleteMultipartUpload",
            tags.Select((tag, i) => new XElement("Part", new XElement("PartNumber", i + 1), new XElement("ETag", tag)))
        );
        StoreRequest request = stored.Request(HttpMethod.Post, Upload) with
        {
            Headers = Condition,
            Body = Encoding.UTF8.GetBytes(parts.ToString(SaveOptions.DisableFormatting)),
        };
        StoreAnswer answer = await stored.SendAsync(request, call.RequestAborted);
        await DaemonWeb.AnswerAsync(call, 200, answer.ReadDocument().TextOf("ETag"));
    }

    /// <summary>Removes the parts. A tab that is being closed asks for this, so it goes on without the browser.
    /// </summary>
    public Task AbortAsync() => stored.SendAsync(stored.Request(HttpMethod.Delete, Upload), CancellationToken.None);

    private string Require(string name) =>
        call.Request.Query[name].ToString() is { Length: > 0 and <= 1024 } value
            ? value
            : throw new OperatorException($"'{name}' takes 1 to 1024 characters.");

    private async Task StreamAsync(StoreRequest request)
    {
        if (call.Request.ContentLength is not { } length || length > LargestBody)
        {
            throw new OperatorException("an upload has to tell its length, which is at most 5 GiB for each part.");
        }

        if (call.Features.Get<IHttpMaxRequestBodySizeFeature>() is { } limit)
        {
            limit.MaxRequestBodySize = LargestBody;
        }

        StoreAnswer answer = await stored.SendAsync(request with { Content = Open }, call.RequestAborted);
        await DaemonWeb.AnswerAsync(call, 200, answer.Message.Headers.ETag?.Tag ?? "");

        StreamContent Open() => new(call.Request.Body, 64 << 10) { Headers = { ContentLength = length } };
    }
}
