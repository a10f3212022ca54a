using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Tags in the document of CreateBucket.</summary>
public sealed class NewBucketTagTests
{
    private const string Tag = "<Tag><Key>team</Key><Value>red</Value></Tag>";

    [Fact]
    public async Task ASuccessMeansThatTheBucketHasTheTags()
    {
        RawClient owner = (await TwoAccounts.CreateAsync()).Owner;
        await owner.DoAsync("PUT /new", With(Tag));
        await owner.DoAsync("PUT /new", With(Tag));
        Assert.Equal("red", RawClient.Find(await owner.DoAsync("GET /new?tagging"), "Value"));
        Assert.Equal(409, await owner.StatusAsync("PUT /box", With(Tag)));
    }

    [Theory]
    [InlineData(Tag + Tag)]
    [InlineData("<Tag><Key/><Value/></Tag>")]
    [InlineData("<Other/>")]
    [InlineData("team=red")]
    public async Task BadTagsLeaveNoBucket(string tags)
    {
        RawClient owner = (await TwoAccounts.CreateAsync()).Owner;
        Assert.Equal(400, await owner.StatusAsync("PUT /new", With(tags)));
        Assert.Equal(404, await owner.StatusAsync("HEAD /new"));
    }

    [Fact]
    public async Task ADenyOfPutBucketTaggingHoldsForThemToo()
    {
        const string Policy = """
            {"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"},
            {"Effect":"Deny","Action":"s3:PutBucketTagging","Resource":"*"}]}
            """;
        RawClient owner = (await TwoAccounts.CreateAsync()).Owner;
        await owner.CallAsync("iam", "CreateUser", "UserName=app");
        await owner.CallAsync("iam", "PutUserPolicy", "UserName=app", "PolicyName=p", "PolicyDocument=" + Policy);
        RawClient app = owner.With(await owner.CallAsync("iam", "CreateAccessKey", "UserName=app"));
        Assert.Equal(403, await app.StatusAsync("PUT /new", With(Tag)));
        await app.DoAsync("PUT /new", With(""));
    }

    private static string With(string tags) =>
        $"<CreateBucketConfiguration><Tags>{tags}</Tags></CreateBucketConfiguration>";
}
