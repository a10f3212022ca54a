using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Client;

/// <summary>
/// Says which of several clients carries out an object's next operation. Only one client keeps operations in the order
/// of their issue. So objects fall into slots by a key, and a slot changes its client only while none of its operations
/// is under way. For any thread.
/// </summary>
[Experimental(NoPromise.Id)]
public sealed class ObjectSlots
{
    /// <summary>The number of slots. Keys that differ by a multiple of it share one.</summary>
    public const int Count = 4096;

    // A slot holds its client's number in the upper byte, and the count of its operations below.
    private const int ClientShift = 24;
    private const int CountMask = (1 << ClientShift) - 1;

    // In the count of a slot that keeps its client for good.
    private const int Pinned = 1 << (ClientShift - 1);

    private readonly int[] _slots = new int[Count];

    /// <summary>An operation begins; <see cref="Leave"/> follows when it has ended.</summary>
    /// <param name="key">The same for all operations on an object.</param>
    /// <param name="wanted">The number of the client to use if the slot is idle, 0 to 127.</param>
    /// <returns>The number of the client that has to carry it out.</returns>
    public int Enter(int key, int wanted)
    {
        ref int slot = ref _slots[key & (Count - 1)];
        while (true)
        {
            int before = Volatile.Read(ref slot);
            int after = (before & CountMask) == 0 ? (wanted << ClientShift) + 1 : before + 1;
            if (Interlocked.CompareExchange(ref slot, after, before) == before)
            {
                return after >> ClientShift;
            }
        }
    }

    /// <summary>An operation has ended.</summary>
    public void Leave(int key) => Interlocked.Decrement(ref _slots[key & (Count - 1)]);

    /// <summary>Keeps a slot with its client for good. It is called before <see cref="Leave"/> for a write that was
    /// given up: that write may still be on its way, and only the same client's operations come behind it.</summary>
    public void Pin(int key) => Interlocked.Or(ref _slots[key & (Count - 1)], Pinned);
}
