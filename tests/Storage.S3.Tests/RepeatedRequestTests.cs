using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>A request that is sent twice is not refused because of its own work, and only one of two rivals
/// wins.</summary>
public sealed class RepeatedRequestTests
{
    /// <summary>Begins an upload with one part.</summary>
    /// <returns>Its address, and the document that completes it.</returns>
    internal static async Task<(string Target, string Parts)> BeginAsync(RawClient client, string path)
    {
        string target = $"{path}?uploadId={RawClient.Find(await client.DoAsync($"POST {path}?uploads"), "UploadId")}";
        string etag = (await client.DoAsync($"PUT {target}&partNumber=1", "part")).Header("ETag");
        return (
            target,
            $"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
                + "</CompleteMultipartUpload>"
        );
    }

    [Theory]
    [InlineData("If-None-Match", false, 200)]
    [InlineData("If-Match", false, 200)]
    [InlineData("quota", false, 200)]
    [InlineData("If-None-Match", true, 412)]
    public async Task ACompletionThatIsOvertakenAtAnyStepFailsOnlyForAnotherWriter(
        string limit,
        bool isRival,
        int status
    )
    {
        for (int step = 0; ; step++)
        {
            AccountWorld world = await AccountWorld.CreateAsync();
            string[] condition = limit switch
            {
                "If-Match" => ["If-Match: " + (await world.Bob.DoAsync("PUT /box/k", "old")).Header("ETag")],
                "quota" => [],
                _ => ["If-None-Match: *"],
            };
            (string target, string parts) = await BeginAsync(world.Bob, "/box/k");
            if (limit == "quota")
            {
                await world.Admin.SetBucketQuotaAsync("box", new S3Quota(null, 1, null), default);
            }

            int first = 0;
            int operations = 0;
            var watched = new WatchedClient(world.World.Cluster);
            watched.Before = async (_, _) =>
            {
                if (operations++ == step)
                {
                    first = await (
                        isRival
                            ? world.Bob.StatusAsync("PUT /box/k", "other")
                            : world.Bob.StatusAsync("POST " + target, parts, condition)
                    );
                }
            };
            RawClient slow = world.Bob with
            {
                Gateway = new S3Gateway(
                    watched,
                    world.World.Options,
                    new TestClock(default, 1, 1000),
                    NullLogger.Instance
                ),
            };
            int second = await slow.StatusAsync("POST " + target, parts, condition);
            if (first != 200)
            {
                // It came after the last step, or found the quota's room claimed by the slow one.
                Assert.True(step > 3 && second == 200, $"step {step}: {first} and {second}");
                return;
            }

            Assert.True(second == status, $"step {step}: {second}");
        }
    }

    [Fact]
    public async Task AConditionalPutWhoseCommitIsCarriedOutTwiceSucceeds()
    {
        for (int step = 0; ; step++)
        {
            AccountWorld world = await AccountWorld.CreateAsync();
            var client = new MortalClient(world.World.Cluster, step, Fate.Repeated);
            RawClient bob = world.Bob with
            {
                Gateway = new S3Gateway(client, world.World.Options, TimeProvider.System, NullLogger.Instance),
            };
            await bob.DoAsync("PUT /box/k", "content", "If-None-Match: *");
            if (!client.IsReached)
            {
                return;
            }
        }
    }

    [Fact]
    public async Task OfSeveralRemovalsByOneTagOnlyOneSucceeds()
    {
        RawClient bob = (await AccountWorld.CreateAsync()).Bob;
        string etag = (await bob.DoAsync("PUT /box/k", "lock")).Header("ETag");
        int[] answers = await Task.WhenAll(
            Enumerable
                .Range(0, 6)
                .Select(i =>
                    Task.Run(() =>
                        bob.StatusAsync("DELETE /box/k", "", "If-Match: " + (i % 2 == 0 ? etag : etag.Trim('"')))
                    )
                )
        );
        Assert.Equal([204, 404, 404, 404, 404, 404], answers.Order());
        Assert.Equal(204, await bob.StatusAsync("DELETE /box/k", "", "If-Match: word"));
    }
}
