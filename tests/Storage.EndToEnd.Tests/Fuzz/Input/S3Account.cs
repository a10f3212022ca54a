using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Input;

/// <summary>Whom S3 sessions act as, and the gateway's port.</summary>
internal sealed record S3Account(int Port, string Id, string AccessKey, string SecretKey)
{
    public S3Signer Signer(string service = "s3") => new(AccessKey, SecretKey, service);

    /// <summary>A valid policy with a condition of some kind.</summary>
    /// <param name="random">The session's.</param>
    /// <param name="members">Principal, action and resource, as members of a JSON object.</param>
    public static string Policy(Extremes random, string members)
    {
        string condition = random.Pick(
            """ "StringLike":{"s3:prefix":["a*${aws:username}?"]} """,
            """ "ForAllValues:StringEquals":{"aws:TagKeys":["a"]} """,
            """ "NumericLessThan":{"s3:max-keys":"10"} """,
            """ "DateGreaterThan":{"aws:CurrentTime":"2020-01-01T00:00:00Z"} """,
            """ "IpAddress":{"aws:SourceIp":"127.0.0.1/32"} """,
            """ "ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/*"} """,
            """ "Bool":{"aws:SecureTransport":false},"Null":{"s3:x-amz-acl":"true"} """
        );
        return $$"""
            {"Version":"2012-10-17",
            "Statement":[{"Sid":"a","Effect":"Allow",{{members}},"Condition":{ {{condition}} } }]}
            """;
    }
}
