using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Access;
using Storage.S3.Backend;

namespace Storage.S3.Iam;

/// <summary>What temporary credentials stand for.</summary>
internal sealed record SessionGrant
{
    /// <summary>Seconds that temporary credentials last at most.</summary>
    internal const int LongestSession = 129_600;

    public required string AccessKey { get; init; }

    public required string Secret { get; init; }

    /// <summary>Whose buckets the holder works with.</summary>
    public required string Account { get; init; }

    /// <summary>When that account was made: one that is made anew under its name is another. Null in the tokens of
    /// older gateways.</summary>
    public long? AccountCreatedUnixMilliseconds { get; init; }

    /// <summary>What the session ends with; null in the tokens of older gateways.</summary>
    public CredentialSource? Source { get; init; }

    /// <summary>The id of the user of that account who got them, or null for the account itself.</summary>
    public string? User { get; init; }

    /// <summary>The account of the role that was taken; empty for one that an administrator made.</summary>
    public string? RoleAccount { get; init; }

    /// <summary>The name of the role, with <see cref="RoleAccount"/>.</summary>
    public string? Role { get; init; }

    /// <summary>The role's id: one that was made anew under the same name is another.</summary>
    public string? RoleId { get; init; }

    public string SessionName { get; init; } = "";

    /// <summary>A policy that narrows the session, or null.</summary>
    public string? Policy { get; init; }

    /// <summary>Null in the tokens of older gateways.</summary>
    public long? IssuedUnixSeconds { get; init; }

    public long ExpiresUnixSeconds { get; init; }

    internal static string NewAccessKey() =>
        "ASIA" + RandomNumberGenerator.GetString("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 16);

    internal static string NewSecret() => RandomNumberGenerator.GetHexString(40);
}

/// <summary>
/// Session tokens: a grant, encrypted by a secret that all gateways of the cluster share (AES-256-GCM, a random nonce
/// each). So nothing is stored for temporary credentials, and they end by themselves.
/// </summary>
internal sealed class SessionTokens(Pool pool)
{
    private const string SecretName = "sts.secret";
    private const int SecretBytes = 32;
    private const int NonceBytes = 12;
    private const int TagBytes = 16;
    private byte[]? _secret;

    internal async ValueTask<string> WriteAsync(SessionGrant grant, CancellationToken cancellation)
    {
        byte[] text = Json.Write(grant, RecordContext.Default.SessionGrant);
        var token = new byte[NonceBytes + TagBytes + text.Length];
        RandomNumberGenerator.Fill(token.AsSpan(0, NonceBytes));
        using var cipher = new AesGcm(await SecretAsync(cancellation), TagBytes);
        cipher.Encrypt(
            token.AsSpan(0, NonceBytes),
            text,
            token.AsSpan(NonceBytes + TagBytes),
            token.AsSpan(NonceBytes, TagBytes)
        );
        return Convert.ToBase64String(token);
    }

    /// <summary>Reads a token.</summary>
    /// <returns>Null if no gateway of this cluster wrote it.</returns>
    internal async ValueTask<SessionGrant?> ReadAsync(string token, CancellationToken cancellation)
    {
        var bytes = new byte[token.Length];
        if (!Convert.TryFromBase64String(token, bytes, out int length) || length <= NonceBytes + TagBytes)
        {
            return null;
        }

        var text = new byte[length - NonceBytes - TagBytes];
        using var cipher = new AesGcm(await SecretAsync(cancellation), TagBytes);
        try
        {
            cipher.Decrypt(
                bytes.AsSpan(0, NonceBytes),
                bytes.AsSpan(NonceBytes + TagBytes, text.Length),
                bytes.AsSpan(NonceBytes, TagBytes),
                text
            );
        }
        catch (AuthenticationTagMismatchException)
        {
            return null;
        }

        return Json.Read(text, RecordContext.Default.SessionGrant);
    }

    private async ValueTask<byte[]> SecretAsync(CancellationToken cancellation)
    {
        if (_secret is null)
        {
            using var operation = new PooledOperation();
            operation
                .Value.Add(OperationCode.AssertMissing)
                .AddData(OperationCode.WriteFull, 0, RandomNumberGenerator.GetBytes(SecretBytes));
            PoolResult made = await pool.ExecuteAsync(SecretName, operation.Value, cancellation);
            if (made.Code != ResultCode.Exists)
            {
                made.ThrowUnlessOk(SecretName);
            }

            // Whoever made it: all gateways use the one that is there.
            _secret = await pool.ReadWholeAsync(SecretName, cancellation);
        }

        return _secret!;
    }
}
