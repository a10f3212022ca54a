using System.Collections.Concurrent;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Http;
using Storage.Cluster;
using Storage.Daemons.Monitors;
using Storage.Daemons.Web;
using Storage.Nodes.Administration;

namespace Storage.Dashboard;

/// <summary>Who has logged in at this monitor. The map is asked at each request, so a new password or a withdrawal
/// counts at once.</summary>
internal sealed class Logins(ClusterObserver view)
{
    private const int MostPerUser = 20;
    private static readonly TimeSpan s_lifetime = TimeSpan.FromHours(12);

    private readonly ConcurrentDictionary<string, (Principal Who, DateTimeOffset Ends)> _sessions = new();

    public Visitor? Find(HttpContext call) =>
        Judge(
            _sessions.TryGetValue(TokenOf(call), out var session) && session.Ends > DateTimeOffset.UtcNow
                ? session.Who
                : DaemonWeb.CallerOf(call)
        )
            is { } user
            ? user with
            {
                Address = Rpc.Admin.AuditText.AddressOf(call.Connection.RemoteIpAddress),
            }
            : null;

    public bool TryBegin(HttpContext call, string user, string password)
    {
        Principal who = DashboardAccess.PrincipalOf(user, password);
        if (Judge(who) is null)
        {
            return false;
        }

        foreach (
            var old in _sessions
                .ToArray()
                .Where(one => one.Value.Who.Name == who.Name)
                .OrderBy(one => one.Value.Ends)
                .SkipLast(MostPerUser - 1)
        )
        {
            _sessions.TryRemove(old);
        }

        string token = RandomNumberGenerator.GetHexString(64);

        // With the epoch, the session is void for a later user of this name, also if the password is the same.
        _sessions[token] = (who with { Since = view.Map.Epoch }, DateTimeOffset.UtcNow + s_lifetime);
        call.Response.Cookies.Append(
            CookieOf(call),
            token,
            new CookieOptions
            {
                HttpOnly = true,
                Secure = call.Request.IsHttps,
                SameSite = SameSiteMode.Strict,
            }
        );
        return true;
    }

    public void End(HttpContext call)
    {
        _sessions.TryRemove(TokenOf(call), out _);
        call.Response.Cookies.Delete(CookieOf(call));
    }

    // Browsers share cookies among the ports of a host.
    private static string CookieOf(HttpContext call) => $"storage-{call.Connection.LocalPort}";

    private static string TokenOf(HttpContext call) => call.Request.Cookies[CookieOf(call)] ?? "";

    private Visitor? Judge(Principal? who) =>
        who?.RightsIn(view.Map) is { Cluster: not Access.None } rights ? new Visitor(who, rights) : null;
}
