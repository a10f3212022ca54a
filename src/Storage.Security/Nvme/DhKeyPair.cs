using System.Text;
using static Storage.Security.Tls.OpenSsl;

namespace Storage.Security.Nvme;

/// <summary>A Diffie-Hellman group of RFC 7919, by the number that DH-HMAC-CHAP gives it.</summary>
public enum DhGroup : byte
{
    /// <summary>The NULL group: no exchange takes place.</summary>
    None = 0,

    /// <summary>2048 bits.</summary>
    Ffdhe2048 = 1,

    /// <summary>3072 bits.</summary>
    Ffdhe3072 = 2,

    /// <summary>4096 bits.</summary>
    Ffdhe4096 = 3,

    /// <summary>6144 bits.</summary>
    Ffdhe6144 = 4,

    /// <summary>8192 bits.</summary>
    Ffdhe8192 = 5,
}

/// <summary>One end's ephemeral key of a Diffie-Hellman exchange, in OpenSSL. All values are big-endian, and as long
/// as the group's prime. Making a key and agreeing take up to some tens of milliseconds each.</summary>
public sealed unsafe class DhKeyPair : IDisposable
{
    private readonly Reference _key;

    private DhKeyPair(Reference key, byte[] publicValue) => (_key, PublicValue) = (key, publicValue);

    /// <summary>What the other end needs.</summary>
    public byte[] PublicValue { get; }

    /// <summary>Makes a random key.</summary>
    /// <param name="group">Not <see cref="DhGroup.None"/>.</param>
    /// <returns>The key.</returns>
    public static DhKeyPair Generate(DhGroup group)
    {
        using var context = new Reference(Must(EVP_PKEY_CTX_new_from_name(0, "DH\0"u8, 0)), EVP_PKEY_CTX_free);
        Must(Math.Max(0, EVP_PKEY_keygen_init(context)));
        Must(
            Math.Max(
                0,
                EVP_PKEY_CTX_set_group_name(context, Encoding.ASCII.GetBytes($"ffdhe{group.ToString()[^4..]}\0"))
            )
        );
        nint made = 0;
        Must(Math.Max(0, EVP_PKEY_generate(context, &made)));
        var key = new Reference(made, EVP_PKEY_free);

        var value = new byte[EVP_PKEY_get_size(key)];
        Must(EVP_PKEY_get_octet_string_param(key, "encoded-pub-key\0"u8, value, value.Length, out _));
        return new DhKeyPair(key, value);
    }

    /// <summary>Computes the secret that both ends share.</summary>
    /// <param name="peerValue">The other end's public value; any bytes.</param>
    /// <returns>The secret; null unless the value lies between 1 and the prime less 1, both excluded.</returns>
    public byte[]? Agree(ReadOnlySpan<byte> peerValue)
    {
        using var peer = new Reference(Must(EVP_PKEY_new()), EVP_PKEY_free);
        using var context = new Reference(Must(EVP_PKEY_CTX_new_from_pkey(0, _key, 0)), EVP_PKEY_CTX_free);
        Must(Math.Max(0, EVP_PKEY_copy_parameters(peer, _key)));
        Must(Math.Max(0, EVP_PKEY_derive_init(context)));
        Must(Math.Max(0, EVP_PKEY_CTX_set_dh_pad(context, 1)));

        // With a safe prime and a key that is used once, the range is all there is to check (RFC 7919, 5.1). OpenSSL's
        // full check would cost an exponentiation with an exponent as long as the prime.
        var secret = new byte[PublicValue.Length];
        nint length = secret.Length;
        if (peerValue.Length == length && EVP_PKEY_set1_encoded_public_key(peer, peerValue, length) > 0)
        {
            using var check = new Reference(Must(EVP_PKEY_CTX_new_from_pkey(0, peer, 0)), EVP_PKEY_CTX_free);
            if (
                EVP_PKEY_public_check_quick(check) > 0
                && EVP_PKEY_derive_set_peer_ex(context, peer, 0) > 0
                && EVP_PKEY_derive(context, secret, &length) > 0
            )
            {
                return secret;
            }
        }

        ERR_clear_error();
        return null;
    }

    /// <summary>Erases the private key.</summary>
    public void Dispose() => _key.Dispose();
}
