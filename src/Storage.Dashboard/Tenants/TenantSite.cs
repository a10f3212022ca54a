using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Storage.Daemons.Monitors;
using Storage.Daemons.Web;
using Storage.Dashboard.Tenants.Views;
using Storage.S3.Authentication;

namespace Storage.Dashboard.Tenants;

/// <summary>A tenant's own pages, below <c>/my</c>. They decide no right: an S3 gateway judges what concerns buckets
/// and keys, and the services judge what concerns volumes.</summary>
internal sealed class TenantSite(ClusterObserver view, ChangeRunner runner)
{
    // The largest form has the entity tags of 10 000 parts, or 100 long keys that are encoded twice and 20 refusals.
    private const int LargestForm = 1 << 20;

    // Proxies such as nginx give an answer up after 60 s.
    private static readonly TimeSpan s_turn = TimeSpan.FromSeconds(45);

    private readonly TenantLimit _requests = new("requests", each: 8, all: 128, perMinute: 1200, TimeProvider.System)
    {
        LongestWait = TimeSpan.FromSeconds(2),
    };
    private readonly TenantLimit _transfers = new("transfers", each: 8, all: 256, perMinute: 9000, TimeProvider.System)
    {
        LongestWait = s_turn,
    };
    private readonly TenantLimit _archives = new("large archives", each: 1, all: 4, perMinute: 30, TimeProvider.System)
    {
        LongestWait = s_turn,
    };
    private readonly BrokenArchives _broken = new();
    private readonly TenantChanges _changes = new(runner);
    private readonly GatewayFinder _gateways = new(
        () => GatewayCandidates.Of(view.Map),
        cancellation => ReadKeyAsync(view, cancellation),
        text => view.Context.WarnOfConnection(text),
        TimeProvider.System
    );

    /// <summary>Whether a path is a page that only shows something, unlike a download.</summary>
    public static bool IsPage(string path) =>
        path
            is "/my"
                or "/my/"
                or "/my/bucket"
                or "/my/object"
                or "/my/keys"
                or "/my/volumes"
                or "/my/volume"
                or "/my/backups"
                or "/my/jobs"
                or "/my/usage";

    /// <summary>How long a page may wait for the cluster; null if it is none of these, or if the browser asks for it
    /// again by itself. A login's first page has to get keys, and to find a gateway, which alone may take 10 seconds.
    /// </summary>
    public static TimeSpan? PatienceOf(string path) =>
        IsPage(path) && path != "/my/jobs" ? TimeSpan.FromSeconds(30) : null;

    /// <summary>Whether a request is for these pages.</summary>
    public static bool Serves(Visit visit) => Serves(visit.Call.Request.Path.Value ?? "");

    /// <summary>Whether a path is one of these pages.</summary>
    public static bool Serves(string path) => path == "/my" || path.StartsWith("/my/", StringComparison.Ordinal);

    /// <summary>Answers a request of a visitor who has logged in.</summary>
    public async Task ServeAsync(Visit visit)
    {
        HttpContext call = visit.Call;
        var tenant = new TenantVisit(visit, _gateways) { BrokenArchives = _broken };
        call.Features.Set(tenant);
        bool isUpload = call.Request.Path.StartsWithSegments("/my/upload", StringComparison.Ordinal);
        bool isTransfer =
            call.Request.Path.Value
            is "/my/download"
                or "/my/archive"
                or "/my/preview"
                or "/my/upload"
                or "/my/upload/part";
        try
        {
            using IDisposable slot = await EnterAsync(isTransfer ? _transfers : _requests, tenant);
            if (HttpMethods.IsPost(call.Request.Method))
            {
                call.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = LargestForm;
                await call.Request.ReadFormAsync(call.RequestAborted);
            }

            await RouteAsync(tenant);
        }
        catch (Exception e) when (TenantRefusal.Of(e) is { } refusal)
        {
            if (call.Response.HasStarted || call.RequestAborted.IsCancellationRequested)
            {
                call.Abort(); // only so does a browser know that a download is not whole
            }
            else if (isUpload)
            {
                await DaemonWeb.AnswerAsync(call, refusal.Status, refusal.Text);
            }
            else
            {
                Visit refused = visit with { Message = refusal.Text };
                await PageRenderer.RenderAsync(refused, typeof(OwnProblem), refusal.Status);
            }
        }
    }

    private static async Task<IDisposable> EnterAsync(TenantLimit limit, TenantVisit tenant)
    {
        HttpContext call = tenant.Visit.Call;
        try
        {
            return await limit.EnterAsync(tenant.Party, call.RequestAborted);
        }
        catch (TenantLimitException) when (HttpMethods.IsPut(call.Request.Method))
        {
            // A browser that cannot send its whole body reports a broken connection, and never sees the status 429.
            var size = call.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>();
            size.MaxRequestBodySize = BrowserUpload.LargestBody;
            await call.Request.Body.CopyToAsync(Stream.Null, call.RequestAborted);
            throw;
        }
    }

    private static async Task<RelayKey> ReadKeyAsync(ClusterObserver monitor, CancellationToken cancellation)
    {
        MonitorDataClient client = await monitor.OpenClientAsync(cancellation);
        return await client.CallAsync(all => RelayKey.ReadAsync(all.Context.SharedClient, cancellation));
    }

    private static Type PageOf(TenantVisit tenant, string? path) =>
        path switch
        {
            "/my" or "/my/" => tenant is { Login: null, Places.Length: > 0 } ? typeof(OwnVolumes) : typeof(OwnBuckets),
            "/my/bucket" => typeof(OwnBucket),
            "/my/object" => typeof(OwnObject),
            "/my/keys" => typeof(OwnKeys),
            "/my/volumes" => typeof(OwnVolumes),
            "/my/volume" => typeof(OwnVolume),
            "/my/backups" => typeof(OwnBackups),
            "/my/jobs" => typeof(OwnJobs),
            "/my/usage" => typeof(OwnUsage),
            _ => throw new FileNotFoundException("there is no such page."),
        };

    // A form has the ticked rows, and a link stands for its whole folder.
    private async Task SendArchiveAsync(TenantVisit tenant)
    {
        HttpContext call = tenant.Visit.Call;
        string folder = KeyPaths.FolderOf(tenant.Visit["prefix"]);
        Selection ticked = HttpMethods.IsPost(call.Request.Method)
            ? Selection.Of(call.Request.Form)
            : new([], [folder]);
        var archive = new FolderArchive(tenant.Bucket, folder, ticked) { ToLocal = tenant.Visit.Clock.At };
        try
        {
            await archive.SendAsync(call, () => _archives.EnterAsync(tenant.Party, call.RequestAborted));
        }
        catch (ArchiveException broken) when (call.Response.HasStarted)
        {
            _broken.Note(tenant.Party.Person, broken.Message);
            throw;
        }
    }

    private Task RouteAsync(TenantVisit tenant)
    {
        HttpContext call = tenant.Visit.Call;
        var forms = new TenantForms(tenant);
        return (call.Request.Method, call.Request.Path.Value) switch
        {
            ("GET", "/my/download") => BrowserDownload.SendAsync(call, tenant.Stored, isPreview: false),
            ("GET", "/my/preview") => BrowserDownload.SendAsync(call, tenant.Stored, isPreview: true),
            ("GET" or "POST", "/my/archive") => SendArchiveAsync(tenant),
            ("GET", var path) => PageRenderer.RenderAsync(tenant.Visit, PageOf(tenant, path)),
            ("PUT", "/my/upload") => new BrowserUpload(call, tenant.Stored).PutAsync(),
            ("POST", "/my/upload/begin") => new BrowserUpload(call, tenant.Stored).BeginAsync(),
            ("PUT", "/my/upload/part") => new BrowserUpload(call, tenant.Stored).PutPartAsync(),
            ("POST", "/my/upload/complete") => new BrowserUpload(call, tenant.Stored).CompleteAsync(),
            ("POST", "/my/upload/abort") => new BrowserUpload(call, tenant.Stored).AbortAsync(),
            ("POST", "/my/bucket/create") => forms.CreateBucketAsync(),
            ("POST", "/my/bucket/remove") => forms.RemoveBucketAsync(),
            ("POST", "/my/bucket/keep-versions") => forms.KeepVersionsAsync(),
            ("POST", "/my/bucket/create-folder") => forms.CreateFolderAsync(),
            ("POST", "/my/bucket/plan-deletion") => forms.PlanDeletionAsync(),
            ("POST", "/my/bucket/delete-files") => forms.DeleteFilesAsync(),
            ("POST", "/my/object/delete") => forms.DeleteVersionAsync(),
            ("POST", "/my/object/restore") => forms.ChangeObjectAsync(tenant.Stored.RestoreAsync),
            ("POST", "/my/object/undelete") => forms.ChangeObjectAsync(tenant.Stored.UndeleteAsync),
            ("POST", "/my/object/tag") => forms.SetTagAsync(),
            ("POST", "/my/object/untag") => forms.RemoveTagAsync(),
            ("POST", "/my/object/hold") => forms.SetHoldAsync(),
            ("POST", "/my/object/share") => forms.ShareAsync(),
            ("POST", "/my/keys/create") => new KeyForms(tenant).CreateAsync(),
            ("POST", "/my/keys/temporary") => new KeyForms(tenant).GetTemporaryAsync(),
            ("POST", "/my/keys/activate") => new KeyForms(tenant).SetActiveAsync(true),
            ("POST", "/my/keys/deactivate") => new KeyForms(tenant).SetActiveAsync(false),
            ("POST", "/my/keys/remove") => new KeyForms(tenant).RemoveAsync(),
            ("POST", "/my/change") => _changes.StartAsync(tenant),
            _ => throw new FileNotFoundException("there is no such page."),
        };
    }
}
