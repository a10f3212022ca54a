using Storage.S3.Backend;
using Storage.S3.Sts;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Tools;
using Xunit;
using static Storage.S3.Tests.Kit.Credentials;

namespace Storage.S3.Tests;

/// <summary>The keys with which people log in at the dashboard, and those that they get there.</summary>
public sealed class AccountLoginTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private readonly SteppedClock _clock = new();

    private AccountLogins Logins => field ??= new(gateway.Cluster, gateway.Options, _clock);

    [Theory]
    [InlineData("iam:UpdateAccessKey")]
    [InlineData("iam:DeleteAccessKey")]
    public async Task AKeyHasAHolderUntilTenSecondsAfterItsEnd(string action)
    {
        Credentials account = await OfNewAccountAsync(gateway);
        Credentials bob = await account.NewUserAsync("bob");
        Assert.Equal($"s3:{account.Account}", await HolderOfAsync(account));
        Assert.Equal($"s3:{account.Account}/user/bob", await HolderOfAsync(bob));
        Assert.Null(await HolderOfAsync(bob with { Secret = account.Secret }));
        Assert.Null(await HolderOfAsync(bob with { Key = "", Secret = "" }));
        await account.DoAsync(action, "UserName=bob", "AccessKeyId=" + bob.Key, "Status=Inactive");
        _clock.Pass(10);
        Assert.Null(await HolderOfAsync(bob));
    }

    [Fact]
    public async Task TheKeysOfALoginReachBucketsAndLeadToNoOtherKeys()
    {
        Credentials account = await OfNewAccountAsync(gateway);
        string bucket = await account.BucketAsync(account.Account);
        string role = await account.NewRoleAsync("r", Trust(account.Account), Everything);
        S3User user = (await gateway.Users.FindAsync(account.Account, default))!;
        DateTimeOffset end = _clock.GetUtcNow().AddHours(1);
        LeasedKeys keys = await Logins.IssueAsync(user.Id, user.CreatedUnixMilliseconds, "anna", end, default);
        Credentials anna = account with { Key = keys.AccessKey, Secret = keys.SecretKey, Token = keys.SessionToken };
        Assert.Equal("InvalidToken", await anna.TryListAsync(bucket));

        await Logins.ExtendAsync(keys, end, default);
        await Logins.TrimAsync(default);
        Assert.Equal("", await anna.TryListAsync(bucket));
        Assert.Equal("AccessDenied", await anna.TryAsync("iam:CreateAccessKey"));
        Assert.Equal("AccessDenied", await anna.TryAsync("sts:GetSessionToken"));
        Assert.Equal("AccessDenied", await anna.TryAssumeAsync(role));
        Assert.Null(await HolderOfAsync(anna));
    }

    [Fact]
    public async Task AMappingOfAnEarlierAccountOpensNoLaterOne()
    {
        long earlier = gateway.User.CreatedUnixMilliseconds - 1;
        await Assert.ThrowsAsync<UnauthorizedAccessException>(() =>
            Logins.IssueAsync(gateway.User.FullId, earlier, "anna", _clock.GetUtcNow(), default)
        );
    }

    private async Task<string?> HolderOfAsync(Credentials keys) =>
        (await Logins.FindHolderAsync(keys.Key, keys.Secret, default))?.Name;
}
