using System.Buffers.Binary;
using System.Text;
using Storage.Nbd;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>What the server answers, byte by byte, where the protocol's document has a word on it.</summary>
public sealed class NbdProtocolTests : IDisposable
{
    private const int Read = 0,
        Write = 1,
        Flush = 3,
        Trim = 4,
        Cache = 5,
        WriteZeroes = 6,
        Status = 7;
    private const int Fua = 1,
        NoHole = 2,
        Df = 4,
        One = 8,
        Fast = 16,
        Payload = 32;
    private const uint Permission = 1,
        Invalid = 22,
        NoSpace = 28,
        Overflow = 75,
        NotSupported = 95;
    private const uint Unsupported = 0x80000001,
        InvalidOption = 0x80000003,
        Unknown = 0x80000006,
        TooBig = 0x80000009;
    private readonly NbdServerFixture _server = new();

    public void Dispose() => _server.Dispose();

    [Fact]
    public void AHandshakeOutlastsItsTimeLimitOnlyWhileItWaitsForTheCluster()
    {
        using var server = new NbdServerFixture(new NbdOptions { HandshakeTimeout = TimeSpan.FromSeconds(1) });
        (TaskCompletionSource asked, TaskCompletionSource silence) = (new(), new());
        server.Client.Gate = (_, _, _) =>
        {
            asked.TrySetResult();
            return silence.Task;
        };
        using NbdPeer guest = server.Connect();
        guest.Send(NbdPeer.Option(6, NbdPeer.Named("disk", 0, 0))); // NBD_OPT_INFO
        Assert.True(SpinWait.SpinUntil(() => asked.Task.IsCompleted, 30_000));

        // A later client that says nothing shows that the time is up.
        using NbdPeer idle = server.Connect();
        Assert.True(idle.IsClosed());
        silence.SetResult();
        guest.Receive(20 + 12 + 20 + 14 + 20);
        Assert.Equal(1u, guest.Ask(6, NbdPeer.Named("disk", 0, 0))[^1].Type);
        Assert.True(guest.IsClosed());
    }

    [Theory]
    [InlineData("disk", 99, 0, 0UL, 1U, Invalid)]
    [InlineData("disk", Read, 32, 0UL, 1U, Invalid)]
    [InlineData("disk", Read, One, 0UL, 1U, Invalid)]
    [InlineData("disk", Cache, NoHole, 0UL, 1U, Invalid)]
    [InlineData("disk", Read, Fua | Df, 0UL, 100U, 0U)]
    [InlineData("disk", Read, 0, 67108863UL, 2U, Invalid)]
    [InlineData("disk", Read, 0, ulong.MaxValue, 2U, Invalid)]
    [InlineData("disk", Read, 0, 0UL, 33554433U, Overflow)]
    [InlineData("disk", Read, 0, 0UL, 0U, 0U)]
    [InlineData("disk", Write, 0, 67108863UL, 2U, NoSpace)]
    [InlineData("disk", Write, Fua, 67108863UL, 1U, 0U)]
    [InlineData("disk", Write, 0, 0UL, 0U, 0U)]
    [InlineData("disk", Flush, 0, 0UL, 0U, 0U)]
    [InlineData("disk", Flush, 0, 1UL, 4096U, 0U)]
    [InlineData("disk", Trim, 0, 67108863UL, 2U, Invalid)]
    [InlineData("disk", Trim, 0, 0UL, 67108864U, 0U)]
    [InlineData("disk", WriteZeroes, 0, 67108863UL, 2U, NoSpace)]
    [InlineData("disk", WriteZeroes, Fast, 0UL, 67108864U, 0U)]
    [InlineData("disk", WriteZeroes, Fast | NoHole, 0UL, 4096U, NotSupported)]
    [InlineData("disk", Status, 0, 67108863UL, 2U, Invalid)]
    [InlineData("disk", Status, One, 67108863UL, 1U, 0U)]
    [InlineData("disk@then", Read, 0, 0UL, 10U, 0U)]
    [InlineData("disk@then", Write, 0, 0UL, 10U, Permission)]
    [InlineData("disk@then", Trim, 0, 0UL, 10U, Permission)]
    [InlineData("disk@then", WriteZeroes, 0, 0UL, 10U, Permission)]
    [InlineData("disk@then", Flush, 0, 0UL, 0U, 0U)]
    [InlineData("odd", Read, 0, 1_000_000UL, 1U, 0U)]
    [InlineData("odd", Read, 0, 1_000_000UL, 2U, Invalid)]
    [InlineData("odd", Write, 0, 1_000_000UL, 2U, NoSpace)]
    [InlineData("odd", WriteZeroes, 0, 999_000UL, 1001U, 0U)]
    public void RequestsAreAnsweredWithTheRightError(
        string export,
        int command,
        int flags,
        ulong offset,
        uint length,
        uint expected
    )
    {
        using NbdPeer peer = _server.Connect().Begin(export);
        Assert.Equal(expected, peer.Do(command, flags, offset, length).Error);
        Assert.Equal(0U, peer.Do(Read, 0, 0, 1).Error); // goes on
    }

    [Fact]
    public void BlockStatusOfAnOddVolumeEndsWithItsLastByte()
    {
        using NbdPeer peer = _server.Connect().Begin("odd");
        Assert.Equal(0U, peer.Do(Write, 0, 1_000_000, 1).Error);
        Assert.Equal(0U, peer.Do(Write, 0, 100_000, 1).Error);
        byte[] all = peer.Do(Status, 0, 0, 1_000_001).Data;
        List<(uint Length, uint Flags)> extents =
        [
            .. all[4..]
                .Chunk(8)
                .Select(entry =>
                    (BinaryPrimitives.ReadUInt32BigEndian(entry), BinaryPrimitives.ReadUInt32BigEndian(entry.AsSpan(4)))
                ),
        ];
        Assert.Equal([(98304, 3), (4096, 0), (897024, 3), (577, 0)], extents);
        byte[] one = peer.Do(Status, One, 4096, 1_000_000 - 4096).Data;
        Assert.Equal((98304U - 4096, 12), (BinaryPrimitives.ReadUInt32BigEndian(one.AsSpan(4)), one.Length));
    }

    [Fact]
    public void OptionsAreRefusedByNameAndTheNextOneIsUnderstood()
    {
        using NbdPeer peer = _server.Connect();
        Assert.Equal(Unsupported, Assert.Single(peer.Ask(12)).Type);
        Assert.Equal(Unsupported, Assert.Single(peer.Ask(4711, new byte[1000])).Type);
        Assert.Equal(InvalidOption, Assert.Single(peer.Ask(NbdPeer.List, 1)).Type);
        Assert.Equal(
            InvalidOption,
            Assert.Single(peer.Ask(NbdPeer.SetContext, NbdPeer.Named("disk", 0, 0, 0, 0))).Type
        ); // structured replies first
        Assert.Equal(TooBig, Assert.Single(peer.Ask(NbdPeer.Info, new byte[1 << 20])).Type);
        Assert.Equal(InvalidOption, Assert.Single(peer.Ask(NbdPeer.Info, NbdPeer.Named("disk", 0, 2, 0, 1))).Type);
        (uint type, byte[] text) = Assert.Single(peer.Ask(NbdPeer.Info, NbdPeer.Named("a\0\n\u001b[31mb", 0, 0)));
        Assert.Equal(Unknown, type);
        Assert.DoesNotContain(Encoding.UTF8.GetString(text), char.IsControl);
        Assert.Equal(4, peer.Ask(NbdPeer.List).Count); // three exports and the end
    }

    [Fact]
    public void AnExportIsDescribedByItsNameSizeAndFlags()
    {
        using NbdPeer peer = _server.Connect();
        byte[] question = NbdPeer.Named("volumes/disk", 0, 1, 0, 1);
        List<(uint Type, byte[] Data)> plain = peer.Ask(NbdPeer.Info, question);
        Assert.Equal(
            "disk",
            Encoding.UTF8.GetString(plain.Single(reply => reply.Type == 3 && reply.Data[1] == 1).Data[2..])
        );
        Assert.Equal(0, FlagsOf(plain) & 0x80);
        peer.Ask(NbdPeer.Structured);
        Assert.Equal(0x80, FlagsOf(peer.Ask(NbdPeer.Info, question)) & 0x80);
        // No trim, no zeroes.
        Assert.Equal(0x82, FlagsOf(peer.Ask(NbdPeer.Info, NbdPeer.Named("odd@then", 0, 0))) & 0x8e2);

        static int FlagsOf(List<(uint Type, byte[] Data)> replies) =>
            BinaryPrimitives.ReadUInt16BigEndian(
                replies.Single(reply => reply.Type == 3 && reply.Data[1] == 0).Data.AsSpan(10)
            );
    }

    [Fact]
    public void ExtendedHeadersCarryLengthsOf64Bits()
    {
        using NbdPeer peer = _server.Connect();
        Assert.Equal(InvalidOption, Assert.Single(peer.Ask(NbdPeer.Extended, 1)).Type);
        Assert.Equal(1U, Assert.Single(peer.Ask(NbdPeer.Extended)).Type);
        Assert.Equal(0x8000000A, Assert.Single(peer.Ask(NbdPeer.Structured)).Type);
        peer.Begin("huge", extended: true);
        Assert.Equal(0U, peer.DoExtended(Write, Payload, 4096, 4096, new byte[4096]).Error);
        Assert.Equal(Invalid, peer.DoExtended(Trim, Payload, 0, 100, new byte[100]).Error);
        Assert.Equal(Overflow, peer.DoExtended(Read, 0, 0, 1L << 33).Error);
        Assert.Equal(Invalid, peer.DoExtended(Read, 0, 1L << 40, 1).Error);

        (uint error, int type, byte[] data) = peer.DoExtended(Read, 0, 4096, 100);
        Assert.Equal((0U, 1, 108), (error, type, data.Length));
        (error, type, data) = peer.DoExtended(Status, 0, 0, 1L << 40);
        Assert.Equal((0U, 6), (error, type));
        Assert.Equal(3U, BinaryPrimitives.ReadUInt32BigEndian(data.AsSpan(4)));
        Assert.Equal(
            [(4096, 3), (4096, 0), ((1L << 40) - 8192, 3)],
            data[8..]
                .Chunk(16)
                .Select(entry =>
                    (
                        BinaryPrimitives.ReadInt64BigEndian(entry),
                        (int)BinaryPrimitives.ReadInt64BigEndian(entry.AsSpan(8))
                    )
                )
        );
        Assert.Equal(0U, peer.DoExtended(Trim, 0, 0, 1L << 40).Error);
        Assert.Equal(0U, peer.DoExtended(Flush, 0, 0, 0).Error);
        data = peer.DoExtended(Status, One, 0, 1L << 40).Data;
        Assert.Equal(1L << 40, BinaryPrimitives.ReadInt64BigEndian(data.AsSpan(8)));
    }

    /// <summary>QEMU asks for extended headers from 8.2 on, and never sets NBD_CMD_FLAG_PAYLOAD_LEN.</summary>
    [Theory]
    [InlineData("21e41c71 0000 0001 0000000000000001 0000000000001000 0000000000001000")]
    [InlineData("21e41c71 0001 0001 0000000000000001 0000000000001000 0000000000001000")] // with FUA
    public void AWriteAsQemuSendsItIsStored(string header)
    {
        byte[] data = new Random(1).GetItems<byte>([1, 2, 3, 0xff], 4096);
        using NbdPeer peer = _server.Connect().Begin("disk", extended: true);
        peer.Send([.. Convert.FromHexString(header.Replace(" ", "", StringComparison.Ordinal)), .. data]);
        Assert.Equal(
            "6e8a278c 0001 0000 0000000000000001 0000000000001000 0000000000000000".Replace(
                " ",
                "",
                StringComparison.Ordinal
            ),
            Convert.ToHexStringLower(peer.Receive(32))
        );
        Assert.Equal(data, peer.DoExtended(Read, 0, 4096, 4096).Data[8..]);
    }

    /// <summary>A guest chooses the data of its writes, so the data can look like any request.</summary>
    [Theory]
    [InlineData("disk", false, Write, 0, 64 << 20, NoSpace)]
    [InlineData("disk", false, Write, One, 0, Invalid)]
    [InlineData("disk", false, Write, Payload, 0, Invalid)]
    [InlineData("disk@then", false, Write, 0, 0, Permission)]
    [InlineData("disk", true, Write, 0, 64 << 20, NoSpace)]
    [InlineData("disk", true, Write, Payload, 64 << 20, NoSpace)]
    [InlineData("disk", true, Write, 0x8000, 0, Invalid)]
    [InlineData("disk@then", true, Write, 0, 0, Permission)]
    [InlineData("disk", true, Read, Payload, 0, Invalid)]
    [InlineData("disk", true, Status, Payload, 0, Invalid)]
    [InlineData("disk", true, 99, Payload, 0, Invalid)]
    public void TheDataOfARefusedRequestIsNotReadAsRequests(
        string export,
        bool extended,
        int command,
        int flags,
        long offset,
        uint expected
    )
    {
        byte[] kept = [.. Enumerable.Repeat((byte)7, 4096)];
        using NbdPeer owner = _server.Connect().Begin("disk", extended: true);
        Assert.Equal(0U, owner.DoExtended(Write, 0, 0, kept.Length, kept).Error);
        byte[] zeroing = extended
            ? NbdPeer.ExtendedRequest(WriteZeroes, 0, 0, 4096, cookie: 2)
            : NbdPeer.Request(WriteZeroes, 0, 0, 4096, cookie: 2);
        byte[] data = [.. Enumerable.Repeat(zeroing, 10_000).SelectMany(bytes => bytes)]; // more than one delivery

        using NbdPeer peer = _server.Connect().Begin(export, extended);
        if (extended)
        {
            Assert.Equal(expected, peer.DoExtended(command, flags, offset, data.Length, data).Error);
            Assert.Equal(kept, peer.DoExtended(Read, 0, 0, 4096).Data[8..]);
        }
        else
        {
            peer.Send(NbdPeer.Request(command, flags, (ulong)offset, (uint)data.Length, payload: data));
            Assert.Equal(expected, peer.Answer().Error);
            Assert.Equal(kept, peer.Do(Read, 0, 0, 4096).Data[8..]);
        }

        Assert.Empty(_server.Problems);
    }

    [Fact]
    public void WhatCannotBeGoneOnFromEndsTheConnection()
    {
        using NbdPeer write = _server.Connect().Begin("disk");
        write.Send(NbdPeer.Request(Write, 0, 0, 33554433));
        Assert.True(write.IsClosed());
        using NbdPeer magic = _server.Connect().Begin("disk");
        magic.Send(new byte[28]);
        Assert.True(magic.IsClosed());
        using NbdPeer name = _server.Connect();
        name.Send(NbdPeer.Option(1, "nothing"u8.ToArray()));
        Assert.True(name.IsClosed());
        Assert.Equal(0, _server.HeldWhenAllAreGone());
        Assert.Equal(3, _server.Problems.Count);
    }
}
