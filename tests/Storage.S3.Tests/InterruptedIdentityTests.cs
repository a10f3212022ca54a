using Storage.S3.Backend;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Changes of named policies and given keys meet each <see cref="Fate"/> at each of their writes.</summary>
public sealed class InterruptedIdentityTests
{
    private const string Named = "PolicyArn=arn:aws:iam::bob:policy/p";
    private const string Denying = """PolicyDocument={"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}""";

    private static readonly string[][] s_lifeOfPolicy =
    [
        ["CreatePolicy", "PolicyName=p", Denying],
        ["AttachUserPolicy", "UserName=x", Named],
        ["CreatePolicyVersion", Named, Denying],
        ["SetDefaultPolicyVersion", Named, "VersionId=v2"],
        ["DeletePolicyVersion", Named, "VersionId=v1"],
        ["DetachUserPolicy", "UserName=x", Named],
        ["DeletePolicy", Named],
    ];

    [Fact]
    public Task APolicyDeniesExactlyWhileItCountsAsAttached() =>
        AtEachWriteAsync(
            async (world, mortal, fate) =>
            {
                RawClient user = await AccountWorld.NewUserAsync(world.Bob, "x");
                RawClient owner = world.Bob with
                {
                    Gateway = new(mortal, world.World.Options, TimeProvider.System, world.Log),
                };
                bool isAttached = false;
                foreach (string[] step in s_lifeOfPolicy)
                {
                    int writes = mortal.Writes;
                    if ((await owner.TryCallAsync("iam", step[0], step[1..])).Status != 200)
                    {
                        // A step's first write decides, so it needs repeating only if that has not reached the cluster.
                        Assert.True(mortal.IsReached && fate != Fate.Repeated, $"{step[0]} has failed: {fate}");
                        owner = world.Later(world.Bob);
                        if (fate == Fate.DiesBefore && mortal.Writes == writes + 1)
                        {
                            await owner.CallAsync("iam", step[0], step[1..]);
                        }
                    }

                    isAttached ^= step[0] is "AttachUserPolicy" or "DetachUserPolicy";
                    Assert.Equal(isAttached ? 403 : 200, await world.Later(user).StatusAsync("GET /box"));
                    WireAnswer policy = await world.Bob.TryCallAsync("iam", "GetPolicy", Named);
                    Assert.Equal(step[0] == "DeletePolicy" ? 404 : 200, policy.Status);
                    Assert.Equal(isAttached, policy.Status == 200 && RawClient.Find(policy, "AttachmentCount") == "1");
                }
            }
        );

    [Fact]
    public Task AGivenKeyWorksForGoodAfterItsCallIsRepeated() =>
        AtEachWriteAsync(
            async (world, mortal, fate) =>
            {
                var pair = new AccessKeyPair("given", MinioFiles.Secret);
                var admin = new S3Admin(mortal, world.World.Options, TimeProvider.System);
                Exception? failure = await Record.ExceptionAsync(() =>
                    admin.AddKeyAsync("bob", pair, default).AsTask()
                );
                Assert.Equal(mortal.IsReached && fate != Fate.Repeated, failure is not null);
                await world.Admin.AddKeyAsync("bob", pair, default);
                await world.World.CollectAllAsync();
                await new RawClient(world.NewGateway(), pair.AccessKey, pair.SecretKey).DoAsync("GET /box");
                WireAnswer keys = await world.Later(world.Bob).CallAsync("iam", "ListAccessKeys");
                Assert.Equal(2, keys.Text.Split(">given<").Length);
            }
        );

    private static async Task AtEachWriteAsync(Func<AccountWorld, MortalClient, Fate, Task> test)
    {
        foreach (Fate fate in Enum.GetValues<Fate>())
        {
            bool wasCut = true;
            for (int write = 0; wasCut; write++)
            {
                AccountWorld world = await AccountWorld.CreateAsync();
                var mortal = new MortalClient(world.World.Cluster, write, fate);
                await test(world, mortal, fate);
                wasCut = mortal.IsReached;
            }
        }
    }
}
