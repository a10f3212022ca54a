using System.Net;
using System.Text.Json.Nodes;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>The steps of the model of buckets in which accounts come and go. Each one gets the names of the one before:
/// user, bucket and pool. It must inherit nothing, and the model's bucket must not suffer when it leaves.</summary>
internal sealed class BucketAccountSteps(ModelRun run, ClusterFixture cluster, BucketModel model, ModelBill bill)
{
    private const string Guest = "model-guest";
    private const string Bucket = "model-guests";
    private const string Pool = "model-guests";

    private readonly List<AWSCredentials> _formerKeys = [];

    /// <summary>Runs a command that prints a pair of keys.</summary>
    public static async Task<BasicAWSCredentials> MakeKeysAsync(ClusterFixture cluster, params string[] command)
    {
        JsonNode made = JsonNode.Parse((await cluster.StorageAsync([.. command, "--json"])).Expect().Output)!;
        return new BasicAWSCredentials((string)made["access_key"]!, (string)made["secret_key"]!);
    }

    /// <summary>An account comes, copies a version that the model's owner shares with it, and goes.</summary>
    public async Task ComeAndGoAsync(ModelVersion shared)
    {
        BasicAWSCredentials keys = await MakeKeysAsync(cluster, "s3", "user", "create", Guest);
        using AmazonS3Client guest = ClusterFixture.S3Client(cluster.S3, keys);
        await ExpectNothingInheritedAsync(guest, shared);

        await guest.PutBucketAsync(Bucket);
        await RunAsync("pool", "create", Pool, "--redundancy", "3", "--application", "object", "--pg-num", "2");
        await RunAsync("s3", "bucket", "set-pool", Bucket, Pool);
        var requests = new BucketRequests(Bucket, bytes => bill.Add(Guest, bytes));
        var own = new ModelVersion("own", run.Bytes(run.Random.Next(100_000, 300_000)));
        await requests.PutAsync(guest, own);
        await ShareAsync();
        await requests.CopyAsync(guest, model.Name, shared, new ModelVersion("copy", shared.Content));
        if (run.IsSoak)
        {
            await bill.CheckSpaceAsync(() =>
                Task.FromResult(new Dictionary<string, long> { [Guest] = own.Content!.Length + shared.Content!.Length })
            );
            await ReplaceKeyAsync(guest);
            await bill.CheckTransfersAsync();
        }

        await LeaveAsync(guest);
        _formerKeys.Add(keys);
        await model.CheckAsync(shared);
    }

    private async Task ExpectNothingInheritedAsync(AmazonS3Client guest, ModelVersion shared)
    {
        bill.BeginAnew(Guest);
        await bill.ConfirmAsync();
        Assert.Empty((await guest.ListBucketsAsync()).Buckets ?? []);

        // The policy that names the former account is still there, and a gateway may still have its keys in a cache.
        Assert.Equal(
            HttpStatusCode.Forbidden,
            await BucketModel.StatusAsync(guest.GetObjectMetadataAsync(model.Name, shared.Key, shared.Id))
        );
        foreach (AWSCredentials keys in _formerKeys.TakeLast(2))
        {
            await AwaitRefusalAsync(keys);
        }
    }

    private Task<PutBucketPolicyResponse> ShareAsync() =>
        model.AnyGateway.PutBucketPolicyAsync(
            model.Name,
            $$"""
            {"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
             "Principal": {"AWS": "arn:aws:iam::{{Guest}}:root"},
             "Action": ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging", "s3:GetObjectVersionTagging"],
             "Resource": "arn:aws:s3:::{{model.Name}}/*"}]}
            """
        );

    // A second key comes and goes, and the first one is none the worse.
    private async Task ReplaceKeyAsync(AmazonS3Client guest)
    {
        BasicAWSCredentials second = await MakeKeysAsync(cluster, "s3", "key", "create", Guest);
        using AmazonS3Client other = ClusterFixture.S3Client(cluster.S3, second);
        await other.GetObjectMetadataAsync(Bucket, "own");
        await RunAsync("s3", "key", "rm", Guest, second.GetCredentials().AccessKey);
        await AwaitRefusalAsync(second);
        await guest.GetObjectMetadataAsync(Bucket, "own");
    }

    private async Task LeaveAsync(AmazonS3Client guest)
    {
        await ExpectRefusalAsync("s3", "user", "rm", Guest);
        await ExpectRefusalAsync("pool", "rm", Pool, "--yes-i-really-mean-it");
        foreach (string key in (string[])["own", "copy"])
        {
            using GetObjectResponse got = await guest.GetObjectAsync(Bucket, key);
            await got.ResponseStream.CopyToAsync(Stream.Null);
            bill.Add(Guest, new Transfers(Out: got.ContentLength));
            await guest.DeleteObjectAsync(Bucket, key);
        }

        await guest.DeleteBucketAsync(Bucket);
        await RunAsync("pool", "rm", Pool, "--now", "--yes-i-really-mean-it");
        await RunAsync("s3", "user", "rm", Guest);
    }

    private async Task AwaitRefusalAsync(AWSCredentials keys)
    {
        using AmazonS3Client former = ClusterFixture.S3Client(cluster.S3, keys);
        await ModelRun.WaitAsync("the end of a key", async () =>
            await BucketModel.StatusAsync(former.ListBucketsAsync()) == HttpStatusCode.Forbidden
        );
    }

    private async Task RunAsync(params string[] command)
    {
        run.Note(string.Join(' ', command));
        (await cluster.StorageAsync(command)).Expect();
    }

    private async Task ExpectRefusalAsync(params string[] command) =>
        Assert.Equal(1, (await cluster.StorageAsync(command)).ExitCode);
}
