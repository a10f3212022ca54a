using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>The clients that <c>tests/system/clients/newest-s3</c> installs. Their steps are in
/// <c>Kit/s3-clients</c>.</summary>
[Collection(ClusterCollection.Name)]
[Trait("Clients", "newer")]
public sealed class NewestS3ClientTests(ClusterFixture cluster)
{
    [TheoryWith("aws", "python-s3", "node-s3", "mc", "curl", "jq")]
    [InlineData("aws")]
    [InlineData("boto3")]
    [InlineData("aws-sdk-js")]
    [InlineData("mc")]
    public Task AClientThatSendsChecksumsWorksWithAndWithoutTls(string client) => RunBothWaysAsync(client);

    [TheoryWith("rclone", "restic", "s5cmd", "node-s3", "curl")]
    [Trait("Length", "long")]
    [InlineData("rclone")]
    [InlineData("rclone-for-minio")]
    [InlineData("restic")]
    [InlineData("s5cmd")]
    [InlineData("minio-js")]
    public Task AClientWorksWithAndWithoutTls(string client) => RunBothWaysAsync(client);

    private static async Task WriteCertificateAsync(string certificateFile, string keyFile)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=gateway", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 certificate = request.CreateSelfSigned(now.AddHours(-1), now.AddDays(1));
        await File.WriteAllTextAsync(certificateFile, certificate.ExportCertificatePem());
        await File.WriteAllTextAsync(keyFile, key.ExportPkcs8PrivateKeyPem());
    }

    private async Task RunBothWaysAsync(string client)
    {
        await cluster.WholeAsync();
        (string certificate, string key) = (cluster.TempFile("s3.pem"), cluster.TempFile("s3.key"));
        await WriteCertificateAsync(certificate, key);
        using SecondS3Gateway secure = await SecondS3Gateway.StartAsync(
            cluster,
            ["--certificate", certificate, "--certificate-key", key]
        );
        await Task.WhenAll(
            RunAsync(client, $"{client}-plain", cluster.S3, ""),
            RunAsync(client, $"{client}-tls", $"https://{secure.Address}", certificate)
        );
    }

    private async Task RunAsync(string client, string bucket, string address, string certificate)
    {
        string folder = cluster.TempFile(bucket);
        Directory.CreateDirectory($"{folder}/in/deep");
        string hash = await TestFiles.RandomAsync($"{folder}/in/big", 17_900_001, 1);
        await TestFiles.RandomAsync($"{folder}/in/small", 200_001, 2);
        await TestFiles.RandomAsync($"{folder}/in/deep/a b+c ü", 3, 3);
        await TestFiles.RandomAsync($"{folder}/in/empty", 0, 4);
        Dictionary<string, string> environment = new(cluster.AwsEnvironment)
        {
            ["S3"] = address,
            ["BUCKET"] = bucket,
            ["CERTIFICATE"] = certificate,
        };
        string steps = Path.Combine(cluster.Root, "tests/Storage.EndToEnd.Tests/Kit/s3-clients/run");
        (await Tool.RunAsync(environment, "env", "--chdir", folder, steps, client)).Expect();
        Directory.Delete(folder, recursive: true);

        // restic's objects are its own, and it has checked them.
        if (client != "restic")
        {
            using AmazonS3Client s3 = cluster.S3Client(cluster.S3);
            S3Object left = Assert.Single((await s3.ListObjectsAsync(bucket)).S3Objects);
            Assert.Contains("-", left.ETag, StringComparison.Ordinal);
            using GetObjectResponse big = await s3.GetObjectAsync(bucket, "big");
            Assert.Equal(hash, Convert.ToHexString(await SHA256.HashDataAsync(big.ResponseStream)));
            await s3.DeleteObjectAsync(bucket, "big");
        }
    }
}
