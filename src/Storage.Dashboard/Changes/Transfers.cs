using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Net.Http.Headers;
using Storage.Coding;
using Storage.S3.Users;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>Uploads and downloads of objects and of volumes' images, for operators. They stream, and stand in the
/// cluster's log.</summary>
internal sealed class Transfers(Visit visit, ChangeRunner runner)
{
    // A small upload can unpack to any size, and the monitor's machine does that work.
    private const int MostUnpackedGibibytes = 256;

    private HttpContext Call => visit.Call;

    public async Task SendObjectAsync()
    {
        using IDisposable slot = EnterForObject();
        (OperatorBuckets buckets, OwnedBucket bucket) = await OpenAsync("downloads");
        await buckets.GetAsync(bucket, visit["name"], () => BeginDownload(visit["name"]), Call.RequestAborted);
    }

    public async Task TakeObjectAsync()
    {
        using IDisposable slot = EnterForObject();
        (OperatorBuckets buckets, OwnedBucket bucket) = await OpenAsync("uploads");
        await buckets.PutAsync(bucket, visit["name"], Call.Request.Body, BeginUpload(), Call.RequestAborted);
    }

    public Task SendImageAsync()
    {
        var export = new ImageExport(visit["name"], BeginDownload(visit["name"] + ".img"))
        {
            NoFollow = !visit.User!.Rights.IsAdmin,
        };
        return RunAsync(Download(visit.User, export.Volume), (service, caller) =>
            service.ExportAsync(export, caller, Call.RequestAborted)
        );
    }

    public Task TakeImageAsync()
    {
        long bytes = BeginUpload();
        bool isRaw = visit["format"] == "raw";
        var import = new ImageImport(visit["name"], Call.Request.Body, "the upload")
        {
            Size = bytes,
            Format = isRaw ? "raw" : null,
            MostUnpacked = isRaw ? null : (long)MostUnpackedGibibytes << 30,
        };
        return RunAsync(Upload(import.Volume, bytes, isRaw), (service, caller) =>
            service.ImportAsync(import, caller, Call.RequestAborted)
        );
    }

    /// <summary>The command for a download. A user's rights are checked for the pool in the name, so only an
    /// administrator is led on to the pool that a volume was moved to.</summary>
    internal static Change Download(Visitor user, string volume) =>
        Change.Of("volume export", [volume, "-"], user.Rights.IsAdmin ? [] : ["--no-follow"]);

    /// <summary>The command for an upload of so many bytes.</summary>
    internal static Change Upload(string volume, long bytes, bool isRaw) =>
        Change.Of(
            "volume import",
            ["-", volume],
            $"--size={bytes}",
            isRaw ? "--format=raw" : $"--max-unpacked={MostUnpackedGibibytes}GiB"
        );

    // The streams belong to the request, so the request lasts until the service has let go of them.
    private async Task RunAsync<T>(Change change, Func<TransferService, Caller, Task<T>> transfer)
    {
        var run = new ChangeRun(visit.View, visit.User!, change, "/volumes");
        await runner.StartAsync(run, WorkKind.Transfer, WorkAsync, visit.Patience);
        if (!await run.Ended)
        {
            throw new OperatorException(run.Output);
        }

        async Task<string> WorkAsync(ChangeRun _)
        {
            await run.CallAsync(services => transfer(services.Transfers, run.Caller));
            return "";
        }
    }

    private IDisposable EnterForObject()
    {
        visit.User!.Require(Privilege.Buckets);
        return runner.Limits.Enter(WorkKind.Transfer);
    }

    private async Task<(OperatorBuckets, OwnedBucket)> OpenAsync(string deed)
    {
        OperatorBuckets buckets = (await visit.View.OpenDataAsync(visit.Patience)).Buckets;
        OwnedBucket bucket = await buckets.FindAsync(visit["bucket"], visit.Patience);
        await runner.NoteAsync(visit.User!, $"{deed} s3://{bucket.Name}/{visit["name"]}", visit.Patience);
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
