using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace Storage.Security.Tls;

/// <summary>The pre-shared keys that the first message of a TLS 1.3 client offers (RFC 8446, 4.1.2 and 4.2.11). OpenSSL
/// reads and checks the whole message again.</summary>
public sealed class ClientHello
{
    /// <summary>The first byte of a record of the handshake, and so of a connection.</summary>
    public const byte RecordType = 22;

    /// <summary>Bytes of a record's header.</summary>
    internal const int RecordHeaderLength = 5;

    /// <summary>The most bytes that a record holds.</summary>
    internal const int LongestRecord = 16 << 10;

    private const int PreSharedKeyExtension = 41;

    private readonly List<string> _identities = [];
    private readonly List<byte[]> _binders = [];
    private byte[] _bound = [];

    private ClientHello() { }

    /// <summary>The names of the keys, as the client has sent them.</summary>
    public IReadOnlyList<string> Identities => _identities;

    /// <summary>Reads a message.</summary>
    /// <param name="message">The content of the first record; any bytes.</param>
    /// <returns>Null if it is not exactly one ClientHello.</returns>
    public static ClientHello? Read(ReadOnlySpan<byte> message)
    {
        const int VersionAndRandom = 34;
        ReadOnlySpan<byte> rest = message;
        if (
            !Take(ref rest, 1, out ReadOnlySpan<byte> type)
            || type[0] != 1
            || !TakeVector(ref rest, 3, out ReadOnlySpan<byte> body)
            || !rest.IsEmpty
            || !Take(ref body, VersionAndRandom, out _)
            || !TakeVector(ref body, 1, out _) // session
            || !TakeVector(ref body, 2, out _) // cipher suites
            || !TakeVector(ref body, 1, out _) // compression
            || !TakeVector(ref body, 2, out ReadOnlySpan<byte> extensions)
            || !body.IsEmpty
        )
        {
            return null;
        }

        var hello = new ClientHello();
        while (Take(ref extensions, 2, out type) && TakeVector(ref extensions, 2, out ReadOnlySpan<byte> extension))
        {
            if (BinaryPrimitives.ReadUInt16BigEndian(type) == PreSharedKeyExtension)
            {
                return extensions.IsEmpty && hello.ReadOffers(message, extension) ? hello : null;
            }
        }

        return hello;
    }

    /// <summary>Whether the client has offered a key, and has proved that it knows it.</summary>
    /// <param name="key">The key.</param>
    /// <returns>True if the binder of the key's identity is right.</returns>
    public bool Proves(PreSharedKey key) =>
        _identities.IndexOf(key.Identity) is >= 0 and var index
        && CryptographicOperations.FixedTimeEquals(_binders[index], KeySchedule.Binder(key, _bound));

    private static bool Take(scoped ref ReadOnlySpan<byte> rest, int length, out ReadOnlySpan<byte> taken)
    {
        taken = rest[..Math.Min(length, rest.Length)];
        rest = rest[taken.Length..];
        return taken.Length == length;
    }

    private static bool TakeVector(scoped ref ReadOnlySpan<byte> rest, int lengthBytes, out ReadOnlySpan<byte> taken)
    {
        bool hasLength = Take(ref rest, lengthBytes, out taken);
        int length = 0;
        foreach (byte digit in taken)
        {
            length = (length << 8) | digit;
        }

        return hasLength && Take(ref rest, length, out taken);
    }

    // The extension ends the message, so the binders cover all that comes before their list.
    private bool ReadOffers(ReadOnlySpan<byte> message, ReadOnlySpan<byte> extension)
    {
        const int TicketAge = 4;
        if (!TakeVector(ref extension, 2, out ReadOnlySpan<byte> identities))
        {
            return false;
        }

        _bound = message[..^extension.Length].ToArray();
        if (!TakeVector(ref extension, 2, out ReadOnlySpan<byte> binders))
        {
            return false;
        }

        while (!identities.IsEmpty)
        {
            if (
                !TakeVector(ref identities, 2, out ReadOnlySpan<byte> identity)
                || !Take(ref identities, TicketAge, out _)
                || !TakeVector(ref binders, 1, out ReadOnlySpan<byte> binder)
            )
            {
                return false;
            }

            _identities.Add(Encoding.UTF8.GetString(identity));
            _binders.Add(binder.ToArray());
        }

        return true;
    }
}
