using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Storage.Reactor;
using static Storage.Security.Tls.OpenSsl;

namespace Storage.Security.Tls;

/// <summary>One connection in OpenSSL, which never sees a socket: its BIO is the carrier's memory.</summary>
internal sealed unsafe class TlsSession : IRecords
{
    // RFC 8446, 5.5: one key of AES-GCM is good for 2^24.5 records. OpenSSL does not count them.
    private const int RecordsPerKey = 1 << 23;

    private static readonly nint s_method = CreateMethod();

    private readonly TlsLayer _layer;
    private readonly RecordCarrier _carrier;
    private readonly nint _ssl;
    private readonly byte[] _keyIdentity = []; // pinned: OpenSSL reads it after the callback has returned
    private GCHandle<TlsSession> _self;
    private string? _remembers;
    private int _records;

    public TlsSession(TlsLayer layer, RecordCarrier carrier, bool dials)
    {
        _layer = layer;
        _carrier = carrier;
        _ssl = Must(SSL_new(layer.Context.Native));
        _self = new GCHandle<TlsSession>(this);
        nint bio = Must(BIO_new(s_method));
        BIO_set_data(bio, GCHandle<TlsSession>.ToIntPtr(_self));
        SSL_set_bio(_ssl, bio, bio);
        if (layer.SharedKey is { } key)
        {
            _keyIdentity = GC.AllocateArray<byte>(Encoding.UTF8.GetByteCount(key.Identity), pinned: true);
            Encoding.UTF8.GetBytes(key.Identity, _keyIdentity);

            // OpenSSL chooses the suite before the key, and passes over a key of another hash function.
            // A tlshd that uses a long key with SHA-256 does not offer AES-128-GCM.
            ReadOnlySpan<byte> suites =
                UsesSha384 ? "TLS_AES_256_GCM_SHA384\0"u8
                : key.Secret.Length > SHA256.HashSizeInBytes ? "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256\0"u8
                : "TLS_AES_128_GCM_SHA256\0"u8;
            Must(SSL_set_ciphersuites(_ssl, suites));
        }

        if (!dials)
        {
            SSL_set_accept_state(_ssl);
            return;
        }

        SSL_set_connect_state(_ssl);
        if (layer.MaySign)
        {
            _ = SSL_set_alpn_protos(_ssl, SignedProtocol, SignedProtocol.Length); // without it, it encrypts
        }

        _remembers = layer.Peer;
        using Reference? earlier = _remembers is null ? null : layer.Context.TakeSession(_remembers);
        if (earlier is not null)
        {
            Must(SSL_set_session(_ssl, earlier));
        }
    }

    /// <summary>The name whose pre-shared key OpenSSL was given last: it stops at the first that it takes.</summary>
    public string? SharedKeyName { get; private set; }

    /// <summary>A ticket or a pre-shared key took the place of certificates.</summary>
    public bool IsResumed => SSL_session_reused(_ssl) != 0;

    /// <summary>Both ends want <see cref="SignedRecords"/>.</summary>
    public bool IsSigned
    {
        get
        {
            SSL_get0_alpn_selected(_ssl, out _, out uint length);
            return length > 0;
        }
    }

    public bool MayHaveMore => !_carrier.Rest.IsEmpty || SSL_pending(_ssl) > 0;

    private bool UsesSha384 => _layer.SharedKey?.Hash == HashAlgorithmName.SHA384;

    // An ALPN list of one name.
    private static ReadOnlySpan<byte> SignedProtocol => "\u0010storage-signed/1"u8;

    /// <summary>Takes the handshake as far as it goes.</summary>
    /// <returns>Whether it is complete.</returns>
    public bool Shake()
    {
        ERR_clear_error();
        return Judge(SSL_do_handshake(_ssl)) > 0;
    }

    public PeerCertificate? ReadPeer()
    {
        nint certificate = SSL_get0_peer_certificate(_ssl);
        if (certificate == 0)
        {
            return null;
        }

        var bytes = new byte[i2d_X509(certificate, null)];
        fixed (byte* start = bytes)
        {
            byte* at = start;
            Must(i2d_X509(certificate, &at));
        }

        using X509Certificate2 read = X509CertificateLoader.LoadCertificate(bytes);
        return PeerCertificate.Of(read);
    }

    /// <summary>Derives keys that only the two ends know (RFC 8446, 7.5).</summary>
    public void ExportKeys(Span<byte> keys)
    {
        ReadOnlySpan<byte> label = "EXPORTER-storage-signed/1"u8;
        Must(Math.Max(0, SSL_export_keying_material(_ssl, keys, keys.Length, label, label.Length, 0, 0, 0)));
    }

    public void Write(BufferSegment bytes) => Write(bytes.Span);

    public void Write(ReadOnlySpan<byte> bytes)
    {
        if (_layer.BytesWithoutKeyUpdate is not { } limit)
        {
            _records += 1 + (bytes.Length / IRecords.Longest);
            if (_records > RecordsPerKey && SSL_key_update(_ssl, 0) == 1)
            {
                _records = 0;
            }
        }
        else if (_carrier.Stream.BytesSent >= limit)
        {
            _carrier.Failure ??= "its TLS keys have protected as much data as they may; a new connection gets new ones";
        }

        // The carrier takes everything, so a write that is not whole has failed.
        if (SSL_write(_ssl, bytes, bytes.Length) != bytes.Length)
        {
            _carrier.Failure ??= TakeError();
        }
    }

    public int Read(Span<byte> room)
    {
        if (ERR_peek_last_error() != 0)
        {
            ERR_clear_error(); // of other work on this thread; it would be taken for this connection's
        }

        int count = Judge(SSL_read(_ssl, room, room.Length));
        if (count > 0 && _remembers is { } peer)
        {
            _remembers = null; // its ticket came before its first data
            _layer.Context.KeepSession(peer, new Reference(Must(SSL_get1_session(_ssl)), SSL_SESSION_free));
        }

        return count;
    }

    public void SayGoodbye() => _ = SSL_shutdown(_ssl);

    public void Dispose()
    {
        const int BothWays = 3;
        SSL_set_shutdown(_ssl, BothWays); // else its ticket would be void; frames have their own ends
        SSL_free(_ssl);
        _self.Dispose();
    }

    [UnmanagedCallersOnly]
    internal static int SelectProtocol(
        nint ssl,
        byte** chosen,
        byte* chosenLength,
        byte* offered,
        uint length,
        nint argument
    )
    {
        const int NoneOfThem = 3;
        if (
            !Of(SSL_get_rbio(ssl))._layer.MaySign
            || !new ReadOnlySpan<byte>(offered, (int)length).SequenceEqual(SignedProtocol)
        )
        {
            return NoneOfThem;
        }

        *chosen = offered + 1;
        *chosenLength = offered[0];
        return 0;
    }

    [UnmanagedCallersOnly]
    internal static uint FindSharedKey(nint ssl, nint name, byte* room, uint length)
    {
        TlsSession session = Of(SSL_get_rbio(ssl));
        string asked = Marshal.PtrToStringUTF8(name) ?? "";
        if (
            session._layer.Context.SharedKeys!(asked) is not { } key
            || !key.AsSpan().TryCopyTo(new Span<byte>(room, (int)length))
        )
        {
            return 0;
        }

        session.SharedKeyName = asked;
        return (uint)key.Length;
    }

    [UnmanagedCallersOnly]
    internal static int AcceptSharedKey(nint ssl, byte* identity, nint length, nint* found)
    {
        TlsSession session = Of(SSL_get_rbio(ssl));
        bool isOurs = new ReadOnlySpan<byte>(identity, (int)length).SequenceEqual(session._keyIdentity);
        *found = isOurs ? session.WrapSharedKey() : 0;
        return 1;
    }

    [UnmanagedCallersOnly]
    internal static int OfferSharedKey(nint ssl, nint digest, byte** identity, nint* length, nint* offered)
    {
        TlsSession session = Of(SSL_get_rbio(ssl));
        *identity = (byte*)Marshal.UnsafeAddrOfPinnedArrayElement(session._keyIdentity, 0);
        *length = session._keyIdentity.Length;
        *offered = session.WrapSharedKey();
        return 1;
    }

    // OpenSSL takes a key in the form of a session, which it frees. Without one the handshake fails.
    private nint WrapSharedKey()
    {
        if (_layer.SharedKey is not { } key || SSL_SESSION_new() is not (not 0 and var session))
        {
            return 0;
        }

        ReadOnlySpan<byte> suite = [0x13, (byte)(UsesSha384 ? 2 : 1)];
        if (
            SSL_SESSION_set1_master_key(session, key.Secret, key.Secret.Length) == 1
            && SSL_SESSION_set1_id_context(session, TlsContext.SessionContext, TlsContext.SessionContext.Length) == 1
            && SSL_SESSION_set_cipher(session, SSL_CIPHER_find(_ssl, suite)) == 1
            && SSL_SESSION_set_protocol_version(session, TlsContext.Tls13) == 1
        )
        {
            return session;
        }

        SSL_SESSION_free(session);
        return 0;
    }

    private int Judge(int result)
    {
        const int WantsMore = 2,
            Ended = 6;
        if (result <= 0 && SSL_get_error(_ssl, result) is not WantsMore and var error)
        {
            string reason = TakeError();
            _carrier.Failure ??=
                error == Ended ? ""
                : SSL_get_verify_result(_ssl) is not 0 and var verdict
                    ? "its certificate is not of this cluster, or not for this use "
                        + $"({Marshal.PtrToStringUTF8(X509_verify_cert_error_string(verdict))})"
                : reason == "wrong version number" ? "it speaks no TLS: it has no identity"
                : reason;
        }

        return Math.Max(result, 0);
    }

    private static TlsSession Of(nint bio) => GCHandle<TlsSession>.FromIntPtr(BIO_get_data(bio)).Target;

    private static nint CreateMethod()
    {
        const int SourceAndSink = 0x400;
        nint method = Must(BIO_meth_new(SourceAndSink, "carrier\0"u8));
        Must(BIO_meth_set_read(method, &ReadCarrier));
        Must(BIO_meth_set_write(method, &WriteCarrier));

        // OpenSSL asks a dozen times for each record whether the kernel does the TLS. Its own null BIO says no without
        // a call into managed code, and lets a flush succeed.
        Must(BIO_meth_set_ctrl(method, Must(BIO_meth_get_ctrl(BIO_s_null()))));
        return method;
    }

    [UnmanagedCallersOnly]
    private static int ReadCarrier(nint bio, byte* room, int length)
    {
        const int RetryRead = 0x09;
        int count = Of(bio)._carrier.Take(new Span<byte>(room, length));
        if (count == 0)
        {
            BIO_set_flags(bio, RetryRead);
            return -1;
        }

        return count;
    }

    [UnmanagedCallersOnly]
    private static int WriteCarrier(nint bio, byte* bytes, int length)
    {
        Of(bio)._carrier.Stream.Send(new ReadOnlySpan<byte>(bytes, length));
        return length;
    }
}
