using Microsoft.AspNetCore.Components.Web;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Storage.Dashboard;

/// <summary>A part of a page has waited in vain. The renderer takes a cancellation for no failure, and would leave
/// that part out, or send an empty page.</summary>
internal sealed class UnansweredPartException(OperationCanceledException cause) : TimeoutException(null, cause);

/// <summary>Answers a request with a page.</summary>
internal static class PageRenderer
{
    /// <summary>Renders a page whole. The cluster's state is read only for a visitor who may see it.</summary>
    /// <exception cref="UnansweredPartException">The visit's patience has ended first.</exception>
    public static async Task RenderAsync(Visit visit, Type page, int status = 200)
    {
        if (visit.User is { SeesCluster: true })
        {
            visit = visit with { State = await visit.Readings.ReadStateAsync() };
        }

        await using ServiceProvider services = new ServiceCollection().AddSingleton(visit).BuildServiceProvider();
        await using var renderer = new HtmlRenderer(services, visit.View.Context.Logging);
        string html = await renderer.Dispatcher.InvokeAsync(async () =>
            (await renderer.RenderComponentAsync(page)).ToHtmlString()
        );
        visit.Call.Response.StatusCode = status;
        visit.Call.Response.ContentType = "text/html; charset=utf-8";
        await visit.Call.Response.WriteAsync(html);
    }
}
