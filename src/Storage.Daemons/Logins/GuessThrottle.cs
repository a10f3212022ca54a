using System.Net;
using System.Net.Sockets;

namespace Storage.Daemons.Logins;

/// <summary>
/// Slows the guessing of passwords. A name has 5 wrong tries and then one in 30 seconds; an address has 20 and then one
/// in 3 seconds. Both are hashed into a table of fixed size, with this process's random seed. So a flood of names takes
/// no memory, and pushes no other name out. Safe for concurrent use.
/// </summary>
public sealed class GuessThrottle(TimeProvider time)
{
    private const int SlotsPerKind = 1 << 15;

    private readonly Lock _lock = new();
    private readonly long _began = time.GetTimestamp();

    // When each slot has all its tries back. Addresses come first, then names.
    private readonly TimeSpan[] _restored = new TimeSpan[2 * SlotsPerKind];

    // The slots that are charged for tries which may still turn out right.
    private readonly Dictionary<int, OpenTries> _open = [];

    /// <summary>Makes one try from an address. A host can choose its address within an IPv6 network, so the network
    /// counts.</summary>
    /// <param name="address">Null if it is not known.</param>
    /// <param name="check">Checks the password. If it throws, the try counts as a wrong one.</param>
    /// <param name="cancellation">Ends the wait for earlier tries.</param>
    public async Task<T> TryAsync<T>(
        IPAddress? address,
        Func<PasswordGuess, Task<T>> check,
        CancellationToken cancellation
    )
    {
        string sender = address is { AddressFamily: AddressFamily.InterNetworkV6, IsIPv4MappedToIPv6: false }
            ? Convert.ToHexString(address.GetAddressBytes(), 0, 8)
            : Rpc.Admin.AuditText.AddressOf(address);
        var guess = new PasswordGuess(this, cancellation);
        bool isRight = false;
        try
        {
            await guess.CountAsync(SlotOf(sender));
            T result = await check(guess);
            isRight = true;
            return result;
        }
        finally
        {
            guess.Settle(isRight);
        }
    }

    internal static int SlotOfName(string name) => SlotsPerKind + SlotOf(name);

    // Only wrong tries are a reason to refuse, so a try that does not fit waits for the verdicts on those before it.
    // Each takes its address before its name, so no two wait for each other.
    internal async Task<bool> TryTakeAsync(int slot, CancellationToken cancellation)
    {
        (int burst, TimeSpan cost) = BudgetOf(slot);
        while (true)
        {
            Task verdict;
            lock (_lock)
            {
                TimeSpan now = time.GetElapsedTime(_began);
                TimeSpan next = (_restored[slot] > now ? _restored[slot] : now) + cost;
                OpenTries? open = _open.GetValueOrDefault(slot);
                if (next - now <= cost * burst)
                {
                    _restored[slot] = next;
                    _open[slot] = open is null ? new OpenTries(1) : open with { Count = open.Count + 1 };
                    return true;
                }

                if (open is null)
                {
                    return false;
                }

                verdict = open.NextVerdict.Task;
            }

            await verdict.WaitAsync(cancellation);
        }
    }

    internal void Settle(int slot, bool isRight)
    {
        lock (_lock)
        {
            _restored[slot] -= isRight ? BudgetOf(slot).Cost : TimeSpan.Zero;
            OpenTries open = _open[slot];
            _open.Remove(slot);
            if (open.Count > 1)
            {
                _open[slot] = new OpenTries(open.Count - 1);
            }

            open.NextVerdict.SetResult();
        }
    }

    private static int SlotOf(string text) => text.GetHashCode(StringComparison.OrdinalIgnoreCase) & (SlotsPerKind - 1);

    private static (int Burst, TimeSpan Cost) BudgetOf(int slot) =>
        slot >= SlotsPerKind ? (5, TimeSpan.FromSeconds(30)) : (20, TimeSpan.FromSeconds(3));

    private sealed record OpenTries(int Count)
    {
        public TaskCompletionSource NextVerdict { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}

/// <summary>One try to log in. It is counted before the password is checked, so that many tries at once gain nothing.
/// </summary>
public sealed class PasswordGuess
{
    private readonly GuessThrottle _throttle;
    private readonly CancellationToken _cancellation;
    private readonly List<int> _slots = [];

    internal PasswordGuess(GuessThrottle throttle, CancellationToken cancellation) =>
        (_throttle, _cancellation) = (throttle, cancellation);

    /// <summary>Whether the address or the name has no try left.</summary>
    public bool IsThrottled { get; private set; }

    /// <summary>Counts the try for a name too, at most once. It may wait for other tries of that name.</summary>
    public Task CountForAsync(string name) => CountAsync(GuessThrottle.SlotOfName(name));

    /// <summary>Refuses a try that is throttled.</summary>
    /// <exception cref="LoginFailedException">It is.</exception>
    public void Require()
    {
        if (IsThrottled)
        {
            throw new LoginFailedException(LoginFailure.Throttled, "there were too many wrong tries; wait 30 seconds");
        }
    }

    internal async Task CountAsync(int slot)
    {
        IsThrottled = IsThrottled || !await _throttle.TryTakeAsync(slot, _cancellation);
        if (!IsThrottled)
        {
            _slots.Add(slot);
        }
    }

    internal void Settle(bool isRight) => _slots.ForEach(slot => _throttle.Settle(slot, isRight));
}
