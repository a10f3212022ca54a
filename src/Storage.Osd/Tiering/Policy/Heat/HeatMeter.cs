using System.Runtime.CompilerServices;

namespace Storage.Osd;

/// <summary>Where a request lies in its object.</summary>
/// <param name="Offset">The first byte.</param>
/// <param name="Length">Bytes; 0 for a request without data.</param>
/// <param name="Size">The object's size with this request.</param>
internal readonly record struct DataAccess(int Offset, int Length, int Size);

/// <summary>Keeps the heat of the objects that an OSD leads, and its sums by pool. It is soft state: a new primary
/// starts from nothing. No clock: time is passed in.</summary>
/// <param name="mostCounters">See <see cref="HeatTable"/>.</param>
internal sealed class HeatMeter(int mostCounters)
{
    private readonly Dictionary<long, PoolHeat> _pools = [];
    private ulong _coin = 0x2545F4914F6CDD1D;

    public HeatClock Clock { get; } = new();

    public HeatTable Table { get; } = new(mostCounters);

    public IReadOnlyDictionary<long, PoolHeat> Pools => _pools;

    public PoolHeat Of(long pool)
    {
        if (!_pools.TryGetValue(pool, out PoolHeat? heat))
        {
            _pools.Add(pool, heat = new PoolHeat(Clock.Now));
        }

        return heat;
    }

    /// <summary>Counts a request.</summary>
    /// <param name="pool">The sums of the object's pool.</param>
    /// <param name="key">See <see cref="HeatTable.KeyOf"/>.</param>
    /// <param name="access">The request.</param>
    /// <param name="weight">How many requests it stands for.</param>
    /// <param name="gap">See <see cref="HeatCounter.ContinuesRun"/>.</param>
    /// <returns>The object's counter; good until the next call.</returns>
    public ref HeatCounter Count(PoolHeat pool, ulong key, DataAccess access, int weight = 1, int gap = 0)
    {
        ref HeatCounter counter = ref Table.FindOrAdd(key, Clock.Now);
        counter.Size = access.Size;
        bool isRun = counter.ContinuesRun(access.Offset, access.Length, gap + ((weight - 1L) * access.Length));
        if (!isRun)
        {
            _coin = (_coin * 6364136223846793005) + 1442695040888963407;
            counter.Add(weight, (long)_coin < 0, Clock.Now);
        }

        pool.OnCounted(isRun ? 0 : weight, (long)access.Length * weight);
        return ref counter;
    }

    /// <summary>The heat of an object; 0 if it has no counter.</summary>
    public float HeatOf(ulong key)
    {
        ref HeatCounter counter = ref Table.Find(key);
        return Unsafe.IsNullRef(ref counter) ? 0 : counter.HeatAt(Clock.Now);
    }

    /// <summary>Whether an object has to stay where it is for the time being.</summary>
    public bool IsResting(ulong key)
    {
        ref HeatCounter counter = ref Table.Find(key);
        return !Unsafe.IsNullRef(ref counter) && !Clock.HasReached(counter.RestsUntil);
    }

    /// <summary>Keeps an object from moving because of its heat, for some minutes.</summary>
    public void Rest(ulong key, uint minutes) => Table.FindOrAdd(key, Clock.Now).RestsUntil = Clock.Now + minutes;

    /// <summary>An object comes from another tier with this heat.</summary>
    public void OnArrival(ulong key, float heat, int size)
    {
        ref HeatCounter counter = ref Table.FindOrAdd(key, Clock.Now);
        Of(HeatTable.PoolOf(key)).Heat += heat - counter.HeatAt(Clock.Now);
        counter.Restart(heat, Clock.Now);
        counter.Size = size;
        counter.RestsUntil = Clock.Now + HeatRules.ResidenceMinutes;
    }

    /// <summary>An object is gone, or another OSD counts for it from now on.</summary>
    public void Forget(ulong key)
    {
        ref HeatCounter counter = ref Table.Find(key);
        if (!Unsafe.IsNullRef(ref counter))
        {
            if (_pools.TryGetValue(HeatTable.PoolOf(key), out PoolHeat? pool))
            {
                pool.Heat -= counter.HeatAt(Clock.Now);
            }

            counter = default;
        }
    }

    /// <summary>A pool is gone.</summary>
    public void ForgetPool(long pool) => _pools.Remove(pool);

    /// <summary>Lets real time pass.</summary>
    public void Advance(TimeSpan elapsed, double scale)
    {
        if (elapsed <= TimeSpan.Zero)
        {
            return;
        }

        uint before = Clock.Now;
        Clock.Advance(elapsed, scale);
        float decay = HeatClock.Decay(Clock.Now - before);
        foreach (PoolHeat pool in _pools.Values)
        {
            pool.Tick(elapsed, scale, decay);
        }
    }
}
