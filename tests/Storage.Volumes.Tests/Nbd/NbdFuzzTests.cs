using System.Net.Sockets;
using Storage.Gateway;
using Storage.Nbd;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>Clients that say almost the right things: each loses its own connection at most.</summary>
public sealed class NbdFuzzTests
{
    private const int ClientsPerSeed = 40;

    public static TheoryData<int> Seeds => [.. Effort.SeedsOfEveryRun(3)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void NonsenseEndsOnlyItsOwnConnectionAndLeavesNothing(int seed)
    {
        var random = new Random(seed);
        using var server = new NbdServerFixture(
            new NbdOptions { StallTimeout = TimeSpan.FromSeconds(1) },
            RequestMemory.LeastBytes
        );
        using NbdPeer good = server.Connect().Begin("disk");
        for (int i = 0; i < ClientsPerSeed; i++)
        {
            using (NbdPeer peer = server.Connect())
            {
                Run(peer, random);
            }

            (uint error, byte[] data) = good.Do(0, 0, 0, 100);
            Assert.True(
                error == 0 && data.Length is 12 or 108,
                $"seed {seed}, client {i}: error {error}, {data.Length} bytes"
            );
        }

        good.Dispose();
        Assert.Equal(0, server.HeldWhenAllAreGone());
    }

    private static void Run(NbdPeer peer, Random random)
    {
        peer.Patience = TimeSpan.FromMilliseconds(50); // for answers that never come
        try
        {
            bool begins = random.Next(3) > 0;
            if (begins)
            {
                peer.Begin(random.Next(2) == 0 ? "disk" : "odd");
            }

            for (int i = random.Next(30); i > 0; i--)
            {
                peer.Send(Damage(begins ? RandomRequest(random) : RandomOption(random), random));
            }

            if (random.Next(2) == 0)
            {
                peer.Answer(); // else it goes without a look at any
            }
        }
        catch (Exception exception)
            when (exception
                    is SocketException
                        or IOException
                        or OverflowException
                        or OutOfMemoryException
                        or ArgumentException
            )
        {
            // The server has hung up, or we lost track of its answers ourselves.
        }
    }

    private static byte[] RandomOption(Random random)
    {
        var rest = new byte[random.Next(40)];
        random.NextBytes(rest);
        byte[] data = random.Next(3) switch
        {
            0 => rest,
            1 => NbdPeer.Named("disk", rest),
            _ => NbdPeer.Named("odd", 0, 0),
        };
        return NbdPeer.Option((uint)random.Next(12), data);
    }

    private static byte[] RandomRequest(Random random)
    {
        int command = random.Next(9);
        uint length = random.Next(4) switch
        {
            0 => 0,
            1 => (uint)random.Next(5000),
            2 => (uint)random.Next(1 << 20),
            _ => (uint)random.NextInt64(1L << 32),
        };
        ulong offset = random.Next(8) == 0 ? (ulong)random.NextInt64() : (ulong)random.Next(1 << 26);
        byte[]? payload = command == 1 ? new byte[Math.Min(length, 1 << 20)] : null;
        return NbdPeer.Request(
            command,
            random.Next(3) == 0 ? random.Next(64) : 0,
            offset,
            length,
            (ulong)random.NextInt64(),
            payload
        );
    }

    // Mostly as it is; else cut off, or with a bit turned.
    private static byte[] Damage(byte[] message, Random random)
    {
        switch (random.Next(12))
        {
            case 0:
                return message[..random.Next(message.Length)];
            case 1:
                message[random.Next(Math.Min(message.Length, 64))] ^= (byte)(1 << random.Next(8));
                return message;
            default:
                return message;
        }
    }
}
