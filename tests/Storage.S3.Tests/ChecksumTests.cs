using System.Security.Cryptography;
using System.Text;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.Coding;
using Storage.S3.Authentication;
using Storage.S3.Protocol;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Additional checksums, of single uploads and of objects in parts.</summary>
public sealed class ChecksumTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private const string SignedTrailer = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER";

    [Theory]
    [InlineData("CRC32", "y/Q5Jg==")]
    [InlineData("CRC32C", "4waSgw==")]
    [InlineData("CRC64NVME", "rosUhgp5mIg=")]
    public void TheCheckValuesOfTheCatalogueComeOut(string algorithm, string expected)
    {
        using var checksum = ChecksumVerifier.Begin(algorithm);
        checksum.Append("1234"u8);
        checksum.Append("56789"u8);
        checksum.Verify();
        Assert.Equal(expected, checksum.Value);
    }

    [Theory]
    [InlineData("xxhash64", "70bbN1HY6Zk=")]
    [InlineData("xxhash3", "LQaABTjTlMI=")]
    [InlineData("xxhash128", "maoG0wFHmNhgAcMkRo1Jfw==")]
    public async Task TheXxHashOfNothingFitsOnlyNothing(string algorithm, string value)
    {
        string target = $"/{await gateway.NewBucketAsync()}/k";
        string[] headers = [$"x-amz-checksum-{algorithm}: {value}"];
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", target, headers));
        Assert.Equal(400, await WireClient.StatusAsync(gateway, "PUT", target, headers, "something"));
    }

    [Theory]
    [InlineData((1 << 20) + 1)]
    [InlineData((9 << 20) + 4321)]
    public async Task TheMd5OfALongBodyCoversItsPiecesInOrder(int length)
    {
        string bucket = await gateway.NewBucketAsync();
        byte[] content = RandomNumberGenerator.GetBytes(length);
        byte[] md5 = MD5.HashData(content);
        Task<PutObjectResponse> PutAsync(string key) =>
            gateway.Client.PutObjectAsync(
                new PutObjectRequest
                {
                    BucketName = bucket,
                    Key = key,
                    InputStream = new MemoryStream(content),
                    MD5Digest = Convert.ToBase64String(md5),
                }
            );

        Assert.Equal($"\"{Convert.ToHexStringLower(md5)}\"", (await PutAsync("right")).ETag);
        Assert.Equal(content, await gateway.GetBytesAsync(bucket, "right"));

        content[^1] ^= 1;
        AmazonS3Exception error = await Assert.ThrowsAnyAsync<AmazonS3Exception>(() => PutAsync("wrong"));
        Assert.Equal("BadDigest", error.ErrorCode);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(1000)]
    [InlineData(65_537)]
    public void TwoChecksumsJoinToThatOfTheWhole(int split)
    {
        byte[] data = new byte[65_537];
        new Random(7).NextBytes(data);
        foreach (ReflectedCrc crc in (ReflectedCrc[])[ReflectedCrc.Crc32, ReflectedCrc.Crc32C, ReflectedCrc.Crc64Nvme])
        {
            Assert.Equal(
                crc.Compute(data),
                crc.Join(crc.Compute(data.AsSpan(0, split)), crc.Compute(data.AsSpan(split)), data.Length - split)
            );
        }
    }

    [Theory]
    [InlineData("CRC32", "FULL_OBJECT")]
    [InlineData("CRC32C", "FULL_OBJECT")]
    [InlineData("CRC64NVME", "FULL_OBJECT")]
    [InlineData("CRC32", "COMPOSITE")]
    [InlineData("SHA256", "COMPOSITE")]
    public async Task AnObjectInPartsHasTheChecksumItWasBegunWith(string algorithm, string type)
    {
        string bucket = await gateway.NewBucketAsync();
        byte[][] parts = [RandomNumberGenerator.GetBytes(5 << 20), RandomNumberGenerator.GetBytes(12_345)];
        byte[][] sums = [.. parts.Select(part => Convert.FromBase64String(Sum(algorithm, part)))];
        string expected =
            type == "FULL_OBJECT"
                ? Sum(algorithm, [.. parts.SelectMany(part => part)])
                : Sum(algorithm, [.. sums.SelectMany(sum => sum)]);
        string[] headers = [$"x-amz-checksum-algorithm: {algorithm}", $"x-amz-checksum-type: {type}"];
        WireAnswer begun = await WireClient.SendAsync(gateway, "POST", $"/{bucket}/k?uploads", headers);
        string upload = begun.Text.Split("<UploadId>")[1].Split('<')[0];
        var document = new StringBuilder("<CompleteMultipartUpload>");
        for (int i = 0; i < parts.Length; i++)
        {
            using WireClient client = await WireClient.ConnectAsync(gateway);
            await client.SendHeadAsync("PUT", $"/{bucket}/k?partNumber={i + 1}&uploadId={upload}", parts[i].Length);
            await client.SendAsync(parts[i]);
            string etag = (await client.ReadAsync()).Header("ETag");
            document.Append($"<Part><PartNumber>{i + 1}</PartNumber><ETag>{etag}</ETag></Part>");
        }

        document.Append("</CompleteMultipartUpload>");
        string header = ChecksumVerifier.HeaderOf(algorithm);
        string target = $"/{bucket}/k?uploadId={upload}";
        string[] wrongSum = [$"{header}: {Sum(algorithm, [1])}"];
        WireAnswer wrong = await WireClient.SendAsync(gateway, "POST", target, wrongSum, document.ToString());
        Assert.Contains("<Code>BadDigest</Code>", wrong.Text, StringComparison.Ordinal);
        string[] rightSum = [$"{header}: {expected}", $"x-amz-checksum-type: {type}"];
        WireAnswer done = await WireClient.SendAsync(gateway, "POST", target, rightSum, document.ToString());
        Assert.Equal(200, done.Status);
        WireAnswer head = await WireClient.SendAsync(gateway, "HEAD", $"/{bucket}/k", ["x-amz-checksum-mode: ENABLED"]);
        Assert.Equal(type == "FULL_OBJECT" ? expected : expected + "-2", head.Header(header));
        Assert.Equal(type, head.Header("x-amz-checksum-type"));
    }

    [Theory]
    [InlineData("full_object", 200)]
    [InlineData("composite", 400)] // CRC64NVME gives none
    [InlineData("whatever", 400)]
    public async Task TheTypeOfAChecksumIsKnownWhenAnUploadIsCompleted(string type, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        WireAnswer begun = await WireClient.SendAsync(gateway, "POST", $"/{bucket}/k?uploads", []);
        string target = $"/{bucket}/k?uploadId={begun.Text.Split("<UploadId>")[1].Split('<')[0]}";
        WireAnswer part = await WireClient.SendAsync(gateway, "PUT", target + "&partNumber=1", [], "x");
        string document =
            $"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
            + $"<ETag>{part.Header("ETag")}</ETag></Part></CompleteMultipartUpload>";
        string[] headers =
        [
            $"{ChecksumVerifier.HeaderOf("CRC64NVME")}: {Sum("CRC64NVME", "x"u8.ToArray())}",
            $"x-amz-checksum-type: {type}",
        ];
        Assert.Equal(status, (await WireClient.SendAsync(gateway, "POST", target, headers, document)).Status);
        if (status == 200)
        {
            WireAnswer head = await WireClient.SendAsync(
                gateway,
                "HEAD",
                $"/{bucket}/k",
                ["x-amz-checksum-mode: ENABLED"]
            );
            Assert.Equal("FULL_OBJECT", head.Header("x-amz-checksum-type"));
        }
    }

    [Theory]
    [InlineData("SHA512")]
    [InlineData("MD5")]
    [InlineData("CRC64NVME")]
    public async Task AWrongChecksumKeepsTheObjectOut(string algorithm)
    {
        string bucket = await gateway.NewBucketAsync();
        string header = ChecksumVerifier.HeaderOf(algorithm);
        Assert.Equal(
            400,
            await WireClient.StatusAsync(
                gateway,
                "PUT",
                $"/{bucket}/k",
                [$"{header}: {Sum(algorithm, "y"u8.ToArray())}"],
                "x"
            )
        );
        Assert.Equal(
            200,
            await WireClient.StatusAsync(
                gateway,
                "PUT",
                $"/{bucket}/k",
                [$"{header}: {Sum(algorithm, "x"u8.ToArray())}"],
                "x"
            )
        );
    }

    [Fact]
    public async Task TheSdkChecksWhatItUploadsInParts()
    {
        string bucket = await gateway.NewBucketAsync();
        var request = new InitiateMultipartUploadRequest
        {
            BucketName = bucket,
            Key = "k",
            ChecksumAlgorithm = ChecksumAlgorithm.CRC32,
            ChecksumType = ChecksumType.FULL_OBJECT,
        };
        string upload = (await gateway.Client.InitiateMultipartUploadAsync(request)).UploadId;
        PartETag part = await gateway.PutPartAsync(bucket, "k", upload, 1, "parts"u8.ToArray());
        CompleteMultipartUploadResponse done = await gateway.Client.CompleteMultipartUploadAsync(
            new CompleteMultipartUploadRequest
            {
                BucketName = bucket,
                Key = "k",
                UploadId = upload,
                PartETags = [part],
                ChecksumCRC32 = Sum("CRC32", "parts"u8.ToArray()),
            }
        );
        Assert.Equal(Sum("CRC32", "parts"u8.ToArray()), done.ChecksumCRC32);
        Assert.Equal("parts", await gateway.GetAsync(bucket, "k"));
    }

    [Fact]
    public async Task TheSdkSignsItsTrailer()
    {
        string bucket = await gateway.NewBucketAsync();
        byte[] content = RandomNumberGenerator.GetBytes(200_001);
        using AmazonS3Client client = gateway.NewClient(gateway.User.Keys[0].AccessKey, gateway.User.Keys[0].SecretKey);
        string way = "";
        client.AfterResponseEvent += (_, answer) =>
            way = ((WebServiceResponseEventArgs)answer).RequestHeaders["x-amz-content-sha256"];
        PutObjectResponse stored = await client.PutObjectAsync(
            new PutObjectRequest
            {
                BucketName = bucket,
                Key = "k",
                InputStream = new MemoryStream(content),
            }
        );
        Assert.Equal((SignedTrailer, Sum("CRC32", content)), (way, stored.ChecksumCRC32));
        Assert.Equal(content, await gateway.GetBytesAsync(bucket, "k"));
    }

    [Theory]
    [InlineData("\r\n", true, 200)] // AWS's SDKs
    [InlineData("\n\r\n", true, 200)] // MinIO's SDK for Go
    [InlineData("\n\r\n", false, 403)]
    public async Task ASignedTrailerMayHaveAnEmptyLineBeforeItsSignature(string lineEnd, bool isIntact, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        using WireClient client = await WireClient.ConnectAsync(gateway);
        string trailer = "x-amz-checksum-crc32c:4waSgw==";
        string[] headers =
        [
            "x-amz-trailer: x-amz-checksum-crc32c",
            "x-amz-decoded-content-length: 9",
            "Transfer-Encoding: chunked",
        ];
        string head = client.HeadOf("PUT", $"/{bucket}/k", null, headers, payload: SignedTrailer);
        string body =
            $"9;chunk-signature={client.SignNext("PAYLOAD", "", "123456789")}\r\n123456789\r\n"
            + $"0;chunk-signature={client.SignNext("PAYLOAD", "", "")}\r\n{trailer}{lineEnd}"
            + $"x-amz-trailer-signature:{client.SignNext("TRAILER", isIntact ? trailer + "\n" : "")}\r\n\r\n";
        await client.SendAsync(Encoding.ASCII.GetBytes($"{head}{body.Length:x}\r\n{body}\r\n0\r\n\r\n"));
        Assert.Equal(status, (await client.ReadAsync()).Status);
        WireAnswer stored = await WireClient.SendAsync(gateway, "GET", $"/{bucket}/k");
        Assert.Equal(isIntact, stored.Text == "123456789");
    }

    [Theory]
    [InlineData("x-amz-checksum-adler32", "adler32", 501)]
    [InlineData("x-amz-checksum-crc32c,x-amz-checksum-adler32", "adler32", 400)]
    [InlineData("x-amz-checksum-crc32c", "sha1", 400)]
    [InlineData("", "crc32c", 400)]
    public async Task ATrailersChecksumThatIsNotCheckedIsRefusedByName(string announced, string named, int status)
    {
        string bucket = await gateway.NewBucketAsync();
        using WireClient client = await WireClient.ConnectAsync(gateway);
        string body =
            $"9\r\n123456789\r\n0\r\nx-amz-checksum-crc32c:4waSgw==\r\nx-amz-checksum-{named}:AAAAAA==\r\n\r\n";
        string[] headers = [$"x-amz-trailer: {announced}", "x-amz-decoded-content-length: 9"];
        const string Way = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";
        string head = client.HeadOf("PUT", $"/{bucket}/k", body.Length, headers, payload: Way);
        await client.SendAsync(Encoding.ASCII.GetBytes(head + body));
        WireAnswer answer = await client.ReadAsync();
        Assert.Equal(status, answer.Status);
        Assert.Contains(named, answer.Text, StringComparison.Ordinal);
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}/k"));
    }

    private static string Sum(string algorithm, byte[] data)
    {
        using var checksum = ChecksumVerifier.Begin(algorithm);
        checksum.Append(data);
        checksum.Verify();
        return checksum.Value;
    }
}
