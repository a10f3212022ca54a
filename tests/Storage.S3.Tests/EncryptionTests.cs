using System.Security.Cryptography;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Backend;
using Storage.S3.Encryption;
using Storage.Tests.Kit.Client;
using Storage.Wire;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Encrypted objects: what lies in the cluster shows nothing, and what is read is what was written.</summary>
public sealed class EncryptionTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private static readonly byte[] s_key = RandomNumberGenerator.GetBytes(32);

    [Theory]
    [InlineData(0, true)]
    [InlineData(1, true)]
    [InlineData(4096, false)]
    [InlineData((2 << 20) + 4097, true)]
    [InlineData((2 << 20) + 4097, false)]
    public async Task AnyRangeOfAnEncryptedObjectIsReadAsItWas(int size, bool byCustomer)
    {
        string bucket = await gateway.NewBucketAsync();
        byte[] content = new byte[size]; // zeroes would be seen in the cluster
        await gateway.Client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = bucket,
                Key = "k",
                InputStream = new MemoryStream(content),
                ServerSideEncryptionMethod = byCustomer ? null : ServerSideEncryptionMethod.AES256,
                ServerSideEncryptionCustomerMethod = byCustomer ? ServerSideEncryptionCustomerMethod.AES256 : null,
                ServerSideEncryptionCustomerProvidedKey = byCustomer ? Convert.ToBase64String(s_key) : null,
            }
        );
        Assert.Equal(content, await GetAsync(bucket, "k", byCustomer, null));
        for (int at = 0; at < size; at += Math.Max(1, size / 7))
        {
            int end = Math.Min(size - 1, at + 5000);
            Assert.Equal(content[at..(end + 1)], await GetAsync(bucket, "k", byCustomer, new ByteRange(at, end)));
        }

        string id = await BucketIdAsync(bucket);
        foreach (string name in gateway.Cluster.Names(2).Where(name => name.Contains(id, StringComparison.Ordinal)))
        {
            MemoryObject chunk = gateway.Cluster.Find(2, name)!;
            var stored = new byte[Math.Min(chunk.Size, 4096)];
            chunk.Read(0, stored);
            Assert.True(stored.Count(b => b == 0) < 200 + (stored.Length / 8));
        }
    }

    [Fact]
    public async Task WithoutTheKeyThereIsNoAnswer()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.Client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = bucket,
                Key = "k",
                ContentBody = "secret",
                ServerSideEncryptionCustomerMethod = ServerSideEncryptionCustomerMethod.AES256,
                ServerSideEncryptionCustomerProvidedKey = Convert.ToBase64String(s_key),
            }
        );
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/k"));
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "HEAD", $"/{bucket}/k"));
        CopyObjectResponse copy = await gateway.Client.CopyObjectAsync(
            new CopyObjectRequest
            {
                SourceBucket = bucket,
                SourceKey = "k",
                DestinationBucket = bucket,
                DestinationKey = "plain",
                CopySourceServerSideEncryptionCustomerMethod = ServerSideEncryptionCustomerMethod.AES256,
                CopySourceServerSideEncryptionCustomerProvidedKey = Convert.ToBase64String(s_key),
            }
        );
        Assert.NotNull(copy.ETag);
        Assert.Equal("secret", await gateway.GetAsync(bucket, "plain"));
    }

    [Fact]
    public async Task ABucketEncryptsWhatNobodySaysAnythingAbout()
    {
        string bucket = await gateway.NewBucketAsync();
        const string Document =
            "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
            + "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}?encryption", body: Document));
        string upload = (await gateway.Client.InitiateMultipartUploadAsync(bucket, "k")).UploadId;
        PartETag[] parts =
        [
            await gateway.PutPartAsync(bucket, "k", upload, 1, new byte[(5 << 20) + 1]),
            await gateway.PutPartAsync(bucket, "k", upload, 2, "end"u8.ToArray()),
        ];
        await gateway.Client.CompleteMultipartUploadAsync(
            new CompleteMultipartUploadRequest
            {
                BucketName = bucket,
                Key = "k",
                UploadId = upload,
                PartETags = [.. parts],
            }
        );
        WireAnswer answer = await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k", ["Range: bytes=-4"]);
        Assert.Equal(("\0end", "AES256"), (answer.Text, answer.Header("x-amz-server-side-encryption")));
    }

    [Fact]
    public void ABlockThatWasChangedIsNoticed()
    {
        var segment = new Segment { Id = "s", Key = SegmentCipher.NewKey(s_key) };
        SegmentCipher cipher = SegmentCipher.Of(segment, s_key)!;
        var data = new byte[10_000];
        var tags = new byte[SegmentCipher.TagsOf(data.Length)];
        cipher.Encrypt(8192, data, tags);
        data[9_999] ^= 1;
        Assert.Throws<MalformedDataException>(() => cipher.Decrypt(8192, data, tags, new byte[data.Length]));
        data[9_999] ^= 1;
        Assert.Throws<MalformedDataException>(() => cipher.Decrypt(0, data, tags, new byte[data.Length]));
        var read = new byte[data.Length];
        cipher.Decrypt(8192, data, tags, read);
        Assert.Equal(new byte[data.Length], read);
        Assert.Throws<MalformedDataException>(() => SegmentCipher.Of(segment, new byte[32]));
    }

    private async Task<string> BucketIdAsync(string bucket) =>
        (
            await new Storage.S3.Buckets.BucketStore(
                new Pool(gateway.Cluster, "s3.index"),
                gateway.Options,
                TimeProvider.System
            ).OpenAsync(
                new Storage.S3.Access.BucketAccess(
                    new Storage.S3.Access.Caller(gateway.User.FullId),
                    Storage.S3.Protocol.S3Action.HeadBucket,
                    bucket
                ),
                default
            )
        ).Id;

    private async Task<byte[]> GetAsync(string bucket, string key, bool byCustomer, ByteRange? range)
    {
        using GetObjectResponse got = await gateway.Client.GetObjectAsync(
            new GetObjectRequest
            {
                BucketName = bucket,
                Key = key,
                ByteRange = range,
                ServerSideEncryptionCustomerMethod = byCustomer ? ServerSideEncryptionCustomerMethod.AES256 : null,
                ServerSideEncryptionCustomerProvidedKey = byCustomer ? Convert.ToBase64String(s_key) : null,
            }
        );
        using var copy = new MemoryStream();
        await got.ResponseStream.CopyToAsync(copy);
        return copy.ToArray();
    }
}
