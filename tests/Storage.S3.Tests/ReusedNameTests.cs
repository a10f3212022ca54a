using Storage.S3.Backend;
using Storage.S3.Metering;
using Storage.S3.Replication;
using Storage.S3.Sns;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;
using static Storage.S3.Tests.Kit.AccountWorld;

namespace Storage.S3.Tests;

/// <summary>What is removed and made again under its name inherits nothing.</summary>
public sealed class ReusedNameTests
{
    private const string Versions = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    private const string Role = "RoleArn=arn:aws:iam::bob:role/r";
    private const string BobsTopic = "arn:aws:sns:us-east-1:bob:t";

    // Each way in which the account alice can get a right: how it is given, and a request that needs it.
    private static readonly Dictionary<
        string,
        (Func<AccountWorld, Task> Give, Func<AccountWorld, Task<bool>> Use)
    > s_rights = new()
    {
        ["principal"] = (w => AllowAsync(w, "{'AWS':'alice'}"), ListsAsync),
        ["root"] = (w => AllowAsync(w, "{'AWS':'arn:aws:iam::alice:root'}"), ListsAsync),
        ["canonical user"] = (w => AllowAsync(w, "{'CanonicalUser':'alice'}"), ListsAsync),
        ["condition"] = (w => AllowAsync(w, "'*'", "{'StringEquals':{'aws:PrincipalAccount':'alice'}}"), ListsAsync),
        ["exception of a denial"] = (
            w =>
                w.Bob.DoAsync(
                    "PUT /box?policy",
                    Policy(
                        Statement("Allow", "'*'", "box"),
                        "{'Effect':'Deny','NotPrincipal':{'AWS':['alice','bob']},'Action':'s3:*','Resource':'*'}"
                    )
                ),
            ListsAsync
        ),
        ["IAM user that is yet to be made"] = (
            w => AllowAsync(w, "'*'", "{'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::alice:user/*'}}"),
            async w => await (await NewUserAsync(w.Alice, RandomText.Hex(8))).StatusAsync("GET /box") == 200
        ),
        ["bucket's list"] = (w => w.Bob.DoAsync("PUT /box?acl", "", "x-amz-grant-read: id=alice"), ListsAsync),
        ["object's list"] = (w => w.Bob.DoAsync("PUT /box/k", "x", "x-amz-grant-read: id=alice"), ReadsAsync),
        ["own object"] = (
            async w =>
            {
                await w.Bob.DoAsync("PUT /box?acl", "", "x-amz-grant-write: id=alice");
                await w.Alice.DoAsync("PUT /box/k", "x", "x-amz-acl: bucket-owner-read");
            },
            ReadsAsync
        ),
        ["own upload"] = (
            async w =>
            {
                await w.Bob.DoAsync("PUT /box?acl", "", "x-amz-grant-write: id=alice");
                (string target, string parts) = await RepeatedRequestTests.BeginAsync(w.Alice, "/box/k");
                await w.Bob.DoAsync("POST " + target, parts);
            },
            ReadsAsync
        ),
        ["trust policy"] = (
            async w =>
            {
                await w.Bob.TryCallAsync("iam", "DeleteRolePolicy", "RoleName=r", "PolicyName=p");
                await w.Bob.TryCallAsync("iam", "DeleteRole", "RoleName=r");
                await NewRoleAsync(w.Bob, "r", "alice");
            },
            async w => (await w.Alice.TryCallAsync("sts", "AssumeRole", Role, "RoleSessionName=visit")).Status == 200
        ),
        ["topic's policy"] = (
            async w =>
            {
                await w.Bob.CallAsync("sns", "CreateTopic", "Name=t");
                await OpenTopicAsync(w.Bob, BobsTopic, "{'AWS':'alice'}");
            },
            async w => (await w.Alice.TryCallAsync("sns", "GetTopicAttributes", "TopicArn=" + BobsTopic)).Status == 200
        ),
        ["administrator's policy"] = (
            w => w.Admin.SetPolicyAsync("alice", "p", Everything, default).AsTask(),
            ListsAsync
        ),
        ["source of logs"] = (
            w =>
                AllowAsync(
                    w,
                    "{'Service':'logging.s3.amazonaws.com'}",
                    "{'StringEquals':{'aws:SourceAccount':'alice'}}"
                ),
            w =>
                SetsAsync(
                    w,
                    "logging",
                    "<BucketLoggingStatus><LoggingEnabled><TargetBucket>box</TargetBucket><TargetPrefix/>"
                        + "</LoggingEnabled></BucketLoggingStatus>"
                )
        ),
        ["source of replicas"] = (
            async w =>
            {
                await w.Bob.DoAsync("PUT /box?versioning", Versions);
                await AllowAsync(w, "{'AWS':'alice'}");
            },
            w => SetsAsync(w, "replication", Rule("box"))
        ),
        ["other store"] = (
            w => w.Admin.SetRemoteAsync(Store("alice"), default).AsTask(),
            async w => (await w.Admin.FindRemoteAsync("far", default))!.Serves("alice")
        ),
    };

    public static TheoryData<string> Rights => [.. s_rights.Keys];

    [Theory]
    [MemberData(nameof(Rights))]
    public async Task AnAccountThatIsMadeAgainHasARightOnlyOnceItIsGivenAgain(string right)
    {
        (Func<AccountWorld, Task> give, Func<AccountWorld, Task<bool>> use) = s_rights[right];
        AccountWorld world = await CreateAsync();
        for (int life = 0; life < 2; life++)
        {
            await give(world);
            Assert.True(await use(world), $"it was given to account {life}");
            await world.ReplaceAliceAsync();
            Assert.False(await use(world), $"it has passed on from account {life}");
        }
    }

    [Fact]
    public async Task AnAccountThatIsMadeAgainKeepsWhatEverybodyMayAndWhatItsIdIsDenied()
    {
        AccountWorld world = await CreateAsync();
        await world.Bob.DoAsync("PUT /box/k", "x");
        await world.Bob.DoAsync(
            "PUT /box?policy",
            Policy(
                Statement("Allow", "'*'", "box"),
                "{'Effect':'Deny','Principal':{'AWS':'alice'},'Action':'s3:GetObject','Resource':'*'}"
            )
        );
        await world.ReplaceAliceAsync();
        Assert.Equal((true, false), (await ListsAsync(world), await ReadsAsync(world)));
    }

    [Fact]
    public async Task AnAccountThatIsMadeAgainBeginsEmptyAndIsClosedToTheFormerOne()
    {
        AccountWorld world = await CreateAsync();
        RawClient former = world.Alice;
        RawClient user = await NewUserAsync(former, "app");
        await NewRoleAsync(former, "r", "bob");
        await former.CallAsync("iam", "CreateGroup", "GroupName=g");
        await former.CallAsync("sns", "CreateTopic", "Name=t");
        await former.DoAsync("PUT /own");
        await former.DoAsync("GET /own");
        await former.DoAsync("DELETE /own");
        await world.Admin.SetUserQuotaAsync("alice", new S3Quota(1, 1, 0), default);
        await world.ReplaceAliceAsync();
        await former.Gateway.ReportOnceAsync(default); // the former account's last requests are written late

        foreach (string list in (string[])["ListUsers", "ListRoles", "ListGroups", "ListTopics"])
        {
            Assert.DoesNotContain(
                "<member>",
                (await world.Alice.CallAsync("iam", list)).Text,
                StringComparison.Ordinal
            );
        }

        Assert.Empty(await world.Admin.ReadActivityAsync("alice", UsageBook.MonthOf(DateTimeOffset.UtcNow), default));
        Assert.Null(await world.World.Users().FindSecretAsync(user.AccessKey, default));
        await world.Alice.DoAsync("PUT /own");
        await world.Alice.DoAsync("PUT /own/k", "more than the former quota");
        Assert.Equal(403, await former.StatusAsync("GET /own/k")); // its gateway still remembers the key
    }

    [Fact]
    public async Task ABucketOfAnotherStoreDoesNotPassToTheNextAccountOfItsUsersId()
    {
        AccountWorld world = await CreateAsync();
        var stores = new RemoteStores(IndexSteps.IndexOf(world.World.Cluster));
        var place = new ReplicaPlace("far", "copies");
        await world.Admin.SetRemoteAsync(Store(null), default);
        await stores.ExpectUsableAsync(place, "alice", takes: true, default);
        await world.ReplaceAliceAsync();
        await Assert.ThrowsAsync<Protocol.S3Exception>(() =>
            stores.ExpectUsableAsync(place, "alice", takes: true, default).AsTask()
        );
    }

    [Theory]
    [InlineData("User")]
    [InlineData("Role")]
    [InlineData("Group")]
    public async Task AnIdentityThatIsMadeAgainHasNeitherTheRightsNorTheSessionsOfTheFormerOne(string kind)
    {
        AccountWorld world = await CreateAsync();
        RawClient alice = world.Alice;
        RawClient former = await MakeAsync();
        await AllowAsync(
            world,
            kind == "Group" ? "{'AWS':'alice'}" : $"{{'AWS':'arn:aws:iam::alice:{kind.ToLowerInvariant()}/it'}}"
        );
        await former.DoAsync("GET /box");

        await alice.CallAsync("iam", $"Delete{kind}Policy", $"{kind}Name=it", "PolicyName=p");
        if (kind != "Role")
        {
            Assert.Equal(409, (await alice.TryCallAsync("iam", "Delete" + kind, $"{kind}Name=it")).Status);
            await (
                kind == "User"
                    ? alice.CallAsync("iam", "DeleteAccessKey", "UserName=it", "AccessKeyId=" + former.AccessKey)
                    : alice.CallAsync("iam", "RemoveUserFromGroup", "GroupName=it", "UserName=member")
            );
        }

        await alice.CallAsync("iam", "Delete" + kind, $"{kind}Name=it");
        RawClient next = kind == "Group" ? former : await MakeAsync();
        if (kind == "Group")
        {
            await MakeGroupAsync();
        }

        Assert.InRange(await world.Later(former).StatusAsync("GET /box"), 400, 403);
        Assert.Equal(403, await world.Later(next).StatusAsync("GET /box"));

        async Task<RawClient> MakeAsync()
        {
            if (kind != "Group")
            {
                return kind == "User"
                    ? await NewUserAsync(alice, "it")
                    : await AssumeAsync(alice, await NewRoleAsync(alice, "it", "alice"));
            }

            await MakeGroupAsync();
            await alice.CallAsync("iam", "CreateUser", "UserName=member");
            await alice.CallAsync("iam", "AddUserToGroup", "GroupName=it", "UserName=member");
            return alice.With(await alice.CallAsync("iam", "CreateAccessKey", "UserName=member"));
        }

        async Task MakeGroupAsync()
        {
            await alice.CallAsync("iam", "CreateGroup", "GroupName=it");
            await alice.CallAsync(
                "iam",
                "PutGroupPolicy",
                "GroupName=it",
                "PolicyName=p",
                "PolicyDocument=" + Everything
            );
        }
    }

    [Fact]
    public async Task ABucketThatIsMadeAgainHasNoSettingQuotaOrUploadOfTheFormerOne()
    {
        AccountWorld world = await CreateAsync();
        await AllowAsync(world, "'*'");
        (string upload, string parts) = await RepeatedRequestTests.BeginAsync(world.Bob, "/box/k");
        await world.Admin.SetBucketQuotaAsync("box", new S3Quota(1, 1, null), default);
        await world.Bob.DoAsync("DELETE /box");
        await world.Alice.DoAsync("PUT /box");

        Assert.Equal(
            (403, 404),
            (await world.Bob.StatusAsync("GET /box"), await world.Alice.StatusAsync("POST " + upload, parts))
        );
        await world.Alice.DoAsync("PUT /box/k", "content");
        Assert.Equal([new S3Usage("box", 1, 7)], await world.Admin.CountAsync("alice", default));
        Assert.Empty(await world.Admin.CountAsync("bob", default));
    }

    [Theory]
    [InlineData("the same account", true)]
    [InlineData("a stranger", false)]
    [InlineData("the next account of the id", false)]
    public async Task ReplicasGoToADestinationThatIsMadeAgainOnlyIfItHasItsOwner(string maker, bool arrives)
    {
        AccountWorld world = await CreateAsync();
        await world.Bob.DoAsync("PUT /box?versioning", Versions);
        await OpenAsync(world.Alice);
        await world.Bob.DoAsync("PUT /box?replication", Rule("vault"));
        await world.Alice.DoAsync("DELETE /vault");
        await (maker == "the next account of the id" ? world.ReplaceAliceAsync() : Task.CompletedTask);
        RawClient owner = maker == "a stranger" ? RawClient.Of(world.NewGateway(), world.World.User) : world.Alice;
        await OpenAsync(owner);

        await world.Bob.DoAsync("PUT /box/k", "secret");
        Assert.Equal(arrives, await HasArrivedAsync());
        await world.Bob.DoAsync("PUT /box?replication", Rule("vault"));
        Assert.True(await HasArrivedAsync());

        static async Task OpenAsync(RawClient account)
        {
            await account.DoAsync("PUT /vault");
            await account.DoAsync("PUT /vault?versioning", Versions);
            await account.DoAsync("PUT /vault?policy", Policy(Statement("Allow", "{'AWS':'bob'}", "vault")));
        }

        async Task<bool> HasArrivedAsync()
        {
            await world.World.ReplicateAsync("box");
            return (await owner.DoAsync("GET /vault")).Text.Contains("<Key>k<", StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task EventsDoNotGoToTheTopicOfTheNextAccountOfAnId()
    {
        const string Topic = "arn:aws:sns:us-east-1:alice:t";
        const string Rules =
            $"<NotificationConfiguration><TopicConfiguration><Topic>{Topic}</Topic><Event>s3:ObjectCreated:*</Event>"
            + "</TopicConfiguration></NotificationConfiguration>";
        AccountWorld world = await CreateAsync();
        await MakeTopicAsync();
        await world.Bob.DoAsync("PUT /box?notification", Rules);
        await world.Bob.DoAsync("PUT /box/waiting", "x");
        await world.ReplaceAliceAsync();
        await MakeTopicAsync();
        await world.Bob.DoAsync("PUT /box/later", "x");
        await world.Bob.DoAsync("PUT /box?notification", Rules);
        await world.Bob.DoAsync("PUT /box/meant", "x");

        // The topic has no address, so the sender stops at the first event that it would send.
        await using (GatewayFixture.Upkeep(world.NewGateway()))
        {
            for (
                int i = 0;
                !world.Log.Entries.Any(entry => entry.Text.Contains("no address", StringComparison.Ordinal));
                i++
            )
            {
                Assert.True(i < 6000, "no event was tried");
                await Task.Delay(10);
            }
        }

        QueuedEvent left = Assert.Single(
            (await new EventQueue(IndexSteps.IndexOf(world.World.Cluster), Topic).PeekAsync(default))!
        );
        Assert.Contains("meant", System.Text.Encoding.UTF8.GetString(left.Text), StringComparison.Ordinal);

        async Task MakeTopicAsync()
        {
            await world.Alice.CallAsync("sns", "CreateTopic", "Name=t");
            await OpenTopicAsync(world.Alice, Topic, "{'Service':'s3.amazonaws.com'}");
        }
    }

    private static string Statement(string effect, string principal, string bucket, string condition = "") =>
        $"{{'Effect':'{effect}','Principal':{principal},'Action':'s3:*',"
        + $"'Resource':['arn:aws:s3:::{bucket}','arn:aws:s3:::{bucket}/*']"
        + (condition.Length > 0 ? $",'Condition':{condition}}}" : "}");

    private static string Rule(string destination) =>
        "<ReplicationConfiguration><Rule><Status>Enabled</Status>"
        + $"<Destination><Bucket>arn:aws:s3:::{destination}</Bucket></Destination></Rule></ReplicationConfiguration>";

    // No gateway connects to it in these tests.
    private static RemoteStore Store(string? user) =>
        new()
        {
            Name = "far",
            Endpoint = "http://other.test:9000",
            Region = "us-east-1",
            User = user,
            Keys = new AccessKeyPair("key", "secret"),
        };

    private static Task<WireAnswer> AllowAsync(AccountWorld world, string principal, string condition = "") =>
        world.Bob.DoAsync("PUT /box?policy", Policy(Statement("Allow", principal, "box", condition)));

    private static Task<WireAnswer> OpenTopicAsync(RawClient owner, string topic, string principal) =>
        owner.CallAsync(
            "sns",
            "SetTopicAttributes",
            "TopicArn=" + topic,
            "AttributeName=Policy",
            "AttributeValue=" + Policy($"{{'Effect':'Allow','Principal':{principal},'Action':'sns:*','Resource':'*'}}")
        );

    private static async Task<bool> ListsAsync(AccountWorld world) =>
        await world.Later(world.Alice).StatusAsync("GET /box") == 200;

    private static async Task<bool> ReadsAsync(AccountWorld world) =>
        await world.Later(world.Alice).StatusAsync("GET /box/k") == 200;

    // Whether a bucket of alice gets a setting.
    private static async Task<bool> SetsAsync(AccountWorld world, string setting, string document)
    {
        await world.Alice.DoAsync("PUT /own");
        await world.Alice.DoAsync("PUT /own?versioning", Versions);
        int status = await world.Alice.StatusAsync($"PUT /own?{setting}", document);
        await world.Alice.DoAsync("DELETE /own");
        return status == 200;
    }
}
