using Storage.Block;
using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Scsi;

/// <summary>The order in which a command may run beside the others of its host (SAM-5 §8.6).</summary>
public enum TaskOrder
{
    /// <summary>In any order with other simple commands.</summary>
    Simple,

    /// <summary>After all earlier commands, and before all later ones.</summary>
    Ordered,

    /// <summary>Before all commands that wait.</summary>
    HeadOfQueue,

    /// <summary>ACA, or a reserved value. Such a command is refused.</summary>
    Unsupported,
}

/// <summary>One command on its way through a <see cref="ScsiDisk"/>. The transport owns it, fills in what the host has
/// sent, and uses it again after <see cref="Clear"/>.</summary>
public class ScsiTask
{
    private readonly byte[] _cdb = new byte[16];
    private VolumePiece _answer;

    /// <summary>The command descriptor block, padded to 16 bytes.</summary>
    public Span<byte> Cdb => _cdb;

    /// <summary>The logical unit number as the host has sent it. Only 0 exists.</summary>
    public ulong Lun { get; set; }

    /// <summary>The task attribute.</summary>
    public TaskOrder Order { get; set; }

    /// <summary>Bytes of data that the host is ready to send.</summary>
    public uint OfferedBytes { get; set; }

    /// <summary>Bytes of data that the CDB says the host sends.</summary>
    public int NamedBytes { get; internal set; }

    /// <summary>Bytes of data that the transport has to put into <see cref="Data"/>.</summary>
    public int DataLength { get; internal set; }

    /// <summary>The data from the host. The task holds one reference.</summary>
    public PageBuffer? Data { get; set; }

    /// <summary>Bytes of memory that the command needs while it runs, its data included. It is 0 for commands that
    /// only ask about the disk or its paths.</summary>
    public long Memory { get; internal set; }

    /// <summary>The command is to stop before its next step.</summary>
    public bool IsAborted { get; set; }

    /// <summary>The outcome so far.</summary>
    public ScsiStatus Status { get; private set; }

    /// <summary>The reason for <see cref="ScsiStatus.CheckCondition"/>.</summary>
    public Sense Sense { get; private set; }

    /// <summary>The data for the host, valid until <see cref="Clear"/>.</summary>
    public ReadOnlySpan<VolumePiece> Answer =>
        Status != ScsiStatus.Good ? []
        : _answer.Length > 0 ? new ReadOnlySpan<VolumePiece>(in _answer)
        : Read.Pieces;

    /// <summary>The command's name in the standard; empty if it is not known.</summary>
    public string Name => Command?.Name ?? "";

    /// <summary>How the volume's meters count the command.</summary>
    public VolumeOperation Operation => Command?.Operation ?? VolumeOperation.Other;

    internal ScsiCommand? Command { get; set; }

    /// <summary>The first byte of the volume that the command is about.</summary>
    internal long Offset { get; set; }

    /// <summary>The bytes of the volume that the command is about.</summary>
    internal long Length { get; set; }

    internal VolumeRead Read { get; } = new();

    internal BufferSegment Received => DataLength == 0 ? default : Data!.Slice(0, DataLength);

    /// <summary>Ends the command with a status that has no sense data.</summary>
    public void End(ScsiStatus status) => (Status, Sense) = (status, default);

    /// <summary>Gives the buffers back and forgets the command.</summary>
    public void Clear()
    {
        Data?.Release();
        _answer.Data.Buffer?.Release();
        Read.Clear();
        (Data, _answer, Command) = (null, default, null);
        (NamedBytes, DataLength, Memory, Offset, Length) = (0, 0, 0, 0, 0);
        IsAborted = false;
        End(ScsiStatus.Good);
    }

    /// <summary>Ends the command with an error, unless the sense is none.</summary>
    /// <returns>An outcome that adds nothing to it.</returns>
    public TargetOutcome Fail(Sense sense)
    {
        if (!sense.IsNone)
        {
            (Status, Sense) = (ScsiStatus.CheckCondition, sense);
        }

        return default;
    }

    /// <summary>Answers with as much of some data as the CDB's allocation length allows.</summary>
    /// <returns>The outcome of success.</returns>
    internal TargetOutcome Reply(ReadOnlySpan<byte> data, uint allocationLength)
    {
        int length = (int)Math.Min((uint)data.Length, allocationLength);
        if (length > 0)
        {
            _answer = new VolumePiece(BufferPool.Shared.Rent(length).Slice(0, length), length);
            data[..length].CopyTo(_answer.Data.Span);
        }

        return default;
    }

    /// <summary>Asks for data of which every byte is needed.</summary>
    internal Sense Expect(long bytes)
    {
        NamedBytes = DataLength = (int)bytes;
        Memory += bytes;
        return OfferedBytes < bytes ? Sense.InvalidInformationUnit : default;
    }

    /// <summary>Asks for a parameter list.</summary>
    internal Sense ExpectParameters(uint bytes) =>
        bytes > ScsiLimits.LongestParameterList ? Sense.ParameterListLength : Expect(bytes);
}
