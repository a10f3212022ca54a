using System.Net;
using System.Net.Http.Headers;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Protocols.OpenIdConnect;
using Microsoft.IdentityModel.Tokens;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.S3.Sts;

namespace Storage.Daemons.Logins;

/// <summary>Logs people in by the code flow of OpenID Connect Core 1.0 §3.1 with PKCE (RFC 7636), and confirms them
/// with their refresh tokens (§12).</summary>
internal sealed class OidcClient(LoginProvider provider, TimeProvider time) : ProviderClient(provider, time)
{
    private const string ClientRefused = "it refuses the client; check its id, and whether its secret has expired";
    private const int ClientTestSeconds = 300;
    private const int RefusalKeptSeconds = 3600;

    private static readonly string[] s_usualScopes = ["profile", "email", "groups", "offline_access"];

    // Each test reads it again, and the monitor tests twice a minute.
    private volatile OpenIdConnectConfiguration? _metadata;

    private long _nextClientTestUnixSeconds;
    private long _refusedUntilUnixSeconds;

    private long NowUnixSeconds => Time.GetCheckedWallTime().ToUnixTimeSeconds();

    private string ClientId => Provider.Oidc.ClientId;

    private string GroupsClaim => Provider.Oidc.GroupsClaim is { Length: > 0 } claim ? claim : "groups";

    public override async Task<string> TestAsync(string user, CancellationToken cancellation) =>
        user.Length > 0
            ? throw Refuse("OpenID Connect cannot look a user up; leave --user out")
            : await SendAsync(UpkeepSlots, TestClientAsync, cancellation);

    /// <summary>The address at which a browser logs in.</summary>
    public async Task<string> BeginAsync(OidcChallenge challenge, CancellationToken cancellation)
    {
        OpenIdConnectConfiguration metadata = _metadata ?? await SendAsync(LoginSlots, DiscoverAsync, cancellation);
        IEnumerable<string> scopes =
            Provider.Oidc.Scopes.Count > 0 ? Provider.Oidc.Scopes : s_usualScopes.Intersect(metadata.ScopesSupported);
        byte[] hash = SHA256.HashData(Encoding.ASCII.GetBytes(challenge.Verifier));
        return QueryHelpers.AddQueryString(
            EndpointOf(metadata.AuthorizationEndpoint).AbsoluteUri,
            new Dictionary<string, string?>
            {
                ["response_type"] = "code",
                ["client_id"] = ClientId,
                ["redirect_uri"] = challenge.RedirectUri,
                ["scope"] = string.Join(' ', scopes.Prepend("openid").Distinct()),
                ["state"] = challenge.State,
                ["nonce"] = challenge.Nonce,
                ["code_challenge"] = Base64UrlEncoder.Encode(hash),
                ["code_challenge_method"] = "S256",
                ["prompt"] = Provider.Oidc.AskConsent ? "consent" : null,
                ["access_type"] = Provider.Oidc.AskConsent ? "offline" : null, // Google has no offline_access
            }
        );
    }

    /// <summary>Finds out who has logged in.</summary>
    /// <param name="challenge">From the browser's cookie.</param>
    /// <param name="query">Gives a parameter that the browser has brought back, or an empty text.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<ProviderUser> FinishAsync(
        OidcChallenge challenge,
        Func<string, string> query,
        CancellationToken cancellation
    )
    {
        string? wrong =
            !challenge.Accepts(query("state"), Time.OfMachine().GetUtcNow())
                ? "this login is too old, or began in another browser"
            : query("iss") is { Length: > 0 } issuer && issuer != Provider.Url ? "the answer is from another issuer"
            : query("code").Length == 0 ? $"the provider has refused ({string.Concat(query("error").Take(40))})"
            : null;
        return wrong is null
            ? await SendAsync(
                LoginSlots,
                (http, token) => RedeemAsync(http, challenge, query("code"), token),
                cancellation
            )
            : throw Refuse(wrong);
    }

    public override Task<IReadOnlyList<string>?> ConfirmAsync(ProviderUser user, CancellationToken cancellation) =>
        SendAsync(UpkeepSlots, (http, token) => RefreshAsync(http, user, token), cancellation);

    // The libraries throw the last three for documents that they cannot read.
    protected override bool IsProviderFault(Exception failure) =>
        failure
            is HttpRequestException
                or JsonException
                or ArgumentException
                or FormatException
                or InvalidOperationException;

    private static LoginFailedException Refuse(string why) => new(LoginFailure.Refused, why);

    private static bool RefusesClient(HttpStatusCode status, string body) =>
        body.Contains("\"invalid_client\"", StringComparison.Ordinal)
        || body.Contains("\"unauthorized_client\"", StringComparison.Ordinal)
        || (status == HttpStatusCode.Unauthorized && !body.Contains("\"invalid_grant\"", StringComparison.Ordinal));

    // Most providers check the client before the code, so a made-up code tries the secret. They log each such try, so
    // it is rare. At the others, only a real login shows that the client is refused.
    private async Task<string> TestClientAsync(HttpClient http, CancellationToken cancellation)
    {
        OpenIdConnectConfiguration metadata = await DiscoverAsync(http, cancellation);
        if (NowUnixSeconds >= _nextClientTestUnixSeconds)
        {
            Dictionary<string, string> form = new() { ["grant_type"] = "authorization_code", ["code"] = "health-test" };
            using HttpResponseMessage response = await PostGrantAsync(http, form, cancellation);
            if (RefusesClient(response.StatusCode, await response.Content.ReadAsStringAsync(cancellation)))
            {
                throw new IOException(ClientRefused);
            }

            _nextClientTestUnixSeconds = NowUnixSeconds + ClientTestSeconds;
        }

        return NowUnixSeconds >= _refusedUntilUnixSeconds
            ? $"it publishes {metadata.SigningKeys.Count} signing key(s), and has not refused the client"
            : throw new IOException(ClientRefused);
    }

    private string[]? GroupsOf(OidcClaims? claims)
    {
        if (claims?.IsElsewhere(GroupsClaim) == true)
        {
            throw Refuse(
                "you have too many groups for the provider's token. Ask an administrator to have it send only the "
                    + "groups that are assigned to this application"
            );
        }

        // Many providers let people type any address.
        return GroupsClaim == "email" && claims?.IsTrue("email_verified") != true ? null : claims?.ListOf(GroupsClaim);
    }

    private async Task<ProviderUser> RedeemAsync(
        HttpClient http,
        OidcChallenge challenge,
        string code,
        CancellationToken cancellation
    )
    {
        var form = new Dictionary<string, string>
        {
            ["grant_type"] = "authorization_code",
            ["code"] = code,
            ["redirect_uri"] = challenge.RedirectUri,
            ["code_verifier"] = challenge.Verifier,
        };
        OidcClaims tokens = await GetTokensAsync(http, form, cancellation)
            ?? throw Refuse("the provider does not take this code; log in again");
        OidcClaims id = await CheckAsync(http, tokens["id_token"] ?? throw Refuse("no ID token came"), cancellation);
        if (id["nonce"] != challenge.Nonce)
        {
            throw Refuse("the token's nonce is that of another login");
        }

        string subject = id["sub"] ?? throw Refuse("the token has no subject");
        string[]? groups = GroupsOf(id);
        OidcClaims? info =
            groups is null || id.Name is null ? await GetUserInfoAsync(http, tokens, subject, cancellation) : null;
        return new ProviderUser(subject, id.Name ?? info?.Name ?? subject, groups ?? GroupsOf(info) ?? [])
        {
            Handle = tokens["refresh_token"],
        };
    }

    private async Task<IReadOnlyList<string>?> RefreshAsync(
        HttpClient http,
        ProviderUser user,
        CancellationToken cancellation
    )
    {
        Dictionary<string, string> form = new() { ["grant_type"] = "refresh_token", ["refresh_token"] = user.Handle! };
        if (await GetTokensAsync(http, form, cancellation) is not { } tokens)
        {
            return null;
        }

        // The old token may be spent now, so the new one is kept whatever fails next.
        user.Handle = tokens["refresh_token"] ?? user.Handle;
        OidcClaims? id = tokens["id_token"] is { } text ? await CheckAsync(http, text, cancellation) : null;
        if (id is not null && id["sub"] != user.Subject)
        {
            return null;
        }

        string[]? groups = GroupsOf(id) ?? GroupsOf(await GetUserInfoAsync(http, tokens, user.Subject, cancellation));

        // Providers leave an empty claim out. But without an ID token, a missing claim says nothing about the person.
        return groups is null && id is not null ? [] : groups;
    }

    private async Task<OidcClaims> CheckAsync(HttpClient http, string text, CancellationToken cancellation)
    {
        var token = new JsonWebToken(text);
        OpenIdConnectConfiguration metadata =
            _metadata is { } known && known.SigningKeys.Any(key => key.KeyId == token.Kid)
                ? known
                : await DiscoverAsync(http, cancellation);
        TokenValidationResult result = await new JsonWebTokenHandler().ValidateTokenAsync(
            token,
            WebTokenRules.For(Provider.Url, [ClientId], metadata.SigningKeys, Time.GetCheckedWallTime().UtcDateTime)
        );
        if (!result.IsValid)
        {
            throw Refuse(
                result.Exception switch
                {
                    SecurityTokenInvalidLifetimeException => "the token has expired, or is not valid yet",
                    SecurityTokenInvalidAudienceException => "the token is for another audience",
                    SecurityTokenInvalidIssuerException => "the token is from another issuer",
                    _ => "the token is not signed by the provider",
                }
            );
        }

        var claims = new OidcClaims(Base64UrlEncoder.Decode(token.EncodedPayload));
        return (claims["azp"] ?? ClientId) == ClientId ? claims : throw Refuse("the token is for another client");
    }

    private async Task<HttpResponseMessage> PostGrantAsync(
        HttpClient http,
        Dictionary<string, string> form,
        CancellationToken cancellation
    )
    {
        OpenIdConnectConfiguration metadata = _metadata ?? await DiscoverAsync(http, cancellation);
        using var request = new HttpRequestMessage(HttpMethod.Post, EndpointOf(metadata.TokenEndpoint));
        ICollection<string> methods = metadata.TokenEndpointAuthMethodsSupported;
        if (Provider.Secret.Length == 0)
        {
            form["client_id"] = ClientId;
        }
        else if (methods.Count == 0 || methods.Contains("client_secret_basic"))
        {
            string pair = $"{Uri.EscapeDataString(ClientId)}:{Uri.EscapeDataString(Provider.Secret)}";
            request.Headers.Authorization = new("Basic", Convert.ToBase64String(Encoding.ASCII.GetBytes(pair)));
        }
        else
        {
            (form["client_id"], form["client_secret"]) = (ClientId, Provider.Secret);
        }

        request.Content = new FormUrlEncodedContent(form);
        return await http.SendAsync(request, cancellation);
    }

    // Null if the provider refuses the code or the refresh token.
    private async Task<OidcClaims?> GetTokensAsync(
        HttpClient http,
        Dictionary<string, string> form,
        CancellationToken cancellation
    )
    {
        using HttpResponseMessage response = await PostGrantAsync(http, form, cancellation);
        if (response.StatusCode is < HttpStatusCode.BadRequest or > HttpStatusCode.Forbidden)
        {
            response.EnsureSuccessStatusCode();
        }

        string body = await response.Content.ReadAsStringAsync(cancellation);
        if (response.IsSuccessStatusCode)
        {
            _refusedUntilUnixSeconds = 0;
        }
        else if (RefusesClient(response.StatusCode, body))
        {
            _refusedUntilUnixSeconds = NowUnixSeconds + RefusalKeptSeconds;
            throw new IOException(ClientRefused);
        }

        // Dex answers invalid_request to a refresh token that is revoked or superseded.
        var answer = new OidcClaims(body);
        return response.IsSuccessStatusCode ? answer
            : answer["error"] == "invalid_grant" ? null
            : answer["error"] == "invalid_request" && form.ContainsKey("refresh_token") ? null
            : throw new IOException($"it answers {answer["error"]}; check the client's id, secret and grant types");
    }

    private async Task<OidcClaims?> GetUserInfoAsync(
        HttpClient http,
        OidcClaims tokens,
        string subject,
        CancellationToken cancellation
    )
    {
        if (_metadata?.UserInfoEndpoint is not { Length: > 0 } address)
        {
            return null;
        }

        using var request = new HttpRequestMessage(HttpMethod.Get, EndpointOf(address));
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", tokens["access_token"]);
        using HttpResponseMessage response = await http.SendAsync(request, cancellation);
        var info = new OidcClaims(await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync(cancellation));
        return info["sub"] == subject ? info : throw Refuse("the provider describes another subject than its token");
    }

    private async Task<OpenIdConnectConfiguration> DiscoverAsync(HttpClient http, CancellationToken cancellation)
    {
        Uri address = EndpointOf(Provider.Url.TrimEnd('/') + "/.well-known/openid-configuration");
        var metadata = new OpenIdConnectConfiguration(await http.GetStringAsync(address, cancellation));
        if (metadata.Issuer != Provider.Url)
        {
            throw new IOException($"it calls itself '{metadata.Issuer}'; add it with exactly that issuer");
        }

        var keys = new JsonWebKeySet(await http.GetStringAsync(EndpointOf(metadata.JwksUri), cancellation));
        foreach (SecurityKey key in keys.GetSigningKeys())
        {
            metadata.SigningKeys.Add(key);
        }

        _metadata = metadata;
        return metadata.SigningKeys.Count > 0 ? metadata : throw new IOException("it publishes no signing key");
    }

    private Uri EndpointOf(string? address) =>
        Uri.TryCreate(address, UriKind.Absolute, out Uri? url)
        && (url.Scheme == "https" || (url is { Scheme: "http", IsLoopback: true } && new Uri(Provider.Url).IsLoopback))
            ? url
            : throw new IOException($"its endpoint '{address}' is no https:// address");

    // A redirect could take the client's secret to another host.
    private Task<T> SendAsync<T>(
        SemaphoreSlim slots,
        Func<HttpClient, CancellationToken, Task<T>> send,
        CancellationToken cancellation
    ) =>
        CallAsync(
            slots,
            async token =>
            {
                var handler = new SocketsHttpHandler
                {
                    AllowAutoRedirect = false,
                    UseProxy = !new Uri(Provider.Url).IsLoopback,
                    SslOptions = NewTlsOptions(),
                };
                using var http = new HttpClient(handler) { MaxResponseContentBufferSize = 1 << 20 };
                return await send(http, token);
            },
            cancellation
        );
}
