using System.Buffers.Binary;
using System.Text;
using System.Text.Unicode;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>A Connect command with its data.</summary>
/// <param name="SubsystemName">The NQN of the subsystem; empty if the host sent no valid one.</param>
/// <param name="HostName">The NQN of the host; empty if it sent no valid one.</param>
/// <param name="HostId">The host's identifier, in the byte order of RFC 9562. Reservations go by it.</param>
public sealed record ConnectRequest(string SubsystemName, string HostName, Guid HostId)
{
    /// <summary>The NQN of every discovery subsystem.</summary>
    public const string DiscoveryName = "nqn.2014-08.org.nvmexpress.discovery";

    /// <summary>The <see cref="ControllerId"/> that asks for a new controller.</summary>
    public const ushort AnyController = 0xFFFF;

    /// <summary>ATR in the command's result: the host must authenticate before it uses the queue.</summary>
    public const uint AuthenticationRequired = 1 << 17;

    /// <summary>Bytes of the command's data.</summary>
    public const int DataLength = 1024;

    internal const int ControllerIdOffset = 16;
    internal const int SubsystemNameOffset = 256;
    internal const int HostNameOffset = 512;
    private const uint NoFlowControl = 1 << 18;

    /// <summary>0 for the admin queue.</summary>
    public ushort QueueId { get; init; }

    /// <summary>Entries of the submission queue, 1 to 65536.</summary>
    public int QueueSize { get; init; } = 32;

    /// <summary>For an I/O queue, what the admin queue's Connect has returned.</summary>
    public ushort ControllerId { get; init; } = AnyController;

    /// <summary>KATO, for the admin queue; 0 for none.</summary>
    public uint KeepAliveMilliseconds { get; init; }

    /// <summary>The host needs no queue head in completions, so a read may end without a response.</summary>
    public bool DisablesFlowControl { get; init; }

    /// <summary>Reads a command and its <see cref="DataLength"/> bytes of data.</summary>
    public static ConnectRequest Read(in NvmeCommand command, ReadOnlySpan<byte> data) =>
        new(ReadName(data[SubsystemNameOffset..]), ReadName(data[HostNameOffset..]), new(data[..16], bigEndian: true))
        {
            QueueId = (ushort)(command.Dword10 >> 16),
            QueueSize = (ushort)command.Dword11 + 1,
            ControllerId = BinaryPrimitives.ReadUInt16LittleEndian(data[ControllerIdOffset..]),
            KeepAliveMilliseconds = command.Dword12,
            DisablesFlowControl = (command.Dword11 & NoFlowControl) != 0,
        };

    /// <summary>Fills <see cref="DataLength"/> bytes of data.</summary>
    /// <returns>The command, which still lacks its identifier and the description of its data.</returns>
    public NvmeCommand Write(Span<byte> data)
    {
        data[..DataLength].Clear();
        HostId.TryWriteBytes(data, bigEndian: true, out _);
        BinaryPrimitives.WriteUInt16LittleEndian(data[ControllerIdOffset..], ControllerId);
        Encoding.UTF8.GetBytes(SubsystemName, data[SubsystemNameOffset..HostNameOffset]);
        Encoding.UTF8.GetBytes(HostName, data.Slice(HostNameOffset, 256));
        return new NvmeCommand
        {
            Opcode = NvmeCommand.FabricsOpcode,
            Flags = NvmeCommand.UsesSgl,
            Namespace = (uint)FabricsCommand.Connect,
            Dword10 = (uint)QueueId << 16,
            Dword11 = (uint)(QueueSize - 1) | (DisablesFlowControl ? NoFlowControl : 0),
            Dword12 = KeepAliveMilliseconds,
        };
    }

    // Names go into logs, so one with control characters is no name.
    private static string ReadName(ReadOnlySpan<byte> field)
    {
        ReadOnlySpan<byte> name = field[..Math.Max(0, field[..(HostNames.LongestBytes + 1)].IndexOf((byte)0))];
        return Utf8.IsValid(name) && !name.ContainsAnyInRange((byte)0, (byte)0x1F) ? Encoding.UTF8.GetString(name) : "";
    }
}
