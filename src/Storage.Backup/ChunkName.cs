using System.Buffers.Binary;
using System.Globalization;

namespace Storage.Backup;

/// <summary>Tells chunks apart by their content: HMAC-SHA-256 of it, with a key of the repository.</summary>
public readonly record struct ChunkId(UInt128 High, UInt128 Low)
{
    internal const int Length = 32;

    internal static ChunkId Read(ReadOnlySpan<byte> bytes) =>
        new(BinaryPrimitives.ReadUInt128BigEndian(bytes), BinaryPrimitives.ReadUInt128BigEndian(bytes[16..]));

    internal void Write(Span<byte> bytes)
    {
        BinaryPrimitives.WriteUInt128BigEndian(bytes, High);
        BinaryPrimitives.WriteUInt128BigEndian(bytes[16..], Low);
    }

    /// <inheritdoc/>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{High:x32}{Low:x32}");
}

/// <summary>Where a chunk is: its content, and which session wrote it. So a name is never used twice, and whoever
/// removes a chunk removes nothing that somebody has written since.</summary>
public readonly record struct ChunkName(ChunkId Id, uint Session)
{
    internal const int Length = ChunkId.Length + sizeof(uint);

    private const int TextLength = (2 * ChunkId.Length) + 1 + 8;

    /// <summary>How the names of all chunks in the bucket begin.</summary>
    internal const string Folder = "chunks/";

    /// <summary>Parts of the folder, by the first byte of the id.</summary>
    internal const int Shards = 256;

    /// <summary>The first byte of its id, 0 to 255, which spreads chunks over folders.</summary>
    public int Shard => (int)(Id.High >> 120);

    /// <summary>Its name in the bucket.</summary>
    public string Key => ShardFolder(Shard) + ToString();

    internal static string ShardFolder(int shard) =>
        string.Create(CultureInfo.InvariantCulture, $"{Folder}{shard:x2}/");

    /// <inheritdoc/>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Id}-{Session:x8}");

    /// <summary>Reads what <see cref="ToString"/> gives, or a name in the bucket.</summary>
    internal static bool TryParse(string text, out ChunkName name)
    {
        name = default;
        ReadOnlySpan<char> rest = text.AsSpan(text.LastIndexOf('/') + 1);
        if (
            rest.Length != TextLength
            || rest[64] != '-'
            || !UInt128.TryParse(
                rest[..32],
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out UInt128 high
            )
            || !UInt128.TryParse(
                rest[32..64],
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out UInt128 low
            )
            || !uint.TryParse(
                rest[65..],
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out uint session
            )
        )
        {
            return false;
        }

        name = new ChunkName(new ChunkId(high, low), session);
        return true;
    }
}
