using System.Security.Cryptography;
using System.Text;

namespace Storage.Security.Nvme;

/// <summary>A secret of NVMe's in-band authentication, DH-HMAC-CHAP. Its text form is
/// <c>DHHC-1:HH:BASE64:</c>.</summary>
public sealed class DhChapKey
{
    private const string Prefix = "DHHC-1";

    private readonly NvmeHash _hash;
    private readonly byte[] _secret;

    private DhChapKey(NvmeHash hash, byte[] secret) => (_hash, _secret) = (hash, secret);

    /// <summary>The text form, which holds the secret.</summary>
    public string Text => KeyText.Write(Prefix, _hash, _secret);

    /// <summary>Makes a random key of 32 bytes, of the type that every host supports.</summary>
    /// <returns>The key.</returns>
    public static DhChapKey Generate() => new(NvmeHash.Sha256, RandomNumberGenerator.GetBytes(32));

    /// <summary>Reads a key and checks its CRC.</summary>
    /// <param name="text">The text form.</param>
    /// <returns>The key.</returns>
    /// <exception cref="FormatException">The text is no such key. The message does not repeat it.</exception>
    public static DhChapKey Parse(string text)
    {
        (NvmeHash hash, byte[] secret) = KeyText.Read(text, Prefix, NvmeHash.Sha512, "nvme gen-dhchap-key");
        return new DhChapKey(hash, secret);
    }

    /// <summary>Binds the secret to the one who proves itself with it, if the key names a hash function.</summary>
    /// <param name="nqn">The host's NQN for a host's key, and the subsystem's NQN for a controller's key.</param>
    /// <returns>The key of the HMAC that answers a challenge.</returns>
    public byte[] Transform(string nqn) =>
        _hash == NvmeHash.None
            ? [.. _secret]
            : CryptographicOperations.HmacData(
                _hash.Algorithm(),
                _secret,
                Encoding.UTF8.GetBytes(nqn + "NVMe-over-Fabrics")
            );
}
