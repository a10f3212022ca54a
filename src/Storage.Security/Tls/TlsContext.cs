using System.Security.Cryptography;
using static Storage.Security.Tls.OpenSsl;

namespace Storage.Security.Tls;

/// <summary>Credentials as OpenSSL takes them: TLS 1.3 only, and both ends prove who they are. Used on one
/// loop.</summary>
public sealed unsafe class TlsContext : IDisposable
{
    internal const int Tls13 = 0x304;
    private const int MostSessions = 4096;
    private const int RequirePeer = 3;

    private readonly Dictionary<string, Reference> _sessions = [];
    private readonly Credentials? _credentials;

    /// <summary>Sets OpenSSL up.</summary>
    /// <param name="credentials">What this end shows, and whom it believes.</param>
    /// <param name="sharedKeys">Finds the pre-shared key of a name, or null; null to take certificates only. With it no
    /// session is resumed, as a ticket would not tell whose key it came of.</param>
    /// <exception cref="CryptographicException">OpenSSL does not take them.</exception>
    public TlsContext(Credentials credentials, Func<string, byte[]?>? sharedKeys = null)
        : this()
    {
        const int SetMode = 33,
            NoAutomaticChain = 8,
            EllipticKey = 408;
        _credentials = credentials;
        SharedKeys = sharedKeys;
        nint context = Native.DangerousGetHandle();
        Must(SSL_CTX_ctrl(context, SetMode, NoAutomaticChain, 0));
        Must(SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256\0"u8));
        byte[] certificate = credentials.Certificate.RawData;
        Must(SSL_CTX_use_certificate_ASN1(context, certificate.Length, certificate));
        using ECDsa key = credentials.OpenKey();
        byte[] secret = key.ExportECPrivateKey();
        Must(SSL_CTX_use_PrivateKey_ASN1(EllipticKey, context, secret, secret.Length));
        CryptographicOperations.ZeroMemory(secret);
        foreach (byte[] root in credentials.Trust.Certificates)
        {
            Believe(SSL_CTX_get_cert_store(context), root);
        }

        Must(SSL_CTX_set_num_tickets(context, sharedKeys is null ? 1u : 0u));
        SSL_CTX_set_alpn_select_cb(context, &TlsSession.SelectProtocol, 0);
        if (sharedKeys is not null)
        {
            SSL_CTX_set_psk_server_callback(context, &TlsSession.FindSharedKey);
        }
    }

    private TlsContext()
    {
        const int SetOldestVersion = 123;
        nint context = Must(SSL_CTX_new(TLS_method()));
        Native = new Reference(context, SSL_CTX_free);
        Must(SSL_CTX_ctrl(context, SetOldestVersion, Tls13, 0));
        SSL_CTX_set_verify(context, RequirePeer, 0);
        Must(SSL_CTX_set_session_id_context(context, SessionContext, SessionContext.Length));
    }

    /// <summary>What it was made of.</summary>
    /// <exception cref="InvalidOperationException">It comes from <see cref="ForSharedKeys"/>.</exception>
    public Credentials Credentials => _credentials ?? throw new InvalidOperationException("it has no certificate");

    /// <summary>OpenSSL takes only sessions, and so pre-shared keys, that carry this mark.</summary>
    internal static ReadOnlySpan<byte> SessionContext => "storage"u8;

    internal Reference Native { get; }

    internal Func<string, byte[]?>? SharedKeys { get; }

    /// <summary>Sets OpenSSL up for connections that have a <see cref="TlsLayer.SharedKey"/>. It has no certificate
    /// and believes none, so a handshake without that key fails.</summary>
    /// <returns>The context.</returns>
    public static TlsContext ForSharedKeys()
    {
        var made = new TlsContext();
        nint context = made.Native.DangerousGetHandle();
        Must(SSL_CTX_set_num_tickets(context, 0));
        SSL_CTX_set_psk_find_session_callback(context, &TlsSession.AcceptSharedKey);
        SSL_CTX_set_psk_use_session_callback(context, &TlsSession.OfferSharedKey);
        return made;
    }

    /// <summary>No more connections are made with it; those that there are go on.</summary>
    public void Dispose()
    {
        ForgetSessions();
        Native.Dispose();
    }

    internal Reference? TakeSession(string peer) => _sessions.Remove(peer, out Reference? session) ? session : null;

    internal void KeepSession(string peer, Reference session)
    {
        TakeSession(peer)?.Dispose();
        if (_sessions.Count >= MostSessions)
        {
            ForgetSessions();
        }

        _sessions.Add(peer, session);
    }

    private static void Believe(nint store, byte[] root)
    {
        const nuint NoTimeCheck = 0x200000; // times are judged with a reason, and for resumed sessions too
        fixed (byte* start = root)
        {
            byte* at = start;
            nint certificate = Must(d2i_X509(0, &at, root.Length));
            int added = X509_STORE_add_cert(store, certificate);
            X509_free(certificate);
            Must(added);
        }

        Must(X509_STORE_set_flags(store, NoTimeCheck));
    }

    private void ForgetSessions()
    {
        foreach (Reference session in _sessions.Values)
        {
            session.Dispose();
        }

        _sessions.Clear();
    }
}
