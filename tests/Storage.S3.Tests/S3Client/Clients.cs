using System.Text;
using Storage.S3Client.Credentials;
using Storage.Tests.Kit.Stores;

namespace Storage.S3Client.Tests;

internal static class Clients
{
    private static readonly HttpMessageInvoker s_http = StoreClient.NewConnections(usesProxy: false, Encoding.UTF8);

    internal static StoreClient Client(this LoopbackServer to, RetryPolicy? policy = null, TimeProvider? time = null) =>
        new(
            s_http,
            new BucketAddress(to.Endpoint, "bucket", "us-east-1"),
            new StoreKeys("key", "secret", "token"),
            policy ?? QuickRetries.Few,
            time ?? TimeProvider.System
        );
}
