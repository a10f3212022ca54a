using Storage.S3.Backend;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests.Kit;

/// <summary>The accounts <c>alice</c> and <c>bob</c> with bob's bucket <c>box</c>, for tests that remove
/// things.</summary>
internal sealed class AccountWorld(S3World world)
{
    internal const string Everything = """{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}""";

    internal S3World World => world;

    internal LogList Log { get; } = new();

    internal S3Admin Admin => new(world.Cluster, world.Options, TimeProvider.System);

    internal RawClient Alice { get; private set; } = null!;

    internal RawClient Bob { get; private set; } = null!;

    internal static async Task<AccountWorld> CreateAsync()
    {
        var made = new AccountWorld(await S3World.CreateAsync());
        (made.Alice, made.Bob) = (await made.NewAccountAsync("alice"), await made.NewAccountAsync("bob"));
        await made.Bob.DoAsync("PUT /box");
        return made;
    }

    /// <summary>A policy of statements in JSON with single quotes.</summary>
    internal static string Policy(params string[] statements) =>
        $"{{'Statement':[{string.Join(',', statements)}]}}".Replace('\'', '"');

    /// <summary>Makes an IAM user who may do everything.</summary>
    internal static async Task<RawClient> NewUserAsync(RawClient account, string name)
    {
        await account.CallAsync("iam", "CreateUser", "UserName=" + name);
        await account.CallAsync(
            "iam",
            "PutUserPolicy",
            "UserName=" + name,
            "PolicyName=p",
            "PolicyDocument=" + Everything
        );
        return account.With(await account.CallAsync("iam", "CreateAccessKey", "UserName=" + name));
    }

    /// <summary>Makes a role that may do everything, and returns its ARN.</summary>
    internal static async Task<string> NewRoleAsync(RawClient account, string name, string trusted)
    {
        string trust = Policy($"{{'Effect':'Allow','Action':'sts:AssumeRole','Principal':{{'AWS':'{trusted}'}}}}");
        WireAnswer made = await account.CallAsync(
            "iam",
            "CreateRole",
            "RoleName=" + name,
            "AssumeRolePolicyDocument=" + trust
        );
        await account.CallAsync(
            "iam",
            "PutRolePolicy",
            "RoleName=" + name,
            "PolicyName=p",
            "PolicyDocument=" + Everything
        );
        return RawClient.Find(made, "Arn");
    }

    internal static async Task<RawClient> AssumeAsync(RawClient caller, string role) =>
        caller.With(await caller.CallAsync("sts", "AssumeRole", "RoleArn=" + role, "RoleSessionName=visit"));

    /// <summary>A gateway that remembers nothing, as any does after 10 seconds.</summary>
    internal S3Gateway NewGateway() => new(world.Cluster, world.Options, TimeProvider.System, Log);

    /// <summary>The same client at such a gateway.</summary>
    internal RawClient Later(RawClient client) => client with { Gateway = NewGateway() };

    /// <summary>Removes alice, and makes another account of that id.</summary>
    internal async Task ReplaceAliceAsync()
    {
        Assert.True(await world.Users().RemoveAsync("alice", default));
        Alice = await NewAccountAsync("alice");
        Bob = Later(Bob);
    }

    private async Task<RawClient> NewAccountAsync(string name)
    {
        S3User user = await world.Users().CreateAsync(name, "", "", "", default);
        return RawClient.Of(NewGateway(), user);
    }
}
