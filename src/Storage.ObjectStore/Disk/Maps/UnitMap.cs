using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The unit of each block of a chunk; 0 for none. 32 bits each, in the chunk itself: a million small objects are few
/// things for the collector to walk. Only on a disk above 16 TiB do some chunks have the rest of the numbers beside it.
/// </summary>
internal struct UnitMap
{
    private byte[]? _high; // bits 32 to 39; null while they are all 0
    private LowParts _low; // never 0 for a unit: see SpaceMap.IsReserved

    public long this[int block]
    {
        readonly get => _high is null ? _low[block] : _low[block] | ((long)_high[block] << 32);
        set
        {
            _low[block] = (uint)value;
            if (_high is not null || value > uint.MaxValue)
            {
                SetHigh(block, (byte)(value >> 32));
            }
        }
    }

    /// <summary>True if there is a unit beyond those that 32 bits can name.</summary>
    public readonly bool IsWide => _high is not null && _high.AsSpan().ContainsAnyExcept((byte)0);

    /// <summary>Blocks that have a unit.</summary>
    public readonly int Count => Chunk.Blocks - ((ReadOnlySpan<uint>)_low).Count(0u);

    /// <summary>A bit for each block that has a unit.</summary>
    public readonly ulong Mask
    {
        get
        {
            ReadOnlySpan<uint> low = _low;
            ulong holes = 0;
            for (int at = 0; at < Chunk.Blocks; at += Vector128<uint>.Count)
            {
                holes |= (ulong)Vector128.IsZero(Vector128.Create(low[at..])).ExtractMostSignificantBits() << at;
            }

            return ~holes;
        }
    }

    /// <summary>True if a block has a unit.</summary>
    public readonly bool Has(int block) => _low[block] != 0;

    /// <summary>How many blocks from one on lie in units one behind the other; 0 if it has no unit.</summary>
    public readonly int RunLength(int first)
    {
        long start = this[first];
        int length = 0;
        while (first + length < Chunk.Blocks && Has(first + length) && this[first + length] == start + length)
        {
            length++;
        }

        return length;
    }

    /// <summary>Makes blocks have none.</summary>
    public void Clear(int first, int count)
    {
        ((Span<uint>)_low).Slice(first, count).Clear();
        _high?.AsSpan(first, count).Clear();
    }

    private void SetHigh(int block, byte value)
    {
        _high ??= new byte[Chunk.Blocks];
        _high[block] = value;
    }

    [InlineArray(Chunk.Blocks)]
    private struct LowParts
    {
        private uint _first;
    }
}
