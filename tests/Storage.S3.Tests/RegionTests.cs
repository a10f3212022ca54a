using System.Text;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Authentication;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Requests may name any region, until the operator fixes one.</summary>
public sealed class RegionTests
{
    [Theory]
    [InlineData(null, "auto", 200)]
    [InlineData(null, "eu-central-1", 200)]
    [InlineData(null, "a-name-of-more-than-sixty-three-characters-is-no-region-anywhere", 400)]
    [InlineData("eu-central-1", "eu-central-1", 200)]
    [InlineData("eu-central-1", "us-east-1", 400)]
    public async Task EachWayToNameARegionObeysTheSetting(string? only, string named, int status)
    {
        TwoAccounts accounts = await TwoAccounts.CreateAsync();
        if (only is not null)
        {
            accounts.World.Cluster.SetForGateways("s3_region", only);
        }

        RawClient client = accounts.Owner with { Region = named };
        Assert.Equal(status, await client.StatusAsync("PUT /box/k", "content"));
        Assert.Equal(status, await accounts.Anonymous.StatusAsync("GET " + client.Presign("GET", "/box/k")));
        Assert.Equal(status == 200 ? 204 : status, await PostAsync(client));

        string location = $"<LocationConstraint>{named}</LocationConstraint>";
        client = client with { Region = only ?? "us-east-1" };
        Assert.Equal(
            status,
            await client.StatusAsync("PUT /new", $"<CreateBucketConfiguration>{location}</CreateBucketConfiguration>")
        );
    }

    [Fact]
    public async Task ClientsAreToldTheFixedRegion()
    {
        (S3World world, RawClient owner, _) = await TwoAccounts.CreateAsync();
        world.Cluster.SetForGateways("s3_region", "home");
        Assert.Equal("home", RawClient.Find(await owner.SendAsync("GET /box?location"), "Region"));
        owner = owner with { Region = "home" };
        Assert.Contains(">home<", (await owner.DoAsync("GET /box?location")).Text, StringComparison.Ordinal);
        Assert.Equal("home", (await owner.DoAsync("HEAD /box")).Header("x-amz-bucket-region"));
    }

    [Fact]
    public async Task ChunksAreCheckedByTheRegionOfTheirRequest()
    {
        RawClient owner = (await TwoAccounts.CreateAsync()).Owner;
        using var sdk = new AmazonS3Client(
            new BasicAWSCredentials(owner.AccessKey, owner.Secret),
            new AmazonS3Config
            {
                ServiceURL = "http://s3.test",
                ForcePathStyle = true,
                AuthenticationRegion = "eu-central-1",
                MaxErrorRetry = 0,
                HttpClientFactory = new InProcessHandler.Factory(owner.Gateway),
            }
        );
        string content = new('c', 200_000);
        await sdk.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = "box",
                Key = "k",
                ContentBody = content,
                UseChunkEncoding = true,
            }
        );
        Assert.Equal(content, (await owner.DoAsync("GET /box/k")).Text);
    }

    private static Task<int> PostAsync(RawClient signer)
    {
        DateTime now = DateTime.UtcNow;
        var form = new Dictionary<string, string>
        {
            ["key"] = "form",
            ["x-amz-algorithm"] = "AWS4-HMAC-SHA256",
            ["x-amz-credential"] = $"{signer.AccessKey}/{now:yyyyMMdd}/{signer.Region}/s3/aws4_request",
            ["x-amz-date"] = $"{now:yyyyMMdd'T'HHmmss'Z'}",
        };
        string fields = string.Concat(form.Select(field => $$""",{"{{field.Key}}":"{{field.Value}}"}"""));
        string policy = $$"""{"expiration":"{{now.AddHours(1):s}}Z","conditions":[{"bucket":"box"}{{fields}}]}""";
        form["policy"] = Convert.ToBase64String(Encoding.UTF8.GetBytes(policy));
        byte[] key = SignatureV4.KeyOf(signer.Secret, $"{now:yyyyMMdd}", signer.Region, "s3");
        form["x-amz-signature"] = SignatureV4.Sign(key, form["policy"]);
        form["file"] = "content";
        string body = string.Concat(
            form.Select(one => $"--edge\r\nContent-Disposition: form-data; name=\"{one.Key}\"\r\n\r\n{one.Value}\r\n")
        );
        return new RawClient(signer.Gateway).StatusAsync(
            "POST /box",
            body + "--edge--\r\n",
            "Content-Type: multipart/form-data; boundary=edge"
        );
    }
}
