using System.Buffers.Text;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Daemons.Logins;

/// <summary>The secrets of one login by OpenID Connect. All are derived from a cookie with a key of this process. So
/// they are bound to one browser and one provider, and a login that is never finished takes no memory.</summary>
/// <param name="provider">The provider's name.</param>
/// <param name="redirectUri">Where the provider sends the browser back to.</param>
/// <param name="cookie">From <see cref="NewCookie"/>, as the browser has sent it.</param>
public sealed class OidcChallenge(string provider, string redirectUri, string cookie)
{
    private static readonly byte[] s_key = RandomNumberGenerator.GetBytes(32);

    /// <summary>How long a person may take at the provider.</summary>
    public static TimeSpan Lifetime { get; } = TimeSpan.FromMinutes(10);

    internal string Provider => provider;

    internal string RedirectUri => redirectUri;

    internal string State => Derive("state");

    internal string Nonce => Derive("nonce");

    internal string Verifier => Derive("verifier");

    /// <summary>Makes the cookie for a login that begins now.</summary>
    public static string NewCookie(DateTimeOffset now) =>
        $"{(now + Lifetime).ToUnixTimeSeconds()}.{RandomNumberGenerator.GetHexString(64)}";

    internal bool Accepts(string state, DateTimeOffset now) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(state), Encoding.UTF8.GetBytes(State))
        && long.TryParse(cookie.Split('.')[0], CultureInfo.InvariantCulture, out long ends)
        && now.ToUnixTimeSeconds() < ends;

    private string Derive(string purpose) =>
        Base64Url.EncodeToString(HMACSHA256.HashData(s_key, Encoding.UTF8.GetBytes($"{purpose} {provider} {cookie}")));
}
