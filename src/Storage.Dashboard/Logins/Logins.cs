using System.Collections.Concurrent;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Http;
using Storage.Cluster;
using Storage.Daemons.Logins;
using Storage.Daemons.Monitors;
using Storage.Daemons.Web;

namespace Storage.Dashboard;

/// <summary>Who has logged in at this monitor, by their cookies.</summary>
internal sealed class Logins(ClusterObserver view, TimeProvider time)
{
    private const int MostPerUser = 20;
    private const int MostPerAccount = 500;
    private const int MostPerKind = 5000;

    private readonly ConcurrentDictionary<string, (BrowserLogin Login, DateTimeOffset Ends)> _sessions = new();

    /// <summary>Who has sent a request, by its cookie or else by its certificate; null for a stranger.</summary>
    public async Task<Visitor?> FindAsync(HttpContext call, CancellationToken cancellation)
    {
        Visitor? user = null;
        if (_sessions.TryGetValue(TokenOf(call), out var session) && session.Ends > time.GetUtcNow())
        {
            user = await session.Login.JudgeAsync(view, cancellation);
            if (user is null)
            {
                Remove(TokenOf(call), "the login no longer counts");
            }
        }
        else if (DaemonWeb.CallerOf(call) is { } who && who.RightsIn(view.Map) is { Cluster: not Access.None } rights)
        {
            user = new Visitor(who, rights);
        }

        string address = Rpc.Admin.AuditText.AddressOf(call.Connection.RemoteIpAddress);
        return user is null ? null : user with { Address = address };
    }

    /// <summary>Gives a browser the cookie of a new login.</summary>
    public void Begin(HttpContext call, BrowserLogin login)
    {
        // Each kind has its own limit, so that tenants' keys cannot push an administrator out.
        Remove(TokenOf(call), "the browser has logged in again");
        KeepNewest(MostPerUser - 1, other => other.Name == login.Name);
        if (login is IAccountLogin own)
        {
            // An account makes its own users, whose logins must not push those of other accounts out.
            KeepNewest(MostPerAccount - 1, other => (other as IAccountLogin)?.Account == own.Account);
        }

        KeepNewest(MostPerKind - 1, other => other.GetType() == login.GetType());
        string token = RandomNumberGenerator.GetHexString(64);
        _sessions[token] = (login, time.GetUtcNow() + PersonSession.Lifetime);
        LoginCookie.Session.Set(call, token);
    }

    public void End(HttpContext call)
    {
        Array.ForEach(LoginCookie.Session.ReadAll(call), token => Remove(token, "the person has logged out"));
        LoginCookie.Session.Delete(call);
    }

    private static string TokenOf(HttpContext call) => LoginCookie.Session.Read(call);

    private void KeepNewest(int most, Func<BrowserLogin, bool> counts)
    {
        var counted = _sessions.ToArray().Where(one => counts(one.Value.Login));
        foreach (var old in counted.OrderBy(one => one.Value.Ends).SkipLast(most))
        {
            Remove(old.Key, "there are too many newer logins");
        }
    }

    private void Remove(string token, string reason)
    {
        if (_sessions.TryRemove(token, out var session))
        {
            session.Login.End(reason);
        }
    }
}
