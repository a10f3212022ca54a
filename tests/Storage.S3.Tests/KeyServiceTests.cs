using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Encryption;
using Storage.S3.Kms;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Encryption with keys of the key service (SSE-KMS).</summary>
public sealed class KeyServiceTests
{
    private const string Bucket = "bucket";

    [Fact]
    public async Task AKeyThatIsRotatedStillReadsWhatItEncrypted()
    {
        S3World world = await S3World.CreateAsync();
        KeyService keys = Keys(world);
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await keys.CreateAsync("invoices", default);
        await PutAsync(client, "old", "arn:aws:kms:us-east-1:1:key/invoices");
        ServiceKey rotated = await keys.RotateAsync("invoices", default);
        Assert.Equal(2, rotated.Version);
        using AmazonS3Client other = world.Gateway();
        await PutAsync(other, "new", "invoices");
        using AmazonS3Client third = world.Gateway();
        foreach (string key in (string[])["old", "new"])
        {
            Assert.Equal(key, await S3World.ReadAsync(third, Bucket, key));
            GetObjectMetadataResponse head = await third.GetObjectMetadataAsync(Bucket, key);
            Assert.Equal(
                (ServerSideEncryptionMethod.AWSKMS, "invoices"),
                (head.ServerSideEncryptionMethod, head.ServerSideEncryptionKeyManagementServiceKeyId)
            );
        }
    }

    [Fact]
    public async Task ADisabledKeyOpensNothingUntilItIsEnabled()
    {
        S3World world = await S3World.CreateAsync();
        KeyService keys = Keys(world);
        await keys.CreateAsync("invoices", default);
        using (AmazonS3Client client = world.Gateway())
        {
            await client.PutBucketAsync(Bucket);
            await PutAsync(client, "k", "invoices");
        }

        await keys.EnableAsync("invoices", false, default);
        Assert.False(Assert.Single(await keys.ListAsync(default).ToListAsync()).IsEnabled);
        using (AmazonS3Client client = world.Gateway())
        {
            Assert.Equal("KMS.DisabledException", await ErrorAsync(() => client.GetObjectAsync(Bucket, "k")));
            Assert.Equal("KMS.DisabledException", await ErrorAsync(() => PutAsync(client, "k", "invoices")));
            Assert.Equal("KMS.NotFoundException", await ErrorAsync(() => PutAsync(client, "k", "another")));
        }

        await keys.EnableAsync("invoices", true, default);
        Assert.Equal("k", await S3World.ReadAsync(world.Gateway(), Bucket, "k"));
    }

    [Fact]
    public async Task ABucketHasAKeyForWhatNobodySaysAnythingAbout()
    {
        S3World world = await S3World.CreateAsync(1 << 10);
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await Keys(world).CreateAsync("invoices", default);
        await client.PutBucketEncryptionAsync(
            new PutBucketEncryptionRequest
            {
                BucketName = Bucket,
                ServerSideEncryptionConfiguration = new ServerSideEncryptionConfiguration
                {
                    ServerSideEncryptionRules =
                    [
                        new ServerSideEncryptionRule
                        {
                            ServerSideEncryptionByDefault = new ServerSideEncryptionByDefault
                            {
                                ServerSideEncryptionAlgorithm = ServerSideEncryptionMethod.AWSKMS,
                                ServerSideEncryptionKeyManagementServiceKeyId = "invoices",
                            },
                        },
                    ],
                },
            }
        );
        await PutAsync(client, "k", null, ServerSideEncryptionMethod.None);
        GetObjectMetadataResponse head = await client.GetObjectMetadataAsync(Bucket, "k");
        Assert.Equal("invoices", head.ServerSideEncryptionKeyManagementServiceKeyId);
        Assert.Equal("k", await S3World.ReadAsync(client, Bucket, "k"));
    }

    [Fact]
    public async Task WhoNamesNoKeyGetsTheDefaultOne()
    {
        S3World world = await S3World.CreateAsync();
        using AmazonS3Client client = world.Gateway();
        await client.PutBucketAsync(Bucket);
        await PutAsync(client, "k", null);
        Assert.Equal("k", await S3World.ReadAsync(world.Gateway(), Bucket, "k"));
        Assert.Equal("aws/s3", Assert.Single(await Keys(world).ListAsync(default).ToListAsync()).Id);
    }

    private static KeyService Keys(S3World world) => new(world.Cluster, world.Options, TimeProvider.System);

    // The object's content is its key.
    private static Task PutAsync(
        AmazonS3Client client,
        string key,
        string? keyId,
        ServerSideEncryptionMethod? method = null
    ) =>
        client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = Bucket,
                Key = key,
                ContentBody = key,
                ServerSideEncryptionMethod = method ?? ServerSideEncryptionMethod.AWSKMS,
                ServerSideEncryptionKeyManagementServiceKeyId = keyId,
            }
        );

    private static async Task<string> ErrorAsync(Func<Task> request) =>
        (await Assert.ThrowsAsync<AmazonS3Exception>(request)).ErrorCode;
}
