using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.WebUtilities;
using Storage.Cluster;
using Storage.Daemons.Monitors;
using Storage.Daemons.Web;
using Storage.Dashboard.Pages;
using Storage.Dashboard.Tenants;
using Storage.Hosting;
using Storage.Services;
using static Storage.Dashboard.PageRenderer;

namespace Storage.Dashboard;

/// <summary>
/// The dashboard. Each page is rendered here, whole, and a browser that wants it live asks again: a monitor holds
/// nothing for an open tab. Each change is a <see cref="Button"/>.
/// </summary>
public sealed class DashboardSite
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);
    private static readonly Dictionary<string, Type> s_pages = new()
    {
        ["/"] = typeof(Overview),
        ["/nodes"] = typeof(Machines),
        ["/machines"] = typeof(Machines), // its address in release 1.5
        ["/node"] = typeof(NodePage),
        ["/osds"] = typeof(OsdList),
        ["/osd"] = typeof(OsdPage),
        ["/pools"] = typeof(PoolList),
        ["/pool"] = typeof(PoolPage),
        ["/pgs"] = typeof(Groups),
        ["/pg"] = typeof(GroupPage),
        ["/volumes"] = typeof(VolumeList),
        ["/volume"] = typeof(VolumePage),
        ["/jobs"] = typeof(JobList),
        ["/shares"] = typeof(SharesPage),
        ["/share-clients"] = typeof(ShareClientsPage),
        ["/targets"] = typeof(TargetList),
        ["/target"] = typeof(TargetPage),
        ["/protection"] = typeof(ProtectionList),
        ["/schedules"] = typeof(ScheduleList),
        ["/schedule"] = typeof(SchedulePage),
        ["/lost"] = typeof(LossPage),
        ["/backups"] = typeof(BackupList),
        ["/mirrors"] = typeof(MirrorList),
        ["/usage"] = typeof(UsagePage),
        ["/rehearse"] = typeof(RehearsalPage),
        ["/api"] = typeof(ApiPage),
        ["/buckets"] = typeof(Buckets),
        ["/bucket"] = typeof(BucketPage),
        ["/users"] = typeof(Users),
        ["/s3-users"] = typeof(S3Users),
        ["/settings"] = typeof(Settings),
        ["/log"] = typeof(Log),
        ["/audit"] = typeof(AuditPage),
        ["/notifications"] = typeof(Pages.Notifications),
        ["/alerts"] = typeof(Alerts),
        ["/faults"] = typeof(FaultsPage),
    };

    private readonly ClusterObserver _view;
    private readonly Func<string[], string> _describe;
    private readonly Logins _logins;
    private readonly Visitors _visitors;
    private readonly LoginRequests _loginRequests;
    private readonly ChangeRunner _runner;
    private readonly ClusterReadings _readings;
    private readonly TenantSite _tenants;

    /// <summary>Makes the dashboard of a monitor, which from now on records the loads of volumes.</summary>
    /// <param name="view">The monitor.</param>
    /// <param name="describe">What a command's help says that it does.</param>
    public DashboardSite(ClusterObserver view, Func<string[], string> describe)
    {
        (_view, _describe) = (view, describe);
        view.Logins.Here = _logins = new Logins(view.Logins, TimeProvider.System);
        _visitors = new Visitors(view, _logins);
        _loginRequests = new LoginRequests(view, _logins, TimeProvider.System);
        _runner = new ChangeRunner(view);
        _readings = new ClusterReadings(view);
        _readings.StartRecording();
        _tenants = new TenantSite(view, _runner);
    }

    /// <summary>Answers one request of a browser. Failures that a user can understand, and a cluster that takes too
    /// long, are answered as refusals.</summary>
    public async Task ServeAsync(HttpContext call)
    {
        Protect(call.Response);
        BrowserRoute.TraceBack(call, KnownSettings.TrustedProxies.In(_view.Map));
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(call.RequestAborted);
        patience.CancelAfter(s_patience);
        var visit = new Visit(call, _view, null)
        {
            Patience = patience.Token,
            Readings = _readings,
            Limits = _runner.Limits,
        };
        try
        {
            if (RouteWithoutLogin(visit) is { } answer)
            {
                await answer;
                return;
            }

            string path = call.Request.Path.Value ?? "";
            bool isPage = HttpMethods.IsGet(call.Request.Method) && IsPage(path);
            if (!isPage || TenantSite.Serves(path))
            {
                await _visitors.AwaitLeaderAsync(call, patience.Token);
            }

            visit = visit with { User = await _visitors.FindAsync(call, isPage, patience.Token) };
            if (visit.User is not null && TenantSite.PatienceOf(path) is { } longer)
            {
                patience.CancelAfter(longer);
            }

            await RouteAsync(visit = visit with { Run = _runner.Find(visit["job"], visit.User) });
        }
        catch (Exception e)
            when (e is OperationCanceledException or InvalidDataException || Failures.Describe(e) is not null)
        {
            await RefuseAsync(visit, e);
        }
    }

    /// <summary>Whether a path only shows something. Another site's link may lead to no other without a click.
    /// </summary>
    internal static bool IsPage(string path) =>
        s_pages.ContainsKey(path) || IsOfManual(path) || TenantSite.IsPage(path);

    /// <summary>Where a browser may be sent on to: to the wanted address if it is one of this site.</summary>
    internal static string TargetOf(string wanted) =>
        ReturnAddress.Of(wanted, path => IsPage(path) || TenantSite.Serves(path) || path is "/object" or "/image")
        ?? "/";

    // A browser would resolve two dots, however they are written, and so arrive at any other path.
    private static bool IsOfManual(string path) =>
        (path == "/manual" || path.StartsWith(Manual.Route, StringComparison.Ordinal))
        && !path.Contains("..", StringComparison.Ordinal)
        && !path.Contains('%');

    private static void Protect(HttpResponse response)
    {
        response.Headers.ContentSecurityPolicy =
            "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";
        response.Headers.XContentTypeOptions = "nosniff";
        response.Headers.CacheControl = "no-store";
        response.Headers["Cross-Origin-Resource-Policy"] = "same-origin";
    }

    private static async Task RefuseAsync(Visit visit, Exception failure)
    {
        HttpContext call = visit.Call;
        if (call.Response.HasStarted || call.RequestAborted.IsCancellationRequested)
        {
            call.Abort(); // only so does a browser know that a download is not whole
            return;
        }

        call.Response.Clear();
        Protect(call.Response);
        (int status, string text) = failure switch
        {
            OperationCanceledException
            or UnansweredPartException
            or RpcException { StatusCode: StatusCode.Unavailable } when !visit.View.HasLeader => (
                503,
                "This needs a quorum of the monitors. Overview, Alerts, Nodes, OSDs and Pools show the last known "
                    + "state."
            ),
            OperationCanceledException or UnansweredPartException => (
                503,
                "The cluster does not answer in time. Perhaps a PG that this page needs is not active."
            ),
            TimeoutException => (503, failure.Message),
            UnauthorizedAccessException or ServiceException { Code: ErrorCode.NotPermitted } => (403, failure.Message),
            FileNotFoundException => (404, failure.Message),
            _ => (400, Failures.Describe(failure) ?? failure.Message),
        };
        await (
            HttpMethods.IsPut(call.Request.Method)
                ? DaemonWeb.AnswerAsync(call, status, text)
                : RenderAsync(visit with { Message = text }, typeof(Problem), status)
        );
    }

    private static async Task SendAssetAsync(HttpContext call, string type)
    {
        await using Stream asset = typeof(DashboardSite).Assembly.GetManifestResourceStream(call.Request.Path)!;
        call.Response.ContentType = type;
        await asset.CopyToAsync(call.Response.Body);
    }

    private static Task SendManualAsync(Visit visit, string path)
    {
        if (Manual.Installed.FindPicture(path) is not { } picture)
        {
            return RenderAsync(visit, typeof(ManualPage));
        }

        // A drawing has its own style sheet, and may run nothing.
        visit.Call.Response.Headers.ContentSecurityPolicy = "default-src 'none'; style-src 'unsafe-inline'; sandbox";
        visit.Call.Response.ContentType = picture.Type;
        return visit.Call.Response.SendFileAsync(picture.File);
    }

    private static string BackOf(IFormCollection form) =>
        ReturnAddress.Of(form, path => s_pages.ContainsKey(path) || TenantSite.Serves(path)) ?? "/";

    private static Task RedirectAsync(Visit visit, string path)
    {
        visit.Call.Response.Redirect(path);
        return Task.CompletedTask;
    }

    // Null for a request that needs its visitor. Judging a login may need OSDs, and these have to work without them.
    private Task? RouteWithoutLogin(Visit visit) =>
        (visit.Call.Request.Method, visit.Call.Request.Path.Value?.Split('/')) switch
        {
            // This one does come from another site. Its state binds it to the browser.
            ("GET", ["", "login", var provider, "callback"]) => _loginRequests.TakeAnswerAsync(visit, provider),
            _ when BrowserRoute.IsForeign(visit.Call.Request) => throw new UnauthorizedAccessException(
                "the request comes from another site's page, or through a proxy that changes the header Host."
            ),
            ("GET", ["", "site.css"]) => SendAssetAsync(visit.Call, "text/css"),
            ("GET", ["", "site.js" or "tenant.js"]) => SendAssetAsync(visit.Call, "text/javascript"),
            ("GET", ["", "icon.svg"]) => SendAssetAsync(visit.Call, "image/svg+xml"),
            ("GET", ["", "login"]) => _loginRequests.ShowFormAsync(visit),
            ("GET", ["", "login", var provider]) => _loginRequests.SendToProviderAsync(visit, provider),
            ("POST", ["", "login"]) => LogInAsync(visit),
            ("POST", ["", "logout"]) => _loginRequests.LogOutAsync(visit),
            _ => null,
        };

    private Task RouteAsync(Visit visit) =>
        (visit.Call.Request.Method, visit.Call.Request.Path.Value) switch
        {
            ("PUT", _) when visit.User is null => throw new UnauthorizedAccessException("log in again."),
            ("GET", _) when visit.User is null && _logins.FindFromAnywhere(visit.Call) is not null =>
                OnwardPage.SendAsync(visit.Call, TargetOf(visit.Here)),
            var request when visit.User is null => RenderAsync(
                visit,
                typeof(Login),
                request is ("GET", "/") ? 200 : 401
            ),
            (_, { } path) when TenantSite.Serves(path) => _tenants.ServeAsync(visit),
            ("GET", "/manual" or "/manual/") => RedirectAsync(visit, Manual.Home),
            ("GET", { } path) when path.StartsWith(Manual.Route, StringComparison.Ordinal) => SendManualAsync(
                visit,
                path
            ),
            ("GET", "/") when visit.User is not { SeesCluster: true } => RedirectAsync(visit, "/my"),
            _ when visit.User is not { SeesCluster: true } => throw new UnauthorizedAccessException(
                "this needs the role viewer. Your own pages are at /my."
            ),
            ("POST", "/change") => ChangeAsync(visit),
            ("POST", "/rehearse") => RehearseAsync(visit),
            ("GET", "/object") => new Transfers(visit, _runner).SendObjectAsync(),
            ("PUT", "/object") => new Transfers(visit, _runner).TakeObjectAsync(),
            ("GET", "/image") => new Transfers(visit, _runner).SendImageAsync(),
            ("PUT", "/image") => new Transfers(visit, _runner).TakeImageAsync(),
            ("GET", { } path) when s_pages.TryGetValue(path, out Type? page) => RenderAsync(visit, page),
            _ => throw new FileNotFoundException("there is no such page."),
        };

    private async Task LogInAsync(Visit visit)
    {
        IFormCollection form = await visit.Call.Request.ReadFormAsync();
        await _loginRequests.TakeFormAsync(visit, form, TargetOf(form["back"].ToString()));
    }

    private async Task RehearseAsync(Visit visit)
    {
        IFormCollection form = await visit.Call.Request.ReadFormAsync();
        var change = Change.Of(form, _view.TakesFaults);
        await RenderAsync(visit with { Planned = (change, BackOf(form)) }, typeof(RehearsalPage));
    }

    private async Task ChangeAsync(Visit visit)
    {
        IFormCollection form = await visit.Call.Request.ReadFormAsync();
        var run = new ChangeRun(_view, visit.User!, Change.Of(form, _view.TakesFaults), BackOf(form));
        var button = Button.Find(form["verb"].ToString(), _view.TakesFaults);
        if (run.Change.WantsConfirmation)
        {
            _runner.Require(run); // nobody is asked to confirm what would be refused
            string warning = button.Warning ?? _describe(run.Change.Verb);
            foreach (string line in button.Stakes is null ? [] : await button.Stakes(run))
            {
                run.Print(line);
            }

            await RenderAsync(visit with { Run = run, Message = warning }, typeof(Confirmation));
            return;
        }

        // Most are over at once; of the others the page shows what they print.
        await _runner.StartAsync(run, button.Kind, button.Work, visit.Patience);
        await Task.WhenAny(run.Ended, Task.Delay(TimeSpan.FromSeconds(2)));
        _readings.Expire();
        visit.Call.Response.Redirect(QueryHelpers.AddQueryString(run.Back, "job", run.Id));
    }
}
