using System.Runtime.CompilerServices;

namespace Storage.Osd;

/// <summary>
/// The heat counters of one OSD, for all its pools. The table grows with the objects in use up to a fixed size; from
/// then on a new object takes the counter of the coldest among eight. Objects are known by their hash alone, so the
/// rare two with one hash share their heat.
/// </summary>
/// <param name="mostCounters">A power of two, at least 64. A counter takes 40 bytes.</param>
internal sealed class HeatTable(int mostCounters)
{
    private const int Ways = 8;
    private const int FirstCounters = 64;

    private HeatCounter[] _counters = [];

    /// <summary>All counters, free ones too. When the table grows, they change places.</summary>
    public Span<HeatCounter> Counters => _counters;

    public static ulong KeyOf(long pool, uint hash) => ((ulong)(pool + 1) << 32) | hash;

    public static long PoolOf(ulong key) => (long)(key >> 32) - 1;

    /// <summary>Finds a counter; a null reference if the object has none.</summary>
    public ref HeatCounter Find(ulong key)
    {
        foreach (ref HeatCounter counter in SetOf(key))
        {
            if (counter.Key == key)
            {
                return ref counter;
            }
        }

        return ref Unsafe.NullRef<HeatCounter>();
    }

    /// <summary>Finds a counter, or begins one. The reference is good until the next call.</summary>
    public ref HeatCounter FindOrAdd(ulong key, uint now)
    {
        ref HeatCounter counter = ref Find(key);
        if (Unsafe.IsNullRef(ref counter))
        {
            counter = ref MakeRoom(key, now);
            counter = new HeatCounter(key, now);
        }

        return ref counter;
    }

    // The low bits of a hash choose the PG, so an OSD sees only some of their values.
    private Span<HeatCounter> SetOf(ulong key)
    {
        ulong mixed = (key ^ (key >> 29)) * 0x9E3779B97F4A7C15;
        int set = (int)(((mixed >> 32) * (ulong)(_counters.Length / Ways)) >> 32);
        return _counters.Length == 0 ? default : _counters.AsSpan(set * Ways, Ways);
    }

    private ref HeatCounter MakeRoom(ulong key, uint now)
    {
        while (true)
        {
            foreach (ref HeatCounter counter in SetOf(key))
            {
                if (counter.Key == 0)
                {
                    return ref counter;
                }
            }

            if (_counters.Length >= mostCounters)
            {
                return ref ColdestOf(SetOf(key), now);
            }

            Grow();
        }
    }

    private static ref HeatCounter ColdestOf(Span<HeatCounter> set, uint now)
    {
        (int coldest, float least) = (0, float.MaxValue);
        for (int i = 0; i < set.Length; i++)
        {
            // A scan of many objects has no steady heat, and so pushes out only its like.
            float worth = set[i].SteadyAt(now) + Math.Min(1, set[i].HeatAt(now));
            (coldest, least) = worth < least ? (i, worth) : (coldest, least);
        }

        return ref set[coldest];
    }

    // Each set becomes two, so every counter finds a place.
    private void Grow()
    {
        HeatCounter[] old = _counters;
        _counters = new HeatCounter[Math.Max(FirstCounters, old.Length * 2)];
        foreach (ref HeatCounter counter in old.AsSpan())
        {
            if (counter.Key != 0)
            {
                MakeRoom(counter.Key, 0) = counter;
            }
        }
    }
}
