using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Net.Http.Headers;
using Storage.Coding;
using Storage.S3.Users;

namespace Storage.Dashboard;

/// <summary>Uploads and downloads of objects and of volumes' images, for operators. They stream, and stand in the
/// cluster's log.</summary>
internal sealed class Transfers(Visit visit, Jobs jobs)
{
    // A small upload can unpack to any size, and the monitor's machine does that work.
    private const string UnpackedLimit = "--max-unpacked=256GiB";

    private HttpContext Call => visit.Call;

    public async Task SendObjectAsync()
    {
        (OperatorBuckets buckets, OwnedBucket bucket) = await OpenAsync("downloads");
        await buckets.GetAsync(bucket, visit["name"], () => BeginDownload(visit["name"]), Call.RequestAborted);
    }

    public async Task TakeObjectAsync()
    {
        (OperatorBuckets buckets, OwnedBucket bucket) = await OpenAsync("uploads");
        await buckets.PutAsync(bucket, visit["name"], Call.Request.Body, BeginUpload(), Call.RequestAborted);
    }

    public Task SendImageAsync() =>
        RunAsync(Download(visit.User!, visit["name"]), null, BeginDownload(visit["name"] + ".img"));

    public Task TakeImageAsync() =>
        RunAsync(Upload(visit["name"], BeginUpload(), visit["format"] == "raw"), Call.Request.Body, null);

    /// <summary>The command for a download. A user's rights are checked for the pool in the name, so only an
    /// administrator is led on to the pool that a volume was moved to.</summary>
    internal static Change Download(Visitor user, string volume) =>
        Change.Of("volume export", [volume, "-"], user.Rights.IsAdmin ? [] : ["--no-follow"]);

    /// <summary>The command for an upload of so many bytes.</summary>
    internal static Change Upload(string volume, long bytes, bool isRaw) =>
        Change.Of("volume import", ["-", volume], $"--size={bytes}", isRaw ? "--format=raw" : UnpackedLimit);

    private async Task RunAsync(Change change, Stream? input, Stream? output)
    {
        var job = new Job(visit.User!, change, "/volumes");
        await jobs.StartAsync(job, input, output, visit.Patience, Call.RequestAborted);
        if (!await job.Ended)
        {
            throw new OperatorException(job.Output);
        }
    }

    private async Task<(OperatorBuckets, OwnedBucket)> OpenAsync(string deed)
    {
        visit.User!.Require(Privilege.Buckets);
        OperatorBuckets buckets = (await visit.View.OpenDataAsync(visit.Patience)).Buckets;
        OwnedBucket bucket = await buckets.FindAsync(visit["bucket"], visit.Patience);
        await jobs.NoteAsync(visit.User!, $"{deed} s3://{bucket.Name}/{visit["name"]}", visit.Patience);
        return (buckets, bucket);
    }

    private long BeginUpload()
    {
        Call.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = null;
        return Call.Request.ContentLength ?? throw new OperatorException("an upload has to tell its length.");
    }

    // Never shown, whatever it is: it would be a page of this site. In chunks, so that one which fails has no end.
    private Stream BeginDownload(string name)
    {
        var disposition = new ContentDispositionHeaderValue("attachment");
        disposition.SetHttpFileName(name[(name.LastIndexOf('/') + 1)..]);
        Call.Response.Headers.ContentDisposition = disposition.ToString();
        Call.Response.ContentType = "application/octet-stream";
        return Call.Response.Body;
    }
}
