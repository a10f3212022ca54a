using Storage.Gateway;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;
using static Storage.Targets.Tests.Iscsi.IscsiSite;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>The data of a refused PDU are never read as PDUs. Here they are commands that would zero the first block.
/// </summary>
public sealed class IscsiRefusedDataTests : IDisposable
{
    private const int Blocks = 8,
        Ordered = 2;
    private const long Beyond = 1L << 40;

    private static readonly byte[] s_kept = Pattern(512);

    private readonly IscsiSite _site = new();
    private readonly Target _target;

    public IscsiRefusedDataTests()
    {
        _target = _site.Add();
        using IscsiHost host = _site.LogIn(_target, name: Second);
        host.Run(Write(0, 1), data: s_kept).Good();
    }

    public void Dispose() => _site.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ASessionThatGoesOnSkipsThem(bool hasDigests)
    {
        using IscsiHost host = LogIn(hasDigests);
        byte[] trap = Trap(host);

        // Immediate data: beyond the end, of an unknown command, for another unit, and more than the command needs.
        Assert.Equal("5/2100", host.Run(Write(Beyond, Blocks), data: trap).Outcome);
        Assert.Equal("5/2000", host.Run(Hex("3B 02 00 000000 001000 00"), data: trap).Outcome);
        Pdu command = host.Command(Write(8, Blocks), data: trap);
        command.Header[9] = 1;
        Assert.Equal("5/2500", Run(command));
        host.Run(Write(8, 1), data: [.. s_kept, .. trap]).Good();

        // Additional headers, which a long CDB has.
        command = host.Command(Hex("7F"), data: trap);
        host.Send(host.Encode(command, trap[..1020]));
        Assert.Equal("5/2000", host.Finish(command[16]).Outcome);

        // Unsolicited Data-Out: of a refused command, with a wrong DataSN, and of a command outside the window.
        command = WithoutData(host.Command(Write(Beyond, Blocks), data: trap));
        Assert.Equal("5/2100", Run(command, DataOut(command, trap)));
        command = WithoutData(host.Command(Write(8, Blocks), data: trap));
        Assert.Equal("B/4705", Run(command, DataOut(command, trap, number: 1)));
        command = host.Command(Write(8, 2 * Blocks), data: trap);
        (command.Header[1], command[20], command[24]) = (0x21, 2 * (uint)trap.Length, --host.CmdSN + 1000);
        host.Send([.. host.Encode(command), .. host.Encode(DataOut(command, trap, offset: trap.Length))]);

        // Data-Out of an aborted command.
        command = WithoutData(host.Command(Write(8, Blocks), data: trap));
        host.Send(command);
        Assert.Equal([0x22, 0x80, 0], host.Exchange(host.Manage(1, command[16])).Header[..3]);
        host.Send(DataOut(command, trap));

        // PDUs that have no use for data, with each length of padding: SNACK, CLEAR ACA, a logout for an unknown
        // reason, and a text that continues none.
        Assert.Equal(0x3F, host.Exchange(host.Request(0x50, 0x80, trap[..^1])).Opcode);
        Assert.Equal([0x22, 0x80, 5], host.Exchange(host.Request(0x42, 0x83, trap[..^2])).Header[..3]);
        Assert.Equal(0x3F, host.Exchange(host.Request(0x46, 0x89, trap[..^3])).Opcode);
        Pdu text = host.Request(0x44, 0x80, trap);
        text[20] = 7;
        Assert.Equal(0x3F, host.Exchange(text).Opcode);

        // One immediate command too many. The others wait for their data.
        for (int count = 0; count < 8; count++)
        {
            host.Send(Immediate(host, WithoutData(host.Command(Write(8, Blocks), data: trap))));
        }

        Assert.Equal(
            [0x3F, 0x80, 6],
            host.Exchange(Immediate(host, host.Command(Write(8, Blocks), data: trap))).Header[..3]
        );
        Assert.Equal([0x22, 0x80, 0], host.Exchange(host.Manage(2)).Header[..3]);

        Assert.Equal(s_kept, ReadFirstBlock(host));
        host.Ping();

        // The same bytes do their harm when they are sent as a PDU.
        Pdu zeroing = Zeroing(host);
        Assert.Equal("good", Run(zeroing));
        Assert.Equal(new byte[512], ReadFirstBlock(host));

        string Run(params Pdu[] pdus)
        {
            Array.ForEach(pdus, host.Send);
            return host.Finish(pdus[0][16]).Outcome;
        }
    }

    [Theory]
    [InlineData("the limit is")]
    [InlineData("unknown opcode")]
    [InlineData("logs in twice")]
    [InlineData("header digest")]
    [InlineData("data digest")]
    [InlineData("is due")]
    [InlineData("more unsolicited data")]
    [InlineData("reserved or in use")]
    [InlineData("out of order")]
    [InlineData("does not fit")]
    [InlineData("bytes of text")]
    public void ASessionThatEndsReadsNothingMore(string problem)
    {
        using IscsiHost host = LogIn(hasDigests: true);
        byte[] trap = Trap(host);
        Pdu write = host.Command(Write(8, Blocks), data: trap);
        byte[] bytes = problem switch
        {
            "the limit is" => host.Encode(host.Request(0x40, 0x80, Trap(host, 257 << 10))),
            "unknown opcode" => host.Encode(host.Request(0x5C, 0x80, trap)),
            "logs in twice" => host.Encode(host.LoginRequest(0x87, trap)),
            "header digest" => Flip(host.Encode(write), 48),
            "data digest" => Flip(host.Encode(write), ^1),
            "is due" => host.Encode(host.Command(Write(8, Blocks), data: trap)),
            "more unsolicited data" => host.Encode(write with { Data = [.. trap, .. trap] }),
            "reserved or in use" => host.Encode(new Pdu(write.Header, trap) { [16] = IscsiHost.NoTag }),
            "out of order" =>
            [
                .. host.Encode(WithoutData(write)),
                .. host.Encode(DataOut(write, trap[..512], offset: 512)),
            ],
            "does not fit" => [.. host.Encode(WithoutData(write)), .. host.Encode(DataOut(write, [.. trap, .. trap]))],
            _ => host.Encode(host.Request(0x44, 0x80, Trap(host, 33 << 10))),
        };

        host.TrySend([.. bytes, .. trap]);

        Assert.Equal(0, host.AwaitEnd());
        _site.AwaitProblem(problem);
        AssertKept();

        static byte[] Flip(byte[] bytes, Index at)
        {
            bytes[at] ^= 1;
            return bytes;
        }
    }

    [Fact]
    public void NothingRunsInOrBehindARefusedLoginOrInADiscovery()
    {
        using IscsiHost refused = _site.Connect(),
            discovery = _site.Connect();
        byte[] names = IscsiHost.Text($"InitiatorName={First}", $"TargetName={_target.Name}");
        byte[] trap = Trap(refused);

        Assert.Equal(0x0200, refused.Exchange(refused.LoginRequest(0x87, [.. names, .. trap])).LoginStatus);
        refused.TrySend(trap);
        Assert.Equal(0, refused.AwaitEnd());
        Assert.Equal(0, discovery.LogIn("SessionType=Discovery", $"TargetName={_target.Name}").LoginStatus);
        Assert.Equal(
            0x3F,
            discovery.Exchange(Immediate(discovery, discovery.Command(Write(8, Blocks), data: trap))).Opcode
        );
        Assert.Equal(0x26, discovery.Exchange(discovery.Request(0x46, 0x80)).Opcode);

        AssertKept();
    }

    // An immediate command is valid whatever the window is.
    private static Pdu Immediate(IscsiHost host, Pdu command)
    {
        command.Header[0] |= 0x40;
        host.CmdSN--;
        return command;
    }

    // WRITE SAME without data.
    private static Pdu Zeroing(IscsiHost host) =>
        Immediate(host, host.Command(Hex("93 01 0000000000000000 00000001 00 00")));

    private static byte[] Trap(IscsiHost host, int length = Blocks * 512) =>
        [.. Enumerable.Range(0, length).SelectMany(_ => host.Encode(Zeroing(host))).Take(length)];

    private static Pdu WithoutData(Pdu command)
    {
        command.Header[1] &= 0x7F; // Data-Out follows
        return command with { Data = [] };
    }

    private static Pdu DataOut(Pdu command, byte[] data, uint number = 0, int offset = 0) =>
        new([0x05, 0x80, .. new byte[46]], data)
        {
            [16] = command[16],
            [20] = IscsiHost.NoTag,
            [36] = number,
            [40] = (uint)offset,
        };

    private static byte[] ReadFirstBlock(IscsiHost host) =>
        host.Finish(host.Start(Read(0, 1), 512, attribute: Ordered)).Good();

    private IscsiHost LogIn(bool hasDigests) =>
        _site.LogIn(
            _target,
            keys: ["InitialR2T=No", .. hasDigests ? (string[])["HeaderDigest=CRC32C", "DataDigest=CRC32C"] : []]
        );

    // A new session of the same host begins only after the commands of the old one have ended.
    private void AssertKept()
    {
        using IscsiHost host = LogIn(hasDigests: false);
        Assert.Equal(s_kept, ReadFirstBlock(host));
    }
}
