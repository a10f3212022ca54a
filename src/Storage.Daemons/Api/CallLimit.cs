using Storage.Services;

namespace Storage.Api;

/// <summary>Bounds the calls that one identity has under way, so that it cannot use up a gateway.</summary>
internal sealed class CallLimit
{
    /// <summary>Calls of one identity at one gateway, streams included.</summary>
    public const int MostCalls = 256;

    private readonly Dictionary<string, int> _underWay = [];

    /// <summary>Counts a call until the result is disposed of.</summary>
    /// <exception cref="ServiceException">The identity has too many.</exception>
    public Ticket Enter(string identity)
    {
        lock (_underWay)
        {
            int count = _underWay.GetValueOrDefault(identity);
            _underWay[identity] =
                count < MostCalls
                    ? count + 1
                    : throw new ServiceException(
                        ErrorCode.Busy,
                        $"{identity} has {MostCalls} calls under way at this gateway: repeat this when one has ended"
                    );
        }

        return new Ticket(this, identity);
    }

    private void Leave(string identity)
    {
        lock (_underWay)
        {
            if (--_underWay[identity] == 0)
            {
                _underWay.Remove(identity);
            }
        }
    }

    /// <summary>A call that is counted.</summary>
    public readonly struct Ticket(CallLimit limit, string identity) : IDisposable
    {
        public void Dispose() => limit.Leave(identity);
    }
}
