using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Why copies were compared; of several causes the last in this order is named, and
/// <see cref="Move"/> only if it is the only one.</summary>
public enum ReceiptCause : byte
{
    /// <summary>A deep scrub was due, or asked for.</summary>
    Scrub,

    /// <summary>The PG is new.</summary>
    Creation,

    /// <summary>Objects were brought to a copy that lacked them.</summary>
    Recovery,

    /// <summary>A copy was filled.</summary>
    Backfill,

    /// <summary>Damaged objects were replaced.</summary>
    Repair,

    /// <summary>Objects have come from another tier. From format level 6 on.</summary>
    Move,
}

/// <summary>Says that a PG's copies were read and found equal, or that its shards were read and fit their
/// parity.</summary>
/// <param name="Group">The PG; after a split, older receipts name its parent.</param>
/// <param name="Number">From 1.</param>
/// <param name="Cause">Why.</param>
/// <param name="Objects">How many were compared: all, or those that were copied since the receipt before.</param>
/// <param name="Bytes">Their lengths.</param>
/// <param name="Copies">Whose, in ascending order.</param>
/// <param name="Epoch">The primary's map.</param>
/// <param name="Since">When the last comparison of all objects began, Unix milliseconds.</param>
/// <param name="Time">When this one ended.</param>
/// <param name="Previous">The hash of the receipt before; empty for the first.</param>
public sealed record Receipt(
    PgId Group,
    long Number,
    ReceiptCause Cause,
    long Objects,
    long Bytes,
    OsdId[] Copies,
    Epoch Epoch,
    long Since,
    long Time,
    string Previous
)
{
    private const byte FormatVersion = 1;
    private const byte WithCode = 2;

    /// <summary>The erasure code whose parity was checked, such as <c>4+2</c>; empty for copies.</summary>
    public string Code { get; init; } = "";

    /// <summary>All that it says, in the line that is hashed.</summary>
    public string Text =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"pg={Group} number={Number} cause={CauseName} objects={Objects} bytes={Bytes} "
                + $"copies={string.Join(',', Copies)} epoch={Epoch.Value} since={Since} time={Time} previous={Previous}"
        ) + (Code.Length == 0 ? "" : $" code={Code}");

    /// <summary>SHA-256 of <see cref="Text"/>.</summary>
    public string Hash => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Text)));

    private string CauseName => Cause.ToString().ToLowerInvariant();

    internal static Receipt Decode(ref WireReader reader)
    {
        WireReader record = GrowingRecord.Read(ref reader, WithCode, "receipt", out byte version);
        return new Receipt(
            new PgId(record.ReadInt64(), record.ReadUInt32()),
            record.ReadInt64(),
            (ReceiptCause)record.ReadByte(),
            record.ReadInt64(),
            record.ReadInt64(),
            record.ReadOsds(),
            record.ReadEpoch(),
            record.ReadInt64(),
            record.ReadInt64(),
            Convert.ToHexStringLower(record.ReadBytes())
        )
        {
            Code = version >= WithCode ? record.ReadString() : "",
        };
    }

    /// <summary>Whether it is the next link of the chain after another receipt.</summary>
    public bool Follows(Receipt before) => Number == before.Number + 1 && Previous == before.Hash;

    internal void Encode(WireWriter writer)
    {
        byte version = Code.Length == 0 ? FormatVersion : WithCode; // the hash needs the code
        int start = GrowingRecord.Begin(writer, version, version);
        writer.WriteInt64(Group.Pool);
        writer.WriteUInt32(Group.Seed);
        writer.WriteInt64(Number);
        writer.WriteByte((byte)Cause);
        writer.WriteInt64(Objects);
        writer.WriteInt64(Bytes);
        writer.WriteOsds(Copies);
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt64(Since);
        writer.WriteInt64(Time);
        writer.WriteBytes(Convert.FromHexString(Previous));
        if (version == WithCode)
        {
            writer.WriteString(Code);
        }

        GrowingRecord.End(writer, start);
    }

    internal void WriteJson(Utf8JsonWriter json, Receipt? before)
    {
        json.WriteStartObject();
        json.WriteNumber("number", Number);
        json.WriteString("cause", CauseName);
        json.WriteNumber("objects", Objects);
        json.WriteNumber("bytes", Bytes);
        json.WriteNumber("copies", Copies.Length);
        if (Code.Length > 0)
        {
            json.WriteString("code", Code);
        }

        json.WriteNumber("epoch", Epoch.Value);
        json.WriteNumber("time_unix_ms", Time);
        json.WriteString("text", Text);
        json.WriteString("hash", Hash);
        json.WriteBoolean("gap", before is not null && !Follows(before));
        json.WriteEndObject();
    }
}
