using Storage.Gateway;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Nvme.NvmeWorld;
using static Storage.Tests.Kit.Nvme.Commands;

namespace Storage.Targets.Tests.Nvme;

/// <summary>The data of a refused PDU is never read as PDUs. Here it is commands that would zero the first block.
/// </summary>
public sealed class NvmeRefusedDataTests : IDisposable
{
    private const ushort TrapId = 0x7777;
    private const int Blocks = 8;

    private static readonly byte[] s_kept = Pattern(512);
    private static readonly NvmeCommand s_write = Io(IoOpcode.Write, 8, Blocks);
    private static readonly NvmeCommand s_zeroing = Io(IoOpcode.WriteZeroes) with { Id = TrapId };

    private readonly NvmeWorld _world = new();
    private readonly RawHost _bystander;

    public NvmeRefusedDataTests()
    {
        _bystander = _world.Connect(Second);
        _bystander.Write(0, s_kept).Ok();
    }

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void AQueueThatGoesOnSkipsIt(int digests)
    {
        RawHost host = _world.Connect(_world.Request(), digests);
        RawQueue io = host.Io;
        byte[] trap = Trap(io);
        (NvmeCommand Command, NvmeStatus Status)[] cases =
        [
            (s_write with { FirstBlock = 1L << 40 }, NvmeStatus.BlockOutOfRange),
            (s_write with { Namespace = 2 }, NvmeStatus.InvalidNamespace),
            (s_write with { Opcode = 0x81 }, NvmeStatus.InvalidOpcode),
            (s_write with { Dword12 = 0 }, NvmeStatus.DataLengthInvalid),
            (s_write with { DataAddress = 16 }, NvmeStatus.DataOffsetInvalid),
            (s_write with { Flags = NvmeCommand.FusedSecond }, NvmeStatus.FusedCommandMissing),
            (Read(8, Blocks), NvmeStatus.DataTypeInvalid),
            (host.RequestFor(2).Write(new byte[1024]), NvmeStatus.CommandSequenceError),
        ];
        Assert.All(cases, one => Assert.Equal(one.Status, io.Do(one.Command, trap).Status));

        // The PDU's length counts, also where the command says that it has no data in its capsule, or less.
        NvmeCommand write = s_write with
        {
            Id = 1000,
            DataLength = (uint)trap.Length,
            DataType = NvmeCommand.DataInTransport,
        };
        Assert.Equal(NvmeStatus.DataTypeInvalid, Run(io.Frame(write, trap)));
        write.DataType = NvmeCommand.DataInCapsule;
        Assert.Equal(NvmeStatus.DataLengthInvalid, Run(io.Frame(write with { DataLength = 0 }, trap)));

        // Padding in front of the data.
        Assert.Equal(
            NvmeStatus.DataOffsetInvalid,
            Run(io.Frame(write with { DataAddress = 16 }, trap, padding: trap[..160]))
        );
        Assert.Equal(NvmeStatus.Success, Run(io.Frame(write, trap, padding: trap[..160])));
        Assert.Equal(trap, host.Read(8, Blocks));

        if (digests != 0)
        {
            Assert.Equal(NvmeStatus.TransientTransportError, Run(Flip(io.Frame(write, trap), ^1)));
            io.Send(io.Frame(write with { DataType = NvmeCommand.DataInTransport }, null));
            ushort tag = io.ReceiveTag();
            io.Send(Flip(io.HostData(write.Id, tag, 0, trap.AsSpan(0, 2048)), ^1));
            Assert.Equal(
                NvmeStatus.TransientTransportError,
                Run(io.HostData(write.Id, tag, 2048, trap.AsSpan(0, 2048)))
            );
        }

        Assert.Equal(s_kept, host.Read(0, 1));
        Assert.False(io.IsAnswered(TrapId));

        // The same bytes do their harm when they are sent as a PDU.
        io.Send(io.Frame(s_zeroing, null));
        io.Await(TrapId).Ok();
        Assert.Equal(new byte[512], host.Read(0, 1));

        NvmeStatus Run(byte[] pdu)
        {
            io.Send(pdu);
            return io.Await(1000).Status;
        }
    }

    [Theory]
    [InlineData("the limit is")]
    [InlineData("hosts do not send")]
    [InlineData("comes only once")]
    [InlineData("does not match its digest")]
    [InlineData("was not asked for")]
    [InlineData("another command")]
    [InlineData("outside of the range")]
    public void AQueueThatEndsReadsNothingMore(string problem)
    {
        RawQueue io = _world.Connect(_world.Request(), digests: 3).Io;
        byte[] trap = Trap(io);
        ushort id = io.Submit(s_write, trap, inCapsule: false);
        ushort tag = io.ReceiveTag();
        byte[] pdu = problem switch
        {
            "the limit is" => io.Frame(s_write, Trap(io, 8704)),
            "hosts do not send" => Flip(io.Frame(s_write, trap), 0),
            "comes only once" => RawQueue.InitializeRequest(),
            "does not match its digest" => Flip(io.Frame(s_write, trap), 72),
            "was not asked for" => io.HostData(id, (ushort)(tag + 1), 0, trap),
            "another command" => io.HostData((ushort)(id + 1), tag, 0, trap),
            _ => io.HostData(id, tag, 512, trap),
        };

        io.Send([.. pdu, .. trap]);

        io.ReceiveTermination();
        _world.Until(() => _world.Problems.Any(one => one.Contains(problem, StringComparison.Ordinal)));
        Assert.Equal(s_kept, _bystander.Read(0, 1));
    }

    [Fact]
    public void ItIsSkippedBeforeConnectAndBeforeAuthentication()
    {
        const string Secret = "DHHC-1:00:ia6zGodOr4SEG0Zzaw398rpY0wqipUWj4jWjUh4HWUz6aQ2n:";
        Target guarded = _world.Site.OnLoop(() =>
            _world.Site.AddTargetAsync("guarded", TargetProtocol.Nvme, [new(First, Secret: Secret)])
        );
        RawQueue queue = _world.Dial().Initialize();
        byte[] trap = Trap(queue);

        Assert.Equal(NvmeStatus.CommandSequenceError, queue.Do(s_write, trap).Status);
        queue.Connect(_world.Request() with { SubsystemName = guarded.Name }).Ok();
        Assert.Equal(NvmeStatus.AuthenticationRequired, queue.Do(s_write, trap).Status);

        Assert.Equal(NvmeStatus.AuthenticationRequired, queue.Do(GetProperty(8)).Status);
        Assert.False(queue.IsAnswered(TrapId));
    }

    private static byte[] Trap(RawQueue queue, int length = Blocks * 512) =>
        [.. Enumerable.Repeat(queue.Frame(s_zeroing, null), length).SelectMany(pdu => pdu).Take(length)];

    private static byte[] Flip(byte[] bytes, Index at)
    {
        bytes[at] ^= 1;
        return bytes;
    }
}
