using Storage.Cluster;
using Storage.S3.Iam;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;
using static Storage.S3.Tests.Kit.AccountWorld;

namespace Storage.S3.Tests;

/// <summary>Whoever had a key is shut out with it.</summary>
public sealed class SessionEndTests
{
    public static TheoryData<string, string> Ends
    {
        get
        {
            var all = new TheoryData<string, string>();
            foreach (string holder in (string[])["account", "IAM user"])
            {
                foreach (string end in (string[])["key rm", "DeleteAccessKey", "Inactive", "suspend", "made again"])
                {
                    all.Add(holder, end);
                }
            }

            return all;
        }
    }

    [Theory]
    [MemberData(nameof(Ends))]
    public async Task EverySessionAndAddressEndsWithTheKeyThatItCameFrom(string holder, string end)
    {
        AccountWorld world = await CreateAsync();
        RawClient alice = world.Alice;
        RawClient leaked =
            holder == "account"
                ? alice.With(await alice.CallAsync("iam", "CreateAccessKey"))
                : await NewUserAsync(alice, "app");
        string[] named = [.. holder == "account" ? [] : (string[])["UserName=app"], "AccessKeyId=" + leaked.AccessKey];
        RawClient token = leaked.With(await leaked.CallAsync("sts", "GetSessionToken"));
        string role = await NewRoleAsync(alice, "own", "alice");
        RawClient assumed = await AssumeAsync(token, role);
        RawClient chained = await AssumeAsync(assumed, await NewRoleAsync(world.Bob, "foreign", "alice"));
        RawClient other = await AssumeAsync(alice, role);
        RawClient[] ended = [leaked, token, assumed, chained];
        Assert.Equal("200 200 200 200 200", await ListAsync());

        await (
            end switch
            {
                "key rm" => world.Admin.RemoveKeyAsync("alice", leaked.AccessKey, default).AsTask(),
                "DeleteAccessKey" => alice.CallAsync("iam", end, named),
                "Inactive" => alice.CallAsync("iam", "UpdateAccessKey", [.. named, "Status=Inactive"]),
                "suspend" => world.Admin.SetSuspendedAsync("alice", true, default).AsTask(),
                _ => world.ReplaceAliceAsync(),
            }
        );
        Assert.Equal(end == "suspend" ? "403 403 403 403 403" : "403 400 400 400 400", await ListAsync());
        Assert.Equal(end is "suspend" or "made again", await world.Later(other).StatusAsync("GET /") != 200);

        async Task<string> ListAsync()
        {
            string address = chained.Presign("GET", "/?X-Amz-Security-Token=" + Uri.EscapeDataString(chained.Token));
            int[] answers = await Task.WhenAll([
                .. ended.Select(client => world.Later(client).StatusAsync("GET /")),
                new RawClient(world.NewGateway()).StatusAsync("GET " + address),
            ]);
            return string.Join(' ', answers);
        }
    }

    [Fact]
    public async Task AKeyThatAGatewayStillRemembersMakesNoOther()
    {
        AccountWorld world = await CreateAsync();
        await world.Alice.DoAsync("GET /");
        await world.Admin.RemoveKeyAsync("alice", world.Alice.AccessKey, default);
        await world.Alice.DoAsync("GET /");
        Assert.Equal(403, (await world.Alice.TryCallAsync("iam", "CreateAccessKey")).Status);
    }

    [Fact]
    public async Task ASessionOfRelease14LastsUntilAKeyOfItsAccountEnds()
    {
        AccountWorld world = await CreateAsync();
        world.World.Cluster.SetLevel(FormatLevel.Gateways);
        long now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        var grant = new SessionGrant
        {
            AccessKey = "ASIAOLD",
            Secret = "secret",
            Account = "alice",
            IssuedUnixSeconds = now,
            ExpiresUnixSeconds = now + 3600,
        };
        string token = await new SessionTokens(IndexSteps.IndexOf(world.World.Cluster)).WriteAsync(grant, default);
        var old = new RawClient(world.NewGateway(), grant.AccessKey, grant.Secret, token);
        RawClient chained = await AssumeAsync(old, await NewRoleAsync(world.Bob, "foreign", "alice"));
        await chained.DoAsync("GET /");

        await world.Admin.RemoveKeyAsync("alice", world.Alice.AccessKey, default);
        Assert.Equal(
            (400, 400),
            (await world.Later(old).StatusAsync("GET /"), await world.Later(chained).StatusAsync("GET /"))
        );
        await Assert.ThrowsAsync<S3AdminException>(() =>
            world.Admin.SetSuspendedAsync("alice", true, default).AsTask()
        );
    }

    [Fact]
    public async Task ASuspendedAccountKeepsItsDataAndItsRolesServeNobody()
    {
        AccountWorld world = await CreateAsync();
        await world.Bob.DoAsync("PUT /box/k", "content", "x-amz-acl: public-read");
        string role = await NewRoleAsync(world.Bob, "r", "alice");
        RawClient session = await AssumeAsync(world.Alice, role);
        await world.Admin.SetSuspendedAsync("bob", true, default);

        Assert.Equal("UserSuspended", RawClient.Find(await world.Later(session).SendAsync("DELETE /box/k"), "Code"));
        Assert.Equal(
            403,
            (await world.Alice.TryCallAsync("sts", "AssumeRole", "RoleArn=" + role, "RoleSessionName=visit")).Status
        );
        await world.Alice.DoAsync("GET /box/k");
        await world.Admin.SetSuspendedAsync("bob", false, default);
        Assert.Equal("content", (await world.Later(world.Bob).DoAsync("GET /box/k")).Text);
    }

    [Fact]
    public async Task AnOperatorSeesAndRemovesWhatAKeyHasMade()
    {
        AccountWorld world = await CreateAsync();
        RawClient user = await NewUserAsync(world.Alice, "app");
        string role = await NewRoleAsync(world.Alice, "r", "bob");
        AccountContents contents = await ReadAsync();
        Assert.Equal(
            ("app", user.AccessKey, role),
            (contents.Users[0].Name, contents.Users[0].Keys[0].AccessKey, contents.Roles[0].Arn)
        );

        S3AdminException refusal = await Assert.ThrowsAsync<S3AdminException>(() =>
            world.Admin.RemoveKeyAsync("bob", user.AccessKey, default).AsTask()
        );
        Assert.Contains("'alice' has it", refusal.Message, StringComparison.Ordinal);
        await world.Admin.RemoveKeyAsync("alice", user.AccessKey, default);
        Assert.Empty((await ReadAsync()).Users[0].Keys);
        await world.Alice.CallAsync("iam", "DeleteUserPolicy", "UserName=app", "PolicyName=p");
        await world.Alice.CallAsync("iam", "DeleteUser", "UserName=app");

        async Task<AccountContents> ReadAsync() =>
            await world.Admin.ReadContentsAsync((await world.World.Users().FindAsync("alice", default))!, default);
    }
}
