using Storage.Cluster;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>The cluster's default for CORS.</summary>
public sealed class DefaultCorsTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private const string Page = "https://app.example.org";
    private const string Allowed = "Access-Control-Allow-Origin";

    [Fact]
    public async Task ItIsOffUntilItIsSetAndABucketsOwnRulesWin()
    {
        string bucket = "/" + await gateway.NewBucketAsync();
        string badlySigned = bucket + "/k?X-Amz-Algorithm=none";
        await ExpectAsync(false, Page, bucket, badlySigned, "/", "/missing");

        gateway.Cluster.SetForGateways("s3_cors_origins", "http://localhost:3000, https://*.example.org");
        await ExpectAsync(true, Page, bucket, bucket + "/missing", badlySigned, "/", "/missing");
        await ExpectAsync(false, "https://example.com", bucket, badlySigned, "/");
        WireAnswer put = await WireClient.SendAsync(gateway, "PUT", bucket + "/k", ["Origin: " + Page], "content");
        Assert.Contains("ETag", put.Header("Access-Control-Expose-Headers"), StringComparison.Ordinal);
        Assert.Equal(403, await new RawClient(gateway.Gateway).StatusAsync($"GET {bucket}/k", "", "Origin: " + Page));

        await RawClient
            .Of(gateway.Gateway, gateway.User)
            .DoAsync(
                $"PUT {bucket}?cors",
                "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedHeader>*</AllowedHeader>"
                    + "<AllowedOrigin>https://example.com</AllowedOrigin></CORSRule></CORSConfiguration>"
            );
        await ExpectAsync(false, Page, bucket, badlySigned);
        await ExpectAsync(true, "https://example.com", bucket, badlySigned);
    }

    [Theory]
    [InlineData("app.example.org")]
    [InlineData("https://app.example.org/")]
    [InlineData("https://App.example.org")]
    [InlineData("https://*.*.org")]
    [InlineData("*,")]
    public void AnOriginThatNoBrowserSendsIsRefused(string value) =>
        Assert.NotNull(KnownSettings.CorsOrigins.Judge(value));

    private async Task ExpectAsync(bool isAllowed, string origin, params string[] targets)
    {
        string[] asking =
        [
            "Origin: " + origin,
            "Access-Control-Request-Method: GET",
            "Access-Control-Request-Headers: authorization",
        ];
        string expected = isAllowed ? origin : "";
        foreach (string target in targets)
        {
            WireAnswer preflight = await WireClient.SendAsync(gateway, "OPTIONS", target, asking);
            WireAnswer answer = await WireClient.SendAsync(gateway, "GET", target, asking[..1]);
            Assert.Equal(
                (target, isAllowed, expected, expected),
                (target, preflight.Status == 200, preflight.Header(Allowed), answer.Header(Allowed))
            );
        }
    }
}
