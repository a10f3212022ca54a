using System.Buffers.Binary;
using System.Text;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>NBD sessions: options, then requests with simple, structured or extended headers, on a small volume, a
/// huge one, a snapshot and a clone.</summary>
internal sealed class NbdFuzzer(int port) : IFuzzer
{
    private const int LongestPayload = 32 << 20;
    private const int Read = 0,
        Write = 1,
        Disconnect = 2,
        WriteZeroes = 6,
        NoHole = 2,
        HasPayload = 32;

    private static readonly (string Name, long Size)[] s_exports =
    [
        ("small", 33 << 20),
        ("small@then", 33 << 20),
        ("clone", 33 << 20),
        ("huge", 1L << 40),
    ];

    public static async Task<NbdFuzzer> CreateAsync(FuzzedCluster cluster)
    {
        await Task.WhenAll(
            cluster.StorageAsync("volume", "create", "huge", "--size", "1TiB"),
            cluster.StorageAsync("volume", "create", "small", "--size", "33MiB")
        );
        await cluster.StorageAsync("volume", "snapshot", "create", "small@then");
        await cluster.StorageAsync("volume", "clone", "small@then", "clone");
        return new NbdFuzzer(cluster.PortOf("nbd"));
    }

    public async Task RunAsync(Session session)
    {
        for (int i = 0; i < 3; i++)
        {
            await new Client(session, session.Keep(await RawConnection.OpenAsync(port))).RunAsync();
        }
    }

    private static byte[] Big(long value, int bytes)
    {
        var all = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(all, value);
        return all[^bytes..];
    }

    private static byte[] Named(string name) =>
        [.. Big(Encoding.UTF8.GetByteCount(name), 4), .. Encoding.UTF8.GetBytes(name)];

    private static byte[] Option(int option, byte[] content, long? length = null) =>
        [.. "IHAVEOPT"u8, .. Big(option, 4), .. Big(length ?? content.Length, 4), .. content];

    private sealed class Client(Session session, RawConnection connection)
    {
        private readonly Extremes _random = session.Random;
        private readonly (string Name, long Size) _export = session.Random.Pick(s_exports);
        private bool _isStructured;
        private bool _isExtended;

        public async Task RunAsync()
        {
            await connection.ReceiveAsync(18);
            await connection.SendAsync(Big(_random.Mostly(3, 40), 4));
            if (!await ShakeHandsAsync())
            {
                session.Count("ended in the handshake");
                return;
            }

            bool takesAnswers = !_random.OneIn(6);
            for (int i = _random.Next(1, takesAnswers ? 40 : 300); i > 0 && await RequestAsync(takesAnswers); i--) { }
        }

        private async Task<bool> ShakeHandsAsync()
        {
            for (int i = _random.Next(4); i > 0; i--)
            {
                if (_random.OneIn(20))
                {
                    await connection.OfferAsync(Option(_random.Next(13), _random.Bytes(20), _random.Number()));
                    return false;
                }

                // Not the options that end the handshake or change the form of answers.
                int option = _random.Pick(0, 3, 4, 5, 6, 6, 9, 10, 12, int.MaxValue, -1);
                byte[] name = Named(_random.Mostly(_export.Name, 2));
                byte[] content = option == 6 ? [.. name, 0, 1, 0, 1] : [.. name, .. Contexts()];
                if (await AskAsync(option, _random.OneIn(2) ? _random.Damage(content) : content) is null)
                {
                    return false;
                }
            }

            (_isStructured, _isExtended) = _random.Pick((false, false), (true, false), (true, true));
            return (!_isStructured || await AskAsync(_isExtended ? 11 : 8, []) == true)
                && (!_isStructured || await AskAsync(10, [.. Named(_export.Name), .. Contexts()]) is not null)
                && await AskAsync(7, [.. Named(_export.Name), 0, 0]) == true;
        }

        private byte[] Contexts() =>
            [.. Big(2, 4), .. Named("base:allocation"), .. Named(_random.Mostly("qemu:dirty-bitmap:then", 3))];

        // Whether the option was granted; null if the server has ended the connection.
        private async Task<bool?> AskAsync(int option, byte[] content)
        {
            session.Step = $"option {option} with {Convert.ToHexString(content)}";
            await connection.SendAsync(Option(option, content));
            while (await connection.ReceiveAsync(20) is { } header)
            {
                int reply = BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(12));
                await connection.ReceiveAsync(BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(16)));
                if (reply is 1 or < 0)
                {
                    return reply == 1;
                }
            }

            return null;
        }

        // False if the connection is of no further use.
        private async Task<bool> RequestAsync(bool takesAnswers)
        {
            int command = (ushort)_random.Mostly(_random.Pick(Read, Read, Write, Write, 3, 4, 5, WriteZeroes, 7), 40);
            int flags = (ushort)_random.Mostly(_random.OneIn(3) ? 1 << _random.Next(5) : 0, 40);
            flags |= _isExtended && command == Write && _random.OneIn(2) ? HasPayload : 0; // libnbd does, QEMU not
            long length = _random.Mostly(_random.Length(_random.OneIn(30) ? LongestPayload : 1 << 16), 8);
            length = _isExtended ? length : (uint)length;
            long offset = _random.Pick(0, _random.Length(1 << 25), _export.Size - length, _random.Mostly(-length, 2));
            bool hasPayload = command == Write || (_isExtended && (flags & HasPayload) != 0);
            bool takesRoom =
                (hasPayload && length <= LongestPayload) || (command == WriteZeroes && (flags & NoHole) != 0);
            if (takesRoom && (_export.Name == "huge" || !takesAnswers) && length > 8192)
            {
                length = 8192; // a client may fill the cluster, which is no finding
            }

            session.Step = $"command {command}, flags {flags}, {length} bytes at {offset} of {_export.Name}";
            int sent =
                !hasPayload ? 0
                : (ulong)length <= LongestPayload ? (int)length
                : 100;
            byte[] request =
            [
                .. Big(_isExtended ? 0x21e41c71 : 0x25609513, 4),
                .. Big(flags, 2),
                .. Big(command, 2),
                .. Big(_random.Number(), 8),
                .. Big(offset, 8),
                .. Big(length, _isExtended ? 8 : 4),
                .. _random.Bytes(sent),
            ];
            if (_random.OneIn(60))
            {
                session.Count("cut or stalled");
                await connection.OfferAsync(request.AsMemory(0, _random.Next(request.Length)));
                return false;
            }

            return !takesAnswers
                ? await connection.OfferAsync(request)
                : await connection.SendAsync(request)
                    && command != Disconnect
                    && await TakeAnswerAsync(command, length);
        }

        private async Task<bool> TakeAnswerAsync(int command, long length)
        {
            while (await connection.ReceiveAsync(16) is { } header)
            {
                if (BinaryPrimitives.ReadUInt32BigEndian(header) == 0x67446698)
                {
                    int error = BinaryPrimitives.ReadInt32BigEndian(header.AsSpan(4));
                    Judge(error);
                    return error != 0 || command != Read || await connection.ReceiveAsync((int)length) is not null;
                }

                byte[] rest = (await connection.ReceiveAsync(_isExtended ? 16 : 4))!;
                byte[] content = (await connection.ReceiveAsync(BinaryPrimitives.ReadInt32BigEndian(rest.AsSpan(^4))))!;
                if ((header[5] & 1) != 0)
                {
                    Judge(header[6] >= 0x80 ? BinaryPrimitives.ReadInt32BigEndian(content) : 0);
                    return true;
                }
            }

            session.Count("disconnected");
            return false;
        }

        private void Judge(int error)
        {
            session.Count(error == 0 ? Session.Served : $"error {error}");
            if (error == 5)
            {
                session.Report("an I/O error in a healthy cluster");
            }
        }
    }
}
