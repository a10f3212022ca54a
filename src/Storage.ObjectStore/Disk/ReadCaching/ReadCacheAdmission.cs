using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Decides which lines come into the read cache and which leave, and limits what that costs the disk and the
/// flash. Loop only.</summary>
/// <param name="loop">Tells the time.</param>
/// <param name="index">What the cache holds.</param>
/// <param name="writesPerDay">How many times a day the cache may be written in full.</param>
internal sealed class ReadCacheAdmission(IEventLoop loop, ReadCacheIndex index, double writesPerDay)
{
    private const int LeastHeat = 3;
    private const int LeastLead = 2; // of a new line's heat over that of the line which it replaces
    private const int VictimsCompared = 8;
    private const int MissesPerFill = 4; // so that fills are at most a fifth of the disk's reads
    private const int MostSavedMisses = 8 * MissesPerFill;
    private static readonly TimeSpan s_visit = TimeSpan.FromSeconds(1);
    private readonly (uint Line, ulong Blocks, TimeSpan At)[] _visits = new (uint, ulong, TimeSpan)[1024];
    private LineHeat _heat = new(0);
    private ReplacementCredit _credit = new(0);
    private int _plannedSlots; // what those two were made for
    private int _capacity;
    private int _hand;
    private int _savedMisses;
    private double _writeDebt; // bytes written to the flash that the daily allowance has not covered yet
    private TimeSpan _debtAt;

    public long MemoryBytes => _heat.MemoryBytes + _credit.MemoryBytes;

    /// <summary>Sets the slots that may be used. A large change forgets all heat.</summary>
    public void SetCapacity(int slots)
    {
        _capacity = slots;
        if (Math.Abs(slots - _plannedSlots) > _plannedSlots / 4)
        {
            (_plannedSlots, _heat, _credit) = (slots, new LineHeat(slots), new ReplacementCredit(slots));
        }
    }

    /// <summary>Counts a client's read. Reads of different blocks of a line that follow each other closely are one
    /// touch: a scan with many requests in flight, or of small objects, looks like that.</summary>
    public void OnRead(LinePart part)
    {
        _credit.OnRead(part.Line);
        ref (uint Line, ulong Blocks, TimeSpan At) visit = ref _visits[
            CacheLine.Hash(part.Line) % (uint)_visits.Length
        ];
        bool continues = visit.Line == part.Line && loop.Now - visit.At < s_visit && (part.Mask & ~visit.Blocks) != 0;
        visit = (part.Line, part.Mask | (continues ? visit.Blocks : 0), loop.Now);
        if (!continues)
        {
            _heat.Touch(part.Line);
        }
    }

    /// <summary>Counts a client's read that goes to the disk.</summary>
    public void OnMiss()
    {
        _credit.OnMiss();
        _savedMisses = Math.Min(_savedMisses + 1, MostSavedMisses);
    }

    /// <summary>Decides whether a whole line is copied into the cache now, and gives it a slot.</summary>
    /// <param name="line">The line.</param>
    /// <param name="slot">The slot that it has, or -1; becomes the slot that it is copied to.</param>
    public bool TryAdmit(uint line, ref int slot)
    {
        int heat = _heat.Of(line);
        if (heat < LeastHeat || _savedMisses < MissesPerFill || !MayWrite(CacheLine.Bytes))
        {
            return false;
        }

        if (slot < 0)
        {
            slot = index.Count < _capacity ? index.Count : ChooseVictim(heat);
            if (slot < 0)
            {
                return false;
            }

            if (slot < index.Count)
            {
                _credit.OnReplaced(index[slot].Line, line);
            }

            index.Assign(slot, line);
        }

        _savedMisses -= MissesPerFill;
        _writeDebt += CacheLine.Bytes;
        return true;
    }

    /// <summary>Takes bytes from the allowance for writes to the flash, if it has them.</summary>
    public bool TrySpend(int bytes)
    {
        bool mayWrite = MayWrite(bytes);
        _writeDebt += mayWrite ? bytes : 0;
        return mayWrite;
    }

    // The debt may reach one day's allowance, so that an empty cache fills as fast as the disk lets it.
    private bool MayWrite(int bytes)
    {
        double perDay = writesPerDay * _capacity * CacheLine.Bytes;
        _writeDebt = Math.Max(0, _writeDebt - ((loop.Now - _debtAt).TotalDays * perDay));
        _debtAt = loop.Now;
        return _writeDebt + bytes <= perDay;
    }

    /// <summary>The coldest of a few slots, if it is clearly colder than a new line; else -1.</summary>
    private int ChooseVictim(int heat)
    {
        (int victim, int coldest) = (-1, heat - LeastLead + 1);
        for (int i = 0; i < VictimsCompared && _credit.AllowsReplacement; i++)
        {
            _hand = (_hand + 1) % _capacity;
            ref ReadCacheIndex.Slot slot = ref index[_hand];
            int own = slot.Valid == 0 ? -1 : _heat.Of(slot.Line);
            if (slot.Users == 0 && own < coldest)
            {
                (victim, coldest) = (_hand, own);
            }
        }

        return victim;
    }
}
