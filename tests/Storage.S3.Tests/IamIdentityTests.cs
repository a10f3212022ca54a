using System.Text;
using System.Xml.Linq;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Iam;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;
using static Storage.S3.Tests.Kit.Credentials;

namespace Storage.S3.Tests;

/// <summary>Users and roles get no more than they were given, and an account has a bounded number of
/// everything.</summary>
public sealed class IamIdentityTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private const string Denied = "AccessDenied";
    private const string Limit = "LimitExceeded";
    private const string Invalid = "ValidationError";

    [Fact]
    public async Task NoUserOrRoleReachesTheAccountsOwnKeys()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        Credentials user = await account.NewUserAsync("bob", Everything);
        Credentials role = await account.AssumeAsync(
            await account.NewRoleAsync("r", Trust(account.Account), Everything)
        );
        Assert.Equal("NoSuchEntity", await user.TryAsync("iam:CreateAccessKey", "UserName=" + account.Account));
        Assert.Equal(Invalid, await role.TryAsync("iam:CreateAccessKey"));
        Assert.Equal(Invalid, await role.TryAsync("iam:DeleteAccessKey", "AccessKeyId=" + account.Key));
        Assert.Single((await gateway.Users.FindAsync(account.Account, default))!.Keys);
    }

    [Fact]
    public async Task ADenialIsNotPassedByAnotherSpellingOrAnotherName()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        Credentials user = await account.NewUserAsync(
            "bob",
            Everything,
            Statement("Deny", "iam:PutUserPolicy"),
            Statement("Deny", "iam:*", account.Arn("user/admins/*")),
            """
            {"Effect":"Deny","Action":"iam:Attach*","Resource":"*",
            "Condition":{"ArnEquals":{"iam:PolicyARN":"arn:aws:iam::aws:policy/AdministratorAccess"}}}
            """
        );
        string[] policy = ["UserName=bob", "PolicyName=p", "PolicyDocument=" + Policy(Everything)];
        Assert.Equal("InvalidAction", await user.TryAsync("iam:PutPolicyUser", policy));
        Assert.Equal(Denied, await user.TryAsync("iam:UpdateUser", "UserName=bob", "NewPath=/admins/"));
        const string Managed = "PolicyArn=arn:aws:iam::aws:policy/";
        Assert.Equal(
            Denied,
            await user.TryAsync("iam:AttachUserPolicy", "UserName=bob", Managed + "AdministratorAccess")
        );
        Assert.Equal("", await user.TryAsync("iam:AttachUserPolicy", "UserName=bob", Managed + "IAMReadOnlyAccess"));
        Assert.Equal(Invalid, await user.TryAsync("iam:CreateUser", "UserName=x", "PermissionsBoundary=arn:aws:iam::"));
    }

    [Fact]
    public async Task AUserCannotTakeTheArnOfATenantsUser()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        await gateway.Users.CreateAsync("bob", "", "", account.Account, default);
        Assert.Equal("EntityAlreadyExists", await account.TryAsync("iam:CreateUser", "UserName=bob"));
    }

    [Fact]
    public async Task ARightFollowsTheUserAndNotItsName()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        Credentials first = await account.NewUserAsync("bob");
        string statement = $$"""
            {"Effect":"Allow","Principal":{"AWS":"{{account.Arn("user/bob")}}"},"Action":"*","Resource":"*"}
            """;
        string bucket = await account.BucketAsync(account.Account, statement);
        string role = await account.NewRoleAsync("r", Trust(account.Arn("user/bob")));
        XElement made = await account.DoAsync(
            "sns:CreateTopic",
            "Name=t",
            "Attributes.entry.1.key=Policy",
            "Attributes.entry.1.value=" + Policy(statement)
        );
        await account.DoAsync("iam:UpdateUser", "UserName=bob", "NewUserName=robert");
        Credentials second = await account.NewUserAsync("bob");
        Assert.Equal(["", "", ""], await TryAllAsync(first));
        Assert.Equal([Denied, Denied, "AuthorizationError"], await TryAllAsync(second));

        // Setting a policy again gives the right to whoever has the name then.
        await account.BucketAsync(bucket, statement);
        Assert.Equal((Denied, ""), (await first.TryListAsync(bucket), await second.TryListAsync(bucket)));

        async Task<string[]> TryAllAsync(Credentials user) =>
            [
                await user.TryListAsync(bucket),
                await user.TryAssumeAsync(role),
                await user.TryAsync(
                    "sns:GetTopicAttributes",
                    "TopicArn=" + made.Descendants("TopicArn").Single().Value
                ),
            ];
    }

    [Fact]
    public async Task AKeyThatItsUserDoesNotListOpensNothing()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        await gateway.Users.ChangeAsync(account.Account, user => user with { Keys = [] }, default);
        Assert.Equal("InvalidClientTokenId", await account.TryAsync("sts:GetCallerIdentity"));
    }

    [Theory]
    [InlineData("iam:CreateGroup", "GroupName=n", 300)]
    [InlineData("iam:CreateOpenIDConnectProvider", "Url=https://id.test/", 100)]
    public async Task OfManyAtOnceNoMoreSucceedThanAnAccountMayHave(string action, string parameter, int most)
    {
        Credentials account = await OfNewAccountAsync(gateway);
        for (int i = 0; i < most - 3; i++)
        {
            await account.DoAsync(action, parameter + i);
        }

        string[] codes = await Task.WhenAll(
            Enumerable.Range(most, 12).Select(i => account.TryAsync(action, parameter + i))
        );
        Assert.Equal((3, 9), (codes.Count(code => code == ""), codes.Count(code => code == Limit)));
    }

    [Theory]
    [InlineData("user:", 5000, "iam:CreateUser")]
    [InlineData("role:", 1000, "iam:CreateRole")]
    [InlineData("topic:", 1000, "sns:CreateTopic")]
    public async Task WhatAnEarlierReleaseMadeCountsAndWhatIsDeletedMakesRoom(string prefix, int most, string action)
    {
        Credentials account = await OfNewAccountAsync(gateway);
        var fill = new ObjectOperation();
        for (int i = 1; i < most; i++)
        {
            fill.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(prefix + i), value: "{}"u8);
        }

        Pool pool = Pool.OfIndex(gateway.Cluster, gateway.Options, TimeProvider.System);
        Assert.True((await pool.ExecuteAsync(IdentityStore.Prefix + account.Account, fill, default)).IsOk);
        Assert.Equal("", await account.TryAsync(action, Named("last")));
        Assert.Equal(Limit, await account.TryAsync(action, Named("more")));
        await account.DoAsync(action.Replace("Create", "Delete", StringComparison.Ordinal), Named("last"));
        Assert.Equal("", await account.TryAsync(action, Named("more")));

        string[] Named(string name) =>
            [
                .. ((string[])["UserName=", "RoleName=", "Name=", $"TopicArn=arn:aws:sns::{account.Account}:"]).Select(
                    field => field + name
                ),
                "AssumeRolePolicyDocument=" + Policy(Trust("x")),
            ];
    }

    [Fact]
    public async Task KeysGroupsAndPoliciesOfOneUserAreBounded()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        await account.DoAsync("iam:CreateUser", "UserName=bob");
        string[] codes = await Task.WhenAll(
            Enumerable.Range(0, 8).Select(_ => account.TryAsync("iam:CreateAccessKey", "UserName=bob"))
        );
        Assert.Equal(4, codes.Count(code => code == ""));
        Assert.Equal(99, await CountAsync(_ => account.TryAsync("iam:CreateAccessKey")));
        Assert.Equal(100, await CountAsync(i => PutAsync("UserName=bob", "User", i, 0)));
        Assert.Equal(
            10,
            await CountAsync(async i =>
            {
                await account.DoAsync("iam:CreateGroup", $"GroupName=g{i}");
                return await account.TryAsync("iam:AddUserToGroup", $"GroupName=g{i}", "UserName=bob");
            })
        );
        Assert.Equal(6, await CountAsync(i => PutAsync("GroupName=g0", "Group", i, 10_000)));

        var admin = new S3Admin(gateway.Cluster, gateway.Options, TimeProvider.System);
        await Assert.ThrowsAsync<S3AdminException>(() => admin.CreateKeyAsync(account.Account, default).AsTask());
        await Assert.ThrowsAsync<S3AdminException>(() =>
            admin.SetPolicyAsync(account.Account, "p", Policy(Everything).PadRight(70_000), default).AsTask()
        );

        Task<string> PutAsync(string named, string kind, int number, int length) =>
            account.TryAsync(
                $"iam:Put{kind}Policy",
                named,
                $"PolicyName=p{number}",
                "PolicyDocument=" + Policy(Everything).PadRight(length)
            );

        static async Task<int> CountAsync(Func<int, Task<string>> add)
        {
            int count = 0;
            string code;
            while ((code = await add(count)) == "" && count < 200)
            {
                count++;
            }

            Assert.Equal(Limit, code);
            return count;
        }
    }

    [Theory]
    [InlineData("iam:CreateRole", "AssumeRolePolicyDocument", 10_241, Limit)]
    [InlineData("iam:CreateRole", "Description", 1001, Invalid)]
    [InlineData("iam:GetUser", "UserName", 130, Invalid)]
    [InlineData("iam:ListUsers", "Marker", 100_000, Invalid)]
    [InlineData("sts:AssumeRole", "Policy", 2049, Invalid)]
    [InlineData("sns:SetTopicAttributes", "AttributeValue", 30_721, Limit)]
    [InlineData("sns:GetTopicAttributes", "TopicArn", 1500, Invalid)]
    public async Task ALongParameterIsRefused(string action, string parameter, int length, string code)
    {
        Credentials account = await OfNewAccountAsync(gateway);
        await account.DoAsync("sns:CreateTopic", "Name=t");
        var form = new Dictionary<string, string>
        {
            ["RoleArn"] = await account.NewRoleAsync("r", Trust(account.Account)),
            ["RoleName"] = "new",
            ["RoleSessionName"] = "visit",
            ["AssumeRolePolicyDocument"] = Policy(Trust("x")),
            ["Policy"] = Policy(Everything),
            ["TopicArn"] = $"arn:aws:sns::{account.Account}:t",
            ["AttributeName"] = "Policy",
            ["AttributeValue"] = Policy("""{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}"""),
        };
        form[parameter] = form.GetValueOrDefault(parameter, "x").PadRight(length);
        Assert.Equal(code, await account.TryAsync(action, [.. form.Select(field => $"{field.Key}={field.Value}")]));
    }

    [Fact]
    public async Task AListGoesOnAfterItsMarker()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        foreach (string name in (string[])["b", "A", "a.b", "C"])
        {
            await account.DoAsync("iam:CreateUser", "UserName=" + name);
        }

        var names = new List<string>();
        for (string? marker = ""; marker is not null; )
        {
            XElement page = await account.DoAsync("iam:ListUsers", "MaxItems=1", "Marker=" + marker);
            names.Add(page.Descendants("UserName").Single().Value);
            marker = page.Descendants("Marker").SingleOrDefault()?.Value;
        }

        Assert.Equal(["A", "a.b", "b", "C"], names);
    }
}
