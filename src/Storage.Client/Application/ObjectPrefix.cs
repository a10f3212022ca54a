using System.Security.Cryptography;

namespace Storage.Client;

/// <summary>
/// The beginning of an object, which a call has written or read so far. Each further piece is guarded by the object's
/// version. But an object also gets a new version when it moves between tiers, and only its content tells that from
/// another program's write.
/// </summary>
/// <param name="mayMove">Whether the pool has several tiers. If not, the bytes are only counted.</param>
internal sealed class ObjectPrefix(bool mayMove) : IDisposable
{
    private readonly IncrementalHash? _hash = mayMove ? IncrementalHash.CreateHash(HashAlgorithmName.SHA256) : null;

    /// <summary>Whether a new version may stand for the same content.</summary>
    public bool MayMove => _hash is not null;

    /// <summary>Bytes so far.</summary>
    public long Length { get; private set; }

    public void Append(ReadOnlySpan<byte> piece)
    {
        _hash?.AppendData(piece);
        Length += piece.Length;
    }

    /// <summary>Whether both have the same bytes; only where <see cref="MayMove"/> holds.</summary>
    public bool Matches(ObjectPrefix other) => _hash!.GetCurrentHash().SequenceEqual(other._hash!.GetCurrentHash());

    public void Dispose() => _hash?.Dispose();
}
