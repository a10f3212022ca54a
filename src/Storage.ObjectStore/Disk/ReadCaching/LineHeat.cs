namespace Storage.ObjectStore.Disk;

/// <summary>
/// Estimates how often each line was read lately, in memory that follows the size of the cache and not that of the
/// disk: a count-min sketch of 4-bit counters. Each counter is halved once in four touches for each slot of the cache.
/// </summary>
/// <param name="slots">The size of the cache; 1 or more.</param>
internal sealed class LineHeat(int slots)
{
    private const int Hashes = 3;
    private const int Hottest = 15;
    private const int CountersPerWord = 16;
    private const int TouchesPerHalvedWord = 4;
    private const int LeastWords = 64;
    private readonly ulong[] _words = new ulong[Math.Max(slots, LeastWords)];
    private long _touches;

    public long MemoryBytes => (long)_words.Length * sizeof(ulong);

    /// <summary>The heat of a line, 0 to 15.</summary>
    public int Of(uint line)
    {
        int least = Hottest;
        for (int i = 0; i < Hashes; i++)
        {
            least = Math.Min(least, (int)(WordOf(line, i, out int shift) >> shift) & Hottest);
        }

        return least;
    }

    /// <summary>Counts a touch of a line.</summary>
    public void Touch(uint line)
    {
        // Only the lowest counters rise: the others are too high already, because other lines share them.
        int heat = Of(line);
        for (int i = 0; i < Hashes && heat < Hottest; i++)
        {
            ref ulong word = ref WordOf(line, i, out int shift);
            word += ((int)(word >> shift) & Hottest) == heat ? 1UL << shift : 0;
        }

        // One word at a time, so that the loop never waits for all of them.
        if (++_touches % TouchesPerHalvedWord == 0)
        {
            ref ulong word = ref _words[_touches / TouchesPerHalvedWord % _words.Length];
            word = (word >> 1) & 0x7777_7777_7777_7777;
        }
    }

    private ref ulong WordOf(uint line, int number, out int shift)
    {
        ulong hash = CacheLine.Hash(((ulong)(number + 1) << 32) | line);
        shift = (int)(hash % CountersPerWord) * 4;
        return ref _words[hash / CountersPerWord % (uint)_words.Length];
    }
}
