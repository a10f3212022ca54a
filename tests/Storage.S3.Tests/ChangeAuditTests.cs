using Microsoft.AspNetCore.Http;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>What the audit log gets of a refused login.</summary>
public sealed class ChangeAuditTests
{
    [Theory]
    [InlineData("password", "InvalidAccessKeyId", "")]
    [InlineData("password", "InvalidToken", "")]
    [InlineData("AUDITEDKEY234567ABCD", "InvalidAccessKeyId", "AUDITEDKEY234567ABCD")]
    [InlineData("admin", "SignatureDoesNotMatch", "admin")]
    public void WhatMayBeASecretIsNotLogged(string key, string code, string logged)
    {
        var context = new DefaultHttpContext();
        context.Request.Headers.Authorization = $"AWS4-HMAC-SHA256 Credential={key}/20250101/us-east-1/s3/aws4_request";
        Assert.Equal(logged, ChangeAudit.Of(context, new() { Error = code })?.Who);
    }
}
