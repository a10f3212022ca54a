using System.Security.Cryptography;

namespace Storage.Security.Tls;

/// <summary>An external pre-shared key of TLS 1.3 (RFC 8446, 4.2.11).</summary>
/// <param name="Identity">The name under which the client offers it.</param>
/// <param name="Secret">The key, of 32 or 48 bytes.</param>
/// <param name="Hash">SHA-256, for TLS_AES_128_GCM_SHA256, or SHA-384, for TLS_AES_256_GCM_SHA384.</param>
public sealed record PreSharedKey(string Identity, byte[] Secret, HashAlgorithmName Hash);
