using Storage.Backup;
using Storage.S3Client;
using Storage.S3Client.Credentials;
using Storage.Tests.Kit.Stores;
using Xunit;

namespace Storage.Services.Tests;

public sealed class UntrustedStoreTests
{
    [Fact]
    public async Task AJobsErrorBlamesTheCertificateAndHidesTheStoresAddress()
    {
        using var store = new UntrustedServer();
        var address = new BucketAddress(new Uri($"https://{store.Address}"), "bucket", "us-east-1");
        using var bucket = new S3Bucket(address, "", new StoreKeys("key", "secret"), RetryPolicy.Patient, null)
        {
            Alias = "backup target store",
        };

        BackupException error = await Assert.ThrowsAsync<BackupException>(() => bucket.TryReadAsync("config", default));
        Assert.Matches("certificate is not trusted.*--ca-file", error.Message);
        Assert.DoesNotContain(store.Address, error.Message, StringComparison.Ordinal);
    }
}
