using System.Security.Cryptography;
using System.Text;

namespace Storage.Security.Tls;

/// <summary>The steps of TLS 1.3's key schedule (RFC 8446, 7.1) that are needed before OpenSSL has a key.</summary>
internal static class KeySchedule
{
    /// <summary>HKDF-Expand-Label. The context has at most 255 bytes, and so has the output.</summary>
    public static byte[] ExpandLabel(HashAlgorithmName hash, byte[] secret, string label, byte[] context, int length)
    {
        byte[] name = Encoding.ASCII.GetBytes("tls13 " + label);
        byte[] info = [0, (byte)length, (byte)name.Length, .. name, checked((byte)context.Length), .. context];
        return HKDF.Expand(hash, secret, length, info);
    }

    /// <summary>The binder by which a client proves that it has a key (RFC 8446, 4.2.11.2).</summary>
    /// <param name="key">The key.</param>
    /// <param name="hello">The first ClientHello, up to its list of binders.</param>
    public static byte[] Binder(PreSharedKey key, ReadOnlySpan<byte> hello)
    {
        byte[] early = HKDF.Extract(key.Hash, key.Secret);
        byte[] nothing = CryptographicOperations.HashData(key.Hash, []);
        byte[] binderKey = ExpandLabel(key.Hash, early, "ext binder", nothing, early.Length);
        byte[] finishedKey = ExpandLabel(key.Hash, binderKey, "finished", [], early.Length);
        return CryptographicOperations.HmacData(
            key.Hash,
            finishedKey,
            CryptographicOperations.HashData(key.Hash, hello)
        );
    }
}
