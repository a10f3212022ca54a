using System.Text.Json.Nodes;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>S3 sessions of an account that is not the bystander's, each on a new bucket, with requests of IAM, STS and
/// SNS between.</summary>
internal sealed class S3Fuzzer(FuzzedCluster cluster) : IFuzzer
{
    // Locks and policies keep a session's bucket from being removed, and an account has only so many.
    private const int SessionsPerAccount = 50;

    private JsonNode _account = new JsonObject();
    private int _sessions;

    public async Task RunAsync(Session session)
    {
        if (_sessions++ % SessionsPerAccount == 0)
        {
            _account = await cluster.JsonAsync("s3", "user", "create", $"account{_sessions}");
        }

        var account = new S3Account(
            cluster.PortOf("s3"),
            (string)_account["id"]!,
            (string)_account["access_key"]!,
            (string)_account["secret_key"]!
        );
        var s3 = new S3Requests(session.Random, account, $"bucket-{_sessions}");
        var iam = new IamRequests(session.Random, account, cluster.SinkPort);
        foreach (HttpCall call in s3.Beginning())
        {
            s3.Learn(await call.SendAsync());
        }

        for (int i = 0; i < 100; i++)
        {
            HttpAnswer answer = await (session.Random.OneIn(5) ? iam.Next() : s3.Next()).FuzzAsync(session);
            s3.Learn(answer);
            iam.Learn(answer);
            if (answer.Find("<Code>(SignatureDoesNotMatch)<") is { } refusal)
            {
                session.Count(refusal);
            }
        }
    }
}
