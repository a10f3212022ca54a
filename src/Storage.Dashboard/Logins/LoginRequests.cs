using Grpc.Core;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Daemons.Logins;
using Storage.Daemons.Monitors;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.S3.Sts;

namespace Storage.Dashboard;

/// <summary>Answers the requests by which a browser logs in and out.</summary>
internal sealed class LoginRequests(ClusterObserver view, Logins logins, TimeProvider time)
{
    private static readonly TimeSpan s_localDelay = TimeSpan.FromSeconds(2);

    /// <summary>Takes a password or an S3 key, and sends the browser on to a page.</summary>
    public async Task TakeFormAsync(Visit visit, IFormCollection form, string back)
    {
        (string user, string password, string provider) = (Field("user"), Field("password"), Field("provider"));
        visit = visit with { ChosenProvider = form.ContainsKey("provider") ? provider : null, Back = back };

        // The form preselects a directory, which must not be sent a local user's password.
        bool isLocal =
            provider.Length == 0 || DashboardAccess.PrincipalOf(user, password).RightsIn(view.Map) is not null;
        bool isIn = await (
            form.ContainsKey("access-key")
                ? TryAsync(visit, "key", guess => CheckKeyAsync(visit, Field("access-key"), Field("secret-key"), guess))
            : isLocal ? TryAsync(visit, "local", guess => CheckLocalAsync(visit, user, password, guess))
            : TryAsync(visit, "ldap", async guess => new ProviderLogin(
                await PeopleFor(visit.Call).LogInAsync(provider, user, password, guess, visit.Call.RequestAborted)
            ))
        );
        if (isIn)
        {
            visit.Call.Response.Redirect(back);
        }

        string Field(string name) => form[name].ToString();
    }

    /// <summary>Sends the browser to a provider. A link leads here, because the pages' policy lets no form lead to
    /// another site. Any other site may link here too, which must not replace a login.</summary>
    public async Task SendToProviderAsync(Visit visit, string provider)
    {
        HttpContext call = visit.Call;
        string target = DashboardSite.TargetOf(visit["back"]);
        if (logins.FindFromAnywhere(call) is not null && !logins.IsOwnWish(call))
        {
            await OnwardPage.SendAsync(call, target);
            return;
        }

        visit = visit with { Back = target };
        string cookie = OidcChallenge.NewCookie(time.GetUtcNow(), target);
        try
        {
            string address = await PeopleFor(call).BeginAsync(ChallengeOf(call, provider, cookie), call.RequestAborted);
            LoginCookie.Challenge.Set(call, cookie, OidcChallenge.Lifetime);
            call.Response.Redirect(address);
        }
        catch (LoginFailedException e)
        {
            await RefuseAsync(visit, "oidc", e);
        }
    }

    /// <summary>Takes a browser that comes back from a provider.</summary>
    public async Task TakeAnswerAsync(Visit visit, string provider)
    {
        HttpContext call = visit.Call;
        OidcChallenge challenge = ChallengeOf(call, provider, LoginCookie.Challenge.Read(call));
        string target = DashboardSite.TargetOf(challenge.Target);
        if (LoginCookie.Challenge.Read(call).Length == 0 && logins.FindFromAnywhere(call) is not null)
        {
            await OnwardPage.SendAsync(call, target); // as when the browser goes back in its history
        }
        else if (view.People.FindNextTry(challenge, key => visit[key]) is { } address)
        {
            call.Response.Redirect(address);
        }
        else if (await TryAsync(visit with { Back = target }, "oidc", FinishAsync))
        {
            LoginCookie.Challenge.Delete(call);
            LoginCookie.LoggedOut.Delete(call);
            await OnwardPage.SendAsync(call, target);
        }

        async Task<BrowserLogin> FinishAsync(PasswordGuess guess)
        {
            guess.Require();
            PersonLogins people = PeopleFor(call);
            return new ProviderLogin(await people.FinishAsync(challenge, key => visit[key], call.RequestAborted));
        }
    }

    /// <summary>Shows the login page, unless the browser is logged in.</summary>
    public Task ShowFormAsync(Visit visit) =>
        logins.FindFromAnywhere(visit.Call) is not null
            ? OnwardPage.SendAsync(visit.Call, "/")
            : PageRenderer.RenderAsync(visit with { Back = "/" }, typeof(Pages.Login));

    /// <summary>Ends all logins of a browser, and sends it to the login page.</summary>
    public async Task LogOutAsync(Visit visit)
    {
        if (
            logins.End(visit.Call) is { } browser
            && view.Map is { Level: >= FormatLevel.PersonRecords, Monitors.Count: > 1 }
            && view.Logins.HasSpareRoom
        )
        {
            try
            {
                await view.Admin.LoginEndAsync(new() { Id = browser }, cancellationToken: visit.Patience);
            }
            catch (Exception e) when (e is RpcException or OperationCanceledException)
            {
                // The browser has to lose its cookies all the same.
                view.Context.Log.LogWarning("a logout has not reached the other monitors: {Reason}", e.Message);
            }
        }

        visit.Call.Response.Redirect("/");
    }

    // Each provider has its own address, so that none is sent another's code (RFC 9700 §4.4.2).
    private static OidcChallenge ChallengeOf(HttpContext call, string provider, string cookie) =>
        new(provider, $"{call.Request.Scheme}://{call.Request.Host}/login/{provider}/callback", cookie)
        {
            AsksWhoIsThere = LoginCookie.LoggedOut.ReadAll(call).Length > 0,
        };

    private PersonLogins PeopleFor(HttpContext call) =>
        BrowserRoute.IsPrivate(call)
            ? view.People
            : throw new LoginFailedException(LoginFailure.Refused, "to log in through a provider, use https://");

    // A local password has 120 random bits. So tries are delayed and never refused, and nobody can lock its user out.
    private async Task<BrowserLogin> CheckLocalAsync(Visit visit, string user, string password, PasswordGuess guess)
    {
        Principal who = DashboardAccess.PrincipalOf(user, password);
        await guess.CountForAsync(who.Name);
        if (guess.IsThrottled)
        {
            await Task.Delay(s_localDelay, time, visit.Call.RequestAborted);
        }

        // With the epoch, the session is void for a later user of this name, also if the password is the same.
        ClusterMap map = view.Map;
        return who.RightsIn(map) is not null
            ? new PasswordLogin(who with { Since = map.Epoch }, () => view.Map)
            : throw LoginFailedException.WrongPassword(map.Security.Entities.ContainsKey(who.Name) ? who.Name : null);
    }

    private async Task<BrowserLogin> CheckKeyAsync(Visit visit, string accessKey, string secret, PasswordGuess guess)
    {
        var keys = new LoginKeys(accessKey.Trim(), secret, null, null);
        await guess.CountForAsync("key " + keys.AccessKey);
        guess.Require();
        AccountLogins accounts = (await view.OpenDataAsync(visit.Patience)).Accounts;
        return await accounts.FindHolderAsync(keys.AccessKey, keys.SecretKey, visit.Patience) is { } holder
            ? new AccessKeyLogin(holder, keys with { Expires = holder.Expires })
            : throw new LoginFailedException(LoginFailure.Refused, "the key or its secret is wrong, or not active");
    }

    // After a failure, the request has been answered.
    private async Task<bool> TryAsync(Visit visit, string method, Func<PasswordGuess, Task<BrowserLogin>> check)
    {
        try
        {
            BrowserLogin login = await view.People.Throttle.TryAsync(
                visit.Call.Connection.RemoteIpAddress,
                check,
                visit.Call.RequestAborted
            );
            logins.Begin(visit.Call, login, method);
            view.People.CountTry(method, null);
            view.Context.Audit.Add(
                new AuditEntry
                {
                    Face = "dashboard",
                    Action = AuditText.Login,
                    Who = login.Name,
                    From = AuditText.AddressOf(visit.Call.Connection.RemoteIpAddress),
                    Details = $"method={method} id={login.Id}",
                    Result = AuditResults.Ok,
                }
            );
            return true;
        }
        catch (LoginFailedException e)
        {
            await RefuseAsync(visit, method, e);
            return false;
        }
    }

    private Task RefuseAsync(Visit visit, string method, LoginFailedException refusal)
    {
        string from = AuditText.AddressOf(visit.Call.Connection.RemoteIpAddress);
        view.People.CountTry(method, refusal.Failure);
        view.Context.Audit.AddRefusedLogin("dashboard", refusal.Who, from, refusal.Message);
        view.Context.WarnOfConnection($"a login from {from} has failed");
        string sentence = $"{char.ToUpperInvariant(refusal.Message[0])}{refusal.Message[1..]}.";
        (int status, string text) = refusal.Failure switch
        {
            LoginFailure.Unavailable => (503, "The provider cannot be used now. The audit log tells an operator why."),
            LoginFailure.Throttled => (429, sentence),
            _ => (401, sentence),
        };
        return PageRenderer.RenderAsync(visit with { Message = text }, typeof(Pages.Login), status);
    }
}
