using System.Security.Cryptography;
using System.Text;
using Storage.Security.Tls;

namespace Storage.Security.Nvme;

/// <summary>How a host encodes the label of HKDF when it derives keys for TLS.</summary>
public enum LabelEncoding
{
    /// <summary>As RFC 8446, 7.1 and the NVMe/TCP specification say. nvme-cli does so from version 2.16 on.</summary>
    Standard,

    /// <summary>As nvme-cli does up to version 2.15, and later with <c>--compat</c>: the length of the output is
    /// little-endian, and label and context have no length bytes.</summary>
    Legacy,
}

/// <summary>
/// The configured pre-shared key (PSK) of NVMe/TCP. Its text form is <c>NVMeTLSkey-1:HH:BASE64:</c>. The NVMe/TCP
/// specification derives from it a retained key for one host, and from that the key that TLS uses for one subsystem.
/// </summary>
public sealed class NvmeTlsKey
{
    private const string Prefix = "NVMeTLSkey-1";

    private readonly NvmeHash _hash;
    private readonly byte[] _secret;

    private NvmeTlsKey(NvmeHash hash, byte[] secret) => (_hash, _secret) = (hash, secret);

    /// <summary>The text form, which holds the secret.</summary>
    public string Text => KeyText.Write(Prefix, _hash, _secret);

    /// <summary>Makes a random key of 32 bytes, of the type that every host supports.</summary>
    /// <returns>The key.</returns>
    public static NvmeTlsKey Generate() => new(NvmeHash.Sha256, RandomNumberGenerator.GetBytes(32));

    /// <summary>Reads a key and checks its CRC.</summary>
    /// <param name="text">The text form.</param>
    /// <returns>The key.</returns>
    /// <exception cref="FormatException">The text is no such key. The message does not repeat it.</exception>
    public static NvmeTlsKey Parse(string text)
    {
        (NvmeHash hash, byte[] secret) = KeyText.Read(text, Prefix, NvmeHash.Sha384, "nvme gen-tls-key");
        return new NvmeTlsKey(hash, secret);
    }

    /// <summary>Derives the key that TLS uses between a host and a subsystem.</summary>
    /// <param name="identity">Names both ends, and the identity's version and hash function.</param>
    /// <param name="encoding">How the host derives keys.</param>
    /// <returns>The key, with the identity as the host sends it; null if the NQNs together are too long for an identity
    /// of version 0.</returns>
    public PreSharedKey? Derive(PskIdentity identity, LabelEncoding encoding)
    {
        HashAlgorithmName hash = identity.Hash.Algorithm();
        byte[] retained =
            _hash == NvmeHash.None
                ? _secret
                : Derive(_hash.Algorithm(), _secret, "HostNQN", identity.HostNqn, _secret.Length, encoding);
        string name = identity.ToString();
        string context = name;
        if (identity.Version == 1)
        {
            byte[] ends = Encoding.UTF8.GetBytes($"{identity.HostNqn} {identity.SubsystemNqn} NVMe-over-Fabrics");
            string digest = Convert.ToBase64String(CryptographicOperations.HmacData(hash, retained, ends));
            (name, context) = ($"{name} {digest}", $"{(int)identity.Hash:00} {digest}");
        }

        return Encoding.UTF8.GetByteCount(context) > byte.MaxValue
            ? null
            : new PreSharedKey(
                name,
                Derive(hash, retained, "nvme-tls-psk", context, identity.Hash.Length(), encoding),
                hash
            );
    }

    private static byte[] Derive(
        HashAlgorithmName hash,
        byte[] key,
        string label,
        string context,
        int length,
        LabelEncoding encoding
    )
    {
        byte[] extracted = HKDF.Extract(hash, key);
        return encoding == LabelEncoding.Standard
            ? KeySchedule.ExpandLabel(hash, extracted, label, Encoding.UTF8.GetBytes(context), length)
            : HKDF.Expand(
                hash,
                extracted,
                length,
                [(byte)length, 0, .. Encoding.UTF8.GetBytes($"tls13 {label}{context}")]
            );
    }
}
