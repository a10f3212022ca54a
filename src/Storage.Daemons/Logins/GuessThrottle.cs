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

    /// <summary>Begins a try from an address. A host can choose its address within an IPv6 network, so the network
    /// counts.</summary>
    public PasswordGuess Begin(IPAddress? address) =>
        new(
            this,
            address is { AddressFamily: AddressFamily.InterNetworkV6, IsIPv4MappedToIPv6: false }
                ? Convert.ToHexString(address.GetAddressBytes(), 0, 8)
                : Rpc.Admin.AuditText.AddressOf(address)
        );

    internal bool TryTake(string text, bool isName)
    {
        (int slot, int burst, TimeSpan cost) = BudgetOf(text, isName);
        lock (_lock)
        {
            TimeSpan now = time.GetElapsedTime(_began);
            TimeSpan next = (_restored[slot] > now ? _restored[slot] : now) + cost;
            bool fits = next - now <= cost * burst;
            _restored[slot] = fits ? next : _restored[slot];
            return fits;
        }
    }

    internal void GiveBack(string text, bool isName)
    {
        (int slot, _, TimeSpan cost) = BudgetOf(text, isName);
        lock (_lock)
        {
            _restored[slot] -= cost;
        }
    }

    private static (int Slot, int Burst, TimeSpan Cost) BudgetOf(string text, bool isName)
    {
        int slot = text.GetHashCode(StringComparison.OrdinalIgnoreCase) & (SlotsPerKind - 1);
        return isName ? (SlotsPerKind + slot, 5, TimeSpan.FromSeconds(30)) : (slot, 20, TimeSpan.FromSeconds(3));
    }
}

/// <summary>One try to log in. It is counted before the password is checked, so that many tries at once gain nothing.
/// </summary>
public sealed class PasswordGuess
{
    private readonly GuessThrottle _throttle;
    private readonly List<(string Text, bool IsName)> _taken = [];

    internal PasswordGuess(GuessThrottle throttle, string address)
    {
        _throttle = throttle;
        Take(address, isName: false);
    }

    /// <summary>Whether the address or the name has no try left.</summary>
    public bool IsThrottled { get; private set; }

    /// <summary>Counts the try for a name too.</summary>
    public PasswordGuess At(string name)
    {
        Take(name, isName: true);
        return this;
    }

    /// <summary>Refuses a try that is throttled.</summary>
    /// <exception cref="LoginFailedException">It is.</exception>
    public void Require()
    {
        if (IsThrottled)
        {
            throw new LoginFailedException(LoginFailure.Throttled, "there were too many wrong tries; wait 30 seconds");
        }
    }

    /// <summary>Takes the try back, because it was right.</summary>
    public void Forgive()
    {
        _taken.ForEach(one => _throttle.GiveBack(one.Text, one.IsName));
        _taken.Clear();
    }

    private void Take(string text, bool isName)
    {
        IsThrottled = IsThrottled || !_throttle.TryTake(text, isName);
        if (!IsThrottled)
        {
            _taken.Add((text, isName));
        }
    }
}
