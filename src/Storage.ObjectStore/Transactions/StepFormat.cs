using Storage.Cluster;
using Storage.Wire;

namespace Storage.ObjectStore;

/// <summary>One step of a transaction, as messages and the journal have it.</summary>
internal static class StepFormat
{
    // Beside a step's code: its collections have a shard(1) behind their seed. Who does not know it refuses the step.
    private const byte HasShards = 0x80;

    // Beside the code of a Write, from format level 5 on.
    private const byte PlacedAtOnce = 0x40;
    private static readonly string[] s_letters =
    [
        .. Enumerable.Range(0, 128).Select(letter => ((char)letter).ToString()),
    ];

    public static void Encode(WireWriter writer, in TransactionStep step)
    {
        bool hasShards = (step.Collection.Shard | step.DestinationCollection.Shard) != 0;
        writer.WriteByte(
            (byte)((byte)step.Code | (hasShards ? HasShards : 0) | (step.IsPlacedAtOnce ? PlacedAtOnce : 0))
        );
        step.Collection.Encode(writer, hasShards);
        step.Object?.Encode(writer);
        switch (step.Code)
        {
            case TransactionCode.Write or TransactionCode.Zero:
                writer.WriteInt64(step.Offset);
                writer.WriteInt64(step.Length);
                break;
            case TransactionCode.Truncate or TransactionCode.TrimLog:
                writer.WriteInt64(step.Offset);
                break;
            case TransactionCode.AppendLog:
                writer.WriteBytes(step.Value.Span);
                break;
            case TransactionCode.Clone:
                step.Destination!.Encode(writer);
                break;
            case TransactionCode.CloneRange:
                step.Destination!.Encode(writer);
                writer.WriteInt64(step.Offset);
                writer.WriteInt64(step.Length);
                writer.WriteInt64(step.DestinationOffset);
                break;
            case TransactionCode.Move:
                step.DestinationCollection.Encode(writer, hasShards);
                step.Destination!.Encode(writer);
                break;
            case TransactionCode.SplitCollection:
                step.DestinationCollection.Encode(writer, hasShards);
                writer.WriteByte((byte)step.Offset);
                writer.WriteUInt32((uint)step.Length);
                break;
            case TransactionCode.SetAttribute:
                writer.WriteString(step.Name!);
                writer.WriteBytes(step.Value.Span);
                break;
            case TransactionCode.RemoveAttribute:
                writer.WriteString(step.Name!);
                break;
            case TransactionCode.SetOmap or TransactionCode.RemoveOmapRange:
                writer.WriteBytes(step.Key.Span);
                writer.WriteBytes(step.Value.Span);
                break;
            case TransactionCode.RemoveOmap:
                writer.WriteBytes(step.Key.Span);
                break;
            default:
                break;
        }
    }

    /// <summary>Reads one step, without the data of a write.</summary>
    /// <param name="reader">Where from.</param>
    /// <param name="step">Where to; all zeroes.</param>
    /// <param name="keeper">The transaction that it becomes part of, which keeps the value of an attribute; null: that
    /// has memory of its own.</param>
    public static void Decode(ref WireReader reader, ref TransactionStep step, Transaction? keeper)
    {
        byte code = reader.ReadByte();
        bool hasShards = (code & HasShards) != 0;
        bool isPlacedAtOnce = (code & ~HasShards) == ((byte)TransactionCode.Write | PlacedAtOnce);
        step.Code = isPlacedAtOnce ? TransactionCode.Write : (TransactionCode)(code & ~HasShards);
        step.IsPlacedAtOnce = isPlacedAtOnce;
        step.Collection = CollectionId.Decode(ref reader, hasShards);
        if (
            step.Code
            is not (
                TransactionCode.CreateCollection
                or TransactionCode.RemoveCollection
                or TransactionCode.SplitCollection
                or TransactionCode.AppendLog
                or TransactionCode.TrimLog
            )
        )
        {
            step.Object = ObjectId.Decode(ref reader);
        }

        switch (step.Code)
        {
            case TransactionCode.Write or TransactionCode.Zero:
                step.Offset = reader.ReadInt64();
                step.Length = reader.ReadInt64();
                break;
            case TransactionCode.Truncate or TransactionCode.TrimLog:
                step.Offset = reader.ReadInt64();
                break;
            case TransactionCode.AppendLog:
                step.Value = reader.ReadBytes().ToArray();
                break;
            case TransactionCode.Clone:
                step.Destination = ObjectId.Decode(ref reader);
                break;
            case TransactionCode.CloneRange:
                step.Destination = ObjectId.Decode(ref reader);
                step.Offset = reader.ReadInt64();
                step.Length = reader.ReadInt64();
                step.DestinationOffset = reader.ReadInt64();
                break;
            case TransactionCode.Move:
                step.DestinationCollection = CollectionId.Decode(ref reader, hasShards);
                step.Destination = ObjectId.Decode(ref reader);
                break;
            case TransactionCode.SplitCollection:
                step.DestinationCollection = CollectionId.Decode(ref reader, hasShards);
                step.Offset = reader.ReadByte();
                step.Length = reader.ReadUInt32();
                break;
            case TransactionCode.SetAttribute:
                step.Name = ReadName(ref reader);
                ReadOnlySpan<byte> value = reader.ReadBytes();
                step.Value = keeper is null ? value.ToArray() : keeper.Keep(value);
                break;
            case TransactionCode.RemoveAttribute:
                step.Name = ReadName(ref reader);
                break;
            case TransactionCode.SetOmap or TransactionCode.RemoveOmapRange:
                step.Key = reader.ReadBytes().ToArray();
                step.Value = reader.ReadBytes().ToArray();
                break;
            case TransactionCode.RemoveOmap:
                step.Key = reader.ReadBytes().ToArray();
                break;
            case TransactionCode.Touch
            or TransactionCode.Remove
            or TransactionCode.ClearOmap
            or TransactionCode.CreateCollection
            or TransactionCode.RemoveCollection:
                break;
            default:
                throw Unknown(step.Code);
        }
    }

    // Every write sets an attribute with a name of one letter.
    private static string ReadName(ref WireReader reader)
    {
        ReadOnlySpan<byte> name = reader.ReadBytes();
        return name.Length == 1 && name[0] < s_letters.Length
            ? s_letters[name[0]]
            : System.Text.Encoding.UTF8.GetString(name);
    }

    private static MalformedDataException Unknown(TransactionCode code) =>
        new($"transaction step {(byte)code} is unknown");
}
