using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Storage.Security.Tls;

/// <summary>OpenSSL 3, under the names of its manual. .NET's own TLS would take each record through streams and
/// tasks.</summary>
internal static unsafe partial class OpenSsl
{
    private const string Ssl = "libssl.so.3";
    private const string Crypto = "libcrypto.so.3";

    /// <summary>Takes the reason for this thread's last failure.</summary>
    public static string TakeError()
    {
        string? reason = Marshal.PtrToStringUTF8(ERR_reason_error_string(ERR_peek_last_error()));
        ERR_clear_error();
        return reason ?? "no reason given";
    }

    /// <summary>For calls that answer 0 when they fail.</summary>
    public static nint Must(nint result) =>
        result != 0 ? result : throw new CryptographicException($"OpenSSL: {TakeError()}");

    [LibraryImport(Ssl)]
    public static partial nint TLS_method();

    [LibraryImport(Ssl)]
    public static partial nint SSL_CTX_new(nint method);

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_free(nint context);

    [LibraryImport(Ssl)]
    public static partial nint SSL_CTX_ctrl(nint context, int command, nint number, nint pointer);

    [LibraryImport(Ssl)]
    public static partial int SSL_CTX_set_ciphersuites(nint context, ReadOnlySpan<byte> names);

    [LibraryImport(Ssl)]
    public static partial int SSL_CTX_use_certificate_ASN1(nint context, int length, ReadOnlySpan<byte> certificate);

    [LibraryImport(Ssl)]
    public static partial int SSL_CTX_use_PrivateKey_ASN1(int type, nint context, ReadOnlySpan<byte> key, nint length);

    [LibraryImport(Ssl)]
    public static partial nint SSL_CTX_get_cert_store(nint context);

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_set_verify(nint context, int mode, nint callback);

    [LibraryImport(Ssl)]
    public static partial int SSL_CTX_set_session_id_context(nint context, ReadOnlySpan<byte> id, int length);

    [LibraryImport(Ssl)]
    public static partial int SSL_CTX_set_num_tickets(nint context, nuint count);

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_set_alpn_select_cb(
        nint context,
        delegate* unmanaged<nint, byte**, byte*, byte*, uint, nint, int> select,
        nint argument
    );

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_set_psk_server_callback(
        nint context,
        delegate* unmanaged<nint, nint, byte*, uint, uint> find
    );

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_set_psk_find_session_callback(
        nint context,
        delegate* unmanaged<nint, byte*, nint, nint*, int> find
    );

    [LibraryImport(Ssl)]
    public static partial void SSL_CTX_set_psk_use_session_callback(
        nint context,
        delegate* unmanaged<nint, nint, byte**, nint*, nint*, int> use
    );

    [LibraryImport(Ssl)]
    public static partial int SSL_set_ciphersuites(nint ssl, ReadOnlySpan<byte> names);

    [LibraryImport(Ssl)]
    public static partial nint SSL_CIPHER_find(nint ssl, ReadOnlySpan<byte> id);

    [LibraryImport(Ssl)]
    public static partial nint SSL_SESSION_new();

    [LibraryImport(Ssl)]
    public static partial int SSL_SESSION_set1_master_key(nint session, ReadOnlySpan<byte> key, nint length);

    [LibraryImport(Ssl)]
    public static partial int SSL_SESSION_set1_id_context(nint session, ReadOnlySpan<byte> id, int length);

    [LibraryImport(Ssl)]
    public static partial int SSL_SESSION_set_cipher(nint session, nint cipher);

    [LibraryImport(Ssl)]
    public static partial int SSL_SESSION_set_protocol_version(nint session, int version);

    [LibraryImport(Ssl)]
    public static partial nint SSL_new(SafeHandle context);

    [LibraryImport(Ssl)]
    public static partial void SSL_free(nint ssl);

    [LibraryImport(Ssl)]
    public static partial void SSL_set_bio(nint ssl, nint read, nint write);

    [LibraryImport(Ssl)]
    public static partial nint SSL_get_rbio(nint ssl);

    [LibraryImport(Ssl)]
    public static partial void SSL_set_connect_state(nint ssl);

    [LibraryImport(Ssl)]
    public static partial void SSL_set_accept_state(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_do_handshake(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_read(nint ssl, Span<byte> room, int length);

    [LibraryImport(Ssl)]
    public static partial int SSL_write(nint ssl, ReadOnlySpan<byte> bytes, int length);

    [LibraryImport(Ssl), SuppressGCTransition]
    public static partial int SSL_pending(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_get_error(nint ssl, int result);

    [LibraryImport(Ssl)]
    public static partial nint SSL_get_verify_result(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_shutdown(nint ssl);

    [LibraryImport(Ssl)]
    public static partial void SSL_set_shutdown(nint ssl, int mode);

    [LibraryImport(Ssl)]
    public static partial int SSL_key_update(nint ssl, int type);

    [LibraryImport(Ssl)]
    public static partial nint SSL_get0_peer_certificate(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_set_alpn_protos(nint ssl, ReadOnlySpan<byte> names, int length);

    [LibraryImport(Ssl)]
    public static partial void SSL_get0_alpn_selected(nint ssl, out nint name, out uint length);

    [LibraryImport(Ssl)]
    public static partial int SSL_export_keying_material(
        nint ssl,
        Span<byte> keys,
        nint length,
        ReadOnlySpan<byte> label,
        nint labelLength,
        nint context,
        nint contextLength,
        int hasContext
    );

    [LibraryImport(Ssl)]
    public static partial nint SSL_get1_session(nint ssl);

    [LibraryImport(Ssl)]
    public static partial int SSL_set_session(nint ssl, SafeHandle session);

    [LibraryImport(Ssl)]
    public static partial int SSL_session_reused(nint ssl);

    [LibraryImport(Ssl)]
    public static partial void SSL_SESSION_free(nint session);

    [LibraryImport(Crypto)]
    public static partial nint BIO_meth_new(int type, ReadOnlySpan<byte> name);

    [LibraryImport(Crypto)]
    public static partial int BIO_meth_set_read(nint method, delegate* unmanaged<nint, byte*, int, int> read);

    [LibraryImport(Crypto)]
    public static partial int BIO_meth_set_write(nint method, delegate* unmanaged<nint, byte*, int, int> write);

    [LibraryImport(Crypto)]
    public static partial int BIO_meth_set_ctrl(nint method, nint control);

    [LibraryImport(Crypto)]
    public static partial nint BIO_meth_get_ctrl(nint method);

    [LibraryImport(Crypto)]
    public static partial nint BIO_s_null();

    [LibraryImport(Crypto)]
    public static partial nint BIO_new(nint method);

    [LibraryImport(Crypto)]
    public static partial void BIO_set_data(nint bio, nint data);

    [LibraryImport(Crypto), SuppressGCTransition]
    public static partial nint BIO_get_data(nint bio);

    [LibraryImport(Crypto)]
    public static partial void BIO_set_flags(nint bio, int flags);

    [LibraryImport(Crypto)]
    public static partial nint d2i_X509(nint into, byte** bytes, nint length);

    [LibraryImport(Crypto)]
    public static partial int i2d_X509(nint certificate, byte** bytes);

    [LibraryImport(Crypto)]
    public static partial void X509_free(nint certificate);

    [LibraryImport(Crypto)]
    public static partial int X509_STORE_add_cert(nint store, nint certificate);

    [LibraryImport(Crypto)]
    public static partial int X509_STORE_set_flags(nint store, nuint flags);

    [LibraryImport(Crypto)]
    public static partial nint X509_verify_cert_error_string(nint error);

    [LibraryImport(Crypto)]
    public static partial nint EVP_PKEY_CTX_new_from_name(nint library, ReadOnlySpan<byte> name, nint properties);

    [LibraryImport(Crypto)]
    public static partial nint EVP_PKEY_CTX_new_from_pkey(nint library, SafeHandle key, nint properties);

    [LibraryImport(Crypto)]
    public static partial void EVP_PKEY_CTX_free(nint context);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_CTX_set_group_name(SafeHandle context, ReadOnlySpan<byte> name);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_CTX_set_dh_pad(SafeHandle context, int pads);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_keygen_init(SafeHandle context);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_generate(SafeHandle context, nint* key);

    [LibraryImport(Crypto)]
    public static partial nint EVP_PKEY_new();

    [LibraryImport(Crypto)]
    public static partial void EVP_PKEY_free(nint key);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_get_size(SafeHandle key);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_get_octet_string_param(
        SafeHandle key,
        ReadOnlySpan<byte> name,
        Span<byte> room,
        nint length,
        out nint written
    );

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_copy_parameters(SafeHandle to, SafeHandle from);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_set1_encoded_public_key(SafeHandle key, ReadOnlySpan<byte> value, nint length);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_public_check_quick(SafeHandle context);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_derive_init(SafeHandle context);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_derive_set_peer_ex(SafeHandle context, SafeHandle peer, int validates);

    [LibraryImport(Crypto)]
    public static partial int EVP_PKEY_derive(SafeHandle context, Span<byte> secret, nint* length);

    [LibraryImport(Crypto)]
    public static partial nuint ERR_peek_last_error();

    [LibraryImport(Crypto)]
    public static partial nint ERR_reason_error_string(nuint error);

    [LibraryImport(Crypto)]
    public static partial void ERR_clear_error();

    /// <summary>One reference to an object of OpenSSL, given up when nobody uses it any more.</summary>
    public sealed class Reference : SafeHandle
    {
        private readonly Action<nint> _free;

        public Reference(nint pointer, Action<nint> free)
            : base(0, ownsHandle: true)
        {
            _free = free;
            SetHandle(pointer);
        }

        public override bool IsInvalid => handle == 0;

        protected override bool ReleaseHandle()
        {
            _free(handle);
            return true;
        }
    }
}
