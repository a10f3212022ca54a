using Microsoft.IdentityModel.Tokens;

namespace Storage.S3.Sts;

/// <summary>What STS and the dashboard's login ask of a token of OpenID Connect.</summary>
public static class WebTokenRules
{
    private static readonly TimeSpan s_skew = TimeSpan.FromMinutes(1);

    // No HMAC: its key would be a public one.
    private static readonly string[] s_algorithms = "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512".Split(' ');

    /// <summary>Asks for the issuer, one of the audiences, a signature by one of the keys, and a lifetime that
    /// includes a time in UTC, give or take a minute.</summary>
    public static TokenValidationParameters For(
        string issuer,
        IEnumerable<string> audiences,
        IEnumerable<SecurityKey> keys,
        DateTime now
    ) =>
        new()
        {
            ValidIssuer = issuer,
            ValidAudiences = audiences,
            IgnoreTrailingSlashWhenValidatingAudience = false,
            ValidAlgorithms = s_algorithms,
            IssuerSigningKeys = keys,
            LifetimeValidator = (from, until, _, _) => until > now - s_skew && !(from > now + s_skew),
        };
}
