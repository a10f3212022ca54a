using System.Net;
using System.Xml.Linq;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Storage.S3.Backend;
using Storage.S3.Tests.Kit;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Users, roles and temporary credentials, and what administrators allow.</summary>
public sealed class IamTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    private const string ReadAll =
        """{"Statement":[{"Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],"Resource":"*"}]}""";

    private FormClient Iam => new(gateway.Endpoint, "iam", gateway.User.Keys[0]);

    [Fact]
    public async Task AUserMayWhatItsPoliciesAllow()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "content");
        string arn = await Iam.DoAsync("Arn", "CreateUser", "UserName=reader", "Path=/team/");
        Assert.Equal($"arn:aws:iam::{gateway.User.FullId}:user/team/reader", arn);
        using AmazonS3Client reader = await ClientOfAsync("reader");
        await DeniedAsync(() => reader.GetObjectAsync(bucket, "k"));
        await DeniedAsync(() => reader.ListBucketsAsync());

        await Iam.DoAsync("", "PutUserPolicy", "UserName=Reader", "PolicyName=read", "PolicyDocument=" + ReadAll);
        Assert.Equal("content", await S3World.ReadAsync(reader, bucket, "k"));
        await DeniedAsync(() => reader.DeleteObjectAsync(bucket, "k"));

        (HttpStatusCode status, XElement error) = await Iam.SendAsync("DeleteUser", "UserName=reader");
        Assert.Equal(HttpStatusCode.Conflict, status);
        Assert.Equal("DeleteConflict", error.Descendants("Code").Single().Value);
        await Iam.DoAsync("", "DeleteUserPolicy", "UserName=reader", "PolicyName=read");
        await DeniedAsync(() => reader.GetObjectAsync(bucket, "k"));
    }

    [Fact]
    public async Task AGroupsPoliciesAreItsUsers()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "content");
        await Iam.DoAsync("", "CreateUser", "UserName=member");
        await Iam.DoAsync("", "CreateGroup", "GroupName=staff");
        await Iam.DoAsync("", "AddUserToGroup", "GroupName=staff", "UserName=member");
        await Iam.DoAsync(
            "",
            "AttachGroupPolicy",
            "GroupName=staff",
            "PolicyArn=arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
        );
        using AmazonS3Client member = await ClientOfAsync("member");
        Assert.Equal("content", await S3World.ReadAsync(member, bucket, "k"));
        await Iam.DoAsync("", "RemoveUserFromGroup", "GroupName=staff", "UserName=member");
        await DeniedAsync(() => member.GetObjectAsync(bucket, "k"));
    }

    [Fact]
    public async Task ARoleIsTakenByWhomItTrustsForAWhile()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "content");
        S3User friend = await gateway.Users.CreateAsync("friend", "", "", "", default);
        string trust = """{"Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"friend"}}]}""";
        string role = await Iam.DoAsync("Arn", "CreateRole", "RoleName=guest", "AssumeRolePolicyDocument=" + trust);
        await Iam.DoAsync("", "PutRolePolicy", "RoleName=guest", "PolicyName=read", "PolicyDocument=" + ReadAll);
        string[] wanted = ["RoleArn=" + role, "RoleSessionName=visit"];

        var stranger = new FormClient(gateway.Endpoint, "sts", gateway.User.Keys[0]);
        Assert.Equal(HttpStatusCode.Forbidden, (await stranger.SendAsync("AssumeRole", wanted)).Status);
        var sts = new FormClient(gateway.Endpoint, "sts", friend.Keys[0]);
        (HttpStatusCode status, XElement taken) = await sts.SendAsync("AssumeRole", wanted);
        Assert.Equal(HttpStatusCode.OK, status);
        using AmazonS3Client guest = SessionOf(taken);
        Assert.Equal("content", await S3World.ReadAsync(guest, bucket, "k"));
        await DeniedAsync(() => guest.DeleteObjectAsync(bucket, "k"));

        foreach (string service in (string[])["sts", "iam"])
        {
            string denial = $$"""
                {"Statement":{"Effect":"Deny","Action":"s3:GetObject","Resource":"*",
                "Principal":{"AWS":"arn:aws:{{service}}::{{gateway.User.Id}}:assumed-role/guest/visit"} } }
                """;
            await gateway.Client.PutBucketPolicyAsync(bucket, denial);
            await DeniedAsync(() => guest.GetObjectAsync(bucket, "k"));
            await gateway.Client.DeleteBucketPolicyAsync(bucket);
        }

        // The token belongs to its key.
        using var other = new AmazonS3Client(
            new SessionAWSCredentials(friend.Keys[0].AccessKey, friend.Keys[0].SecretKey, TokenOf(taken)),
            gateway.Client.Config as AmazonS3Config
        );
        Assert.Equal(
            "InvalidToken",
            (await Assert.ThrowsAnyAsync<AmazonServiceException>(() => other.ListBucketsAsync())).ErrorCode
        );
        await Iam.DoAsync("", "DeleteRolePolicy", "RoleName=guest", "PolicyName=read");
        await DeniedAsync(() => guest.GetObjectAsync(bucket, "k"));
    }

    [Fact]
    public async Task WhatAnAdministratorSaysHoldsForAllBuckets()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "content");
        S3User admin = await gateway.Users.CreateAsync("boss", "", "", "", default);
        await gateway.Users.ChangeAsync("boss", user => user with { IsAdministrator = true }, default);
        S3User user = await gateway.Users.CreateAsync("worker", "", "", "", default);
        using AmazonS3Client worker = gateway.NewClient(user.Keys[0].AccessKey, user.Keys[0].SecretKey);
        await worker.PutBucketAsync("worker-bucket");
        await DeniedAsync(() => worker.GetObjectAsync(bucket, "k"));

        var iam = new FormClient(gateway.Endpoint, "iam", admin.Keys[0]);
        await iam.DoAsync("", "PutUserPolicy", "UserName=worker", "PolicyName=all", "PolicyDocument=" + ReadAll);
        Assert.Equal("content", await S3World.ReadAsync(worker, bucket, "k"));
        string none = ReadAll.Replace("Allow", "Deny", StringComparison.Ordinal);
        await iam.DoAsync("", "PutUserPolicy", "UserName=worker", "PolicyName=all", "PolicyDocument=" + none);
        await DeniedAsync(() => worker.ListObjectsV2Async(new ListObjectsV2Request { BucketName = "worker-bucket" }));

        // Nobody lifts that but an administrator.
        var own = new FormClient(gateway.Endpoint, "iam", user.Keys[0]);
        Assert.Equal(
            HttpStatusCode.Forbidden,
            (await own.SendAsync("DeleteUserPolicy", "UserName=worker", "PolicyName=all")).Status
        );
    }

    [Fact]
    public async Task AKeyThatSleepsOpensNothing()
    {
        await Iam.DoAsync("", "CreateUser", "UserName=sleeper");
        (_, XElement made) = await Iam.SendAsync("CreateAccessKey", "UserName=sleeper");
        string key = made.Descendants("AccessKeyId").Single().Value;
        var sts = new FormClient(gateway.Endpoint, "sts", key, made.Descendants("SecretAccessKey").Single().Value);
        Assert.EndsWith(":user/sleeper", await sts.DoAsync("Arn", "GetCallerIdentity"), StringComparison.Ordinal);
        await Iam.DoAsync("", "UpdateAccessKey", "UserName=sleeper", "AccessKeyId=" + key, "Status=Inactive");
        (HttpStatusCode status, XElement error) = await sts.SendAsync("GetCallerIdentity");
        Assert.Equal(HttpStatusCode.Forbidden, status);
        Assert.Equal("InvalidClientTokenId", error.Descendants("Code").Single().Value);
    }

    [Fact]
    public async Task AnAccountHasNoOtherProvidersOfIdentities()
    {
        (HttpStatusCode status, XElement found) = await Iam.SendAsync("ListOpenIDConnectProviders");
        Assert.Equal(HttpStatusCode.OK, status);
        Assert.Empty(found.Descendants("OpenIDConnectProviderList").Single().Elements());
    }

    private async Task<AmazonS3Client> ClientOfAsync(string user)
    {
        (_, XElement made) = await Iam.SendAsync("CreateAccessKey", "UserName=" + user);
        return gateway.NewClient(
            made.Descendants("AccessKeyId").Single().Value,
            made.Descendants("SecretAccessKey").Single().Value
        );
    }

    private AmazonS3Client SessionOf(XElement taken) =>
        new(
            new SessionAWSCredentials(
                taken.Descendants("AccessKeyId").Single().Value,
                taken.Descendants("SecretAccessKey").Single().Value,
                TokenOf(taken)
            ),
            gateway.Client.Config as AmazonS3Config
        );

    private static string TokenOf(XElement taken) => taken.Descendants("SessionToken").Single().Value;

    private static async Task DeniedAsync(Func<Task> action) =>
        Assert.Equal("AccessDenied", (await Assert.ThrowsAnyAsync<AmazonServiceException>(action)).ErrorCode);
}
