namespace Storage.S3.Encryption;

/// <summary>The ways to name a key of the key service: its id, or <c>arn:aws:kms:REGION:ACCOUNT:key/ID</c>. Keys belong
/// to the whole cluster, so neither the region nor the account tells two keys apart.</summary>
internal static class KeyNames
{
    /// <summary>The key of conditions that holds the name which a request gives.</summary>
    internal const string ConditionKey = "s3:x-amz-server-side-encryption-aws-kms-key-id";

    internal const string ArnPrefix = "arn:aws:kms:";

    internal static string IdOf(string name)
    {
        int at = name.StartsWith("arn:", StringComparison.Ordinal)
            ? name.IndexOf("key/", StringComparison.Ordinal)
            : -1;
        return at < 0 ? name : name[(at + 4)..];
    }

    /// <summary>Whether two names mean the same key.</summary>
    internal static bool AreSame(string one, string other) => IdOf(one) == IdOf(other);
}
