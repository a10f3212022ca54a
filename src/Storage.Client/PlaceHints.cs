using Storage.Messaging;

namespace Storage.Client;

/// <summary>Remembers where objects of tiered pools lay last. A hint that is wrong or forgotten costs one or two more
/// round trips. The table grows with use up to 16 MiB, which is a slot for each 4 MiB of 4 TiB.</summary>
internal sealed class PlaceHints
{
    private const int MostSlots = 1 << 20;

    private Hint[] _slots = [];
    private int _used;

    public ObjectPlace Find((long Pool, uint Hash) key) =>
        _slots.Length > 0 && SlotOf(TagOf(key)) is var hint && hint.Tag == TagOf(key)
            ? new ObjectPlace(hint.Pool, hint.Generation)
            : default;

    public void Keep((long Pool, uint Hash) key, ObjectPlace place)
    {
        if (_used * 4 >= _slots.Length && _slots.Length < MostSlots)
        {
            Grow();
        }

        uint tag = TagOf(key);
        if (place.IsStay || SlotOf(tag).Tag == tag)
        {
            Put(place.IsStay ? new Hint(tag, (uint)place.Pool, place.Generation) : new Hint(tag, 0, 0));
        }
    }

    // Objects of one PG have the lower bits of their hashes in common, so the slot is taken from a product.
    private static uint TagOf((long Pool, uint Hash) key) => (key.Hash + (uint)key.Pool) * 2654435761;

    private ref Hint SlotOf(uint tag) => ref _slots[(ulong)tag * (ulong)_slots.Length >> 32];

    private void Put(Hint hint)
    {
        ref Hint slot = ref SlotOf(hint.Tag);
        _used += (hint.Pool == 0 ? 0 : 1) - (slot.Pool == 0 ? 0 : 1);
        slot = hint;
    }

    private void Grow()
    {
        Hint[] old = _slots;
        (_slots, _used) = (new Hint[Math.Max(256, old.Length * 4)], 0);
        foreach (Hint hint in old.Where(hint => hint.Pool != 0))
        {
            Put(hint);
        }
    }

    private readonly record struct Hint(uint Tag, uint Pool, ulong Generation);
}
