using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>
/// Says which requests of one queue were taken and not answered. Requests end in any order, so the rings alone do not
/// tell that. The hypervisor keeps this memory, and gives it to the gateway's next process, which may be of a later
/// release. There is a little-endian word for each descriptor that can begin a request:
/// <code>
/// 0              it begins no request that is in flight
/// bits 17 to 63  the request's place in the order of arrival, from 1
/// bit 16         the request is being answered
/// bits 0 to 15   the used ring's index once that answer is out
/// </code>
/// The tables of all queues are followed by one word, which is 1 once the guest has been fenced or detached.
/// </summary>
/// <param name="area">The tables of all queues; null if the hypervisor keeps none.</param>
/// <param name="queue">The queue's number.</param>
internal sealed unsafe class InflightTable(SharedMemory? area, int queue)
{
    public const int BytesPerQueue = SplitRing.LargestSize * sizeof(ulong);

    private const int OrderShift = 17;
    private const ulong IsAnswering = 1 << 16;
    private const ulong AnswerBits = (1 << OrderShift) - 1;

    private readonly ulong[]? _own =
        area?.Length >= (ulong)(queue + 1) * BytesPerQueue ? null : new ulong[SplitRing.LargestSize];
    private ulong _order;

    /// <summary>It outlasts this process.</summary>
    public bool IsShared => _own is null;

    private Span<ulong> Words => _own ?? new Span<ulong>(area!.Start + (queue * BytesPerQueue), SplitRing.LargestSize);

    /// <summary>The bytes of an area for so many queues.</summary>
    public static long LengthOfArea(int queues) => (queues * BytesPerQueue) + sizeof(ulong);

    /// <summary>The last word of an area that has such a length.</summary>
    public static ref ulong ShutOutMarkOf(SharedMemory area) => ref *(ulong*)(area.Start + area.Length - sizeof(ulong));

    public bool Contains(ushort head) => Words[head] != 0;

    public void Add(ushort head) => Volatile.Write(ref Words[head], ++_order << OrderShift);

    /// <summary>To be called before the used ring gets that index. If the process dies before <see cref="Remove"/>,
    /// the index then tells whether the guest has the answer. If it has, it may have used the descriptors again.
    /// </summary>
    public void BeginAnswer(ushort head, ushort usedIndex) =>
        Volatile.Write(ref Words[head], Words[head] | IsAnswering | usedIndex);

    public void Remove(ushort head) => Volatile.Write(ref Words[head], 0);

    /// <summary>Lists the requests that the guest still waits for, in their order.</summary>
    /// <param name="usedIndex">The used ring's present index.</param>
    public ushort[] Recover(ushort usedIndex)
    {
        List<(ulong Order, ushort Head)> waiting = [];
        for (ushort head = 0; head < Words.Length; head++)
        {
            ref ulong word = ref Words[head];
            word = (word & AnswerBits) == (IsAnswering | usedIndex) ? 0 : word & ~AnswerBits;
            if (word != 0)
            {
                waiting.Add((word, head));
                _order = Math.Max(_order, word >> OrderShift);
            }
        }

        return [.. waiting.Order().Select(request => request.Head)];
    }
}
