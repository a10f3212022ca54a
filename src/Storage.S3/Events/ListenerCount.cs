using Storage.Reactor.Metrics;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>Counts and limits a gateway's listeners, each of which holds a connection for good. They get a quarter of
/// the connections, and one account gets a quarter of that. Safe for concurrent use.</summary>
internal sealed class ListenerCount(int mostConnections)
{
    private readonly int _most = Math.Max(1, mostConnections / 4);
    private readonly int _mostOfAccount = Math.Max(1, mostConnections / 16);

    // The account of each listener; anonymous ones share the empty name. Also the lock.
    private readonly List<string> _accounts = [];
    private long _lost;

    /// <exception cref="S3Exception">There are too many.</exception>
    internal void Enter(string account)
    {
        lock (_accounts)
        {
            if (_accounts.Count >= _most || _accounts.Count(other => other == account) >= _mostOfAccount)
            {
                throw new S3Exception(
                    new S3Error(
                        "SlowDown",
                        503,
                        $"This gateway serves {_most} listeners, and {_mostOfAccount} of one account. End one, use "
                            + "another gateway, or start this one with more --connections."
                    )
                );
            }

            _accounts.Add(account);
        }
    }

    internal void Leave(string account, bool hasLostEvents)
    {
        lock (_accounts)
        {
            _accounts.Remove(account);
            _lost += hasLostEvents ? 1 : 0;
        }
    }

    internal void WriteMetrics(MetricPage page)
    {
        lock (_accounts)
        {
            page.Gauge("storage_s3_listeners", "Clients that listen to a bucket").Add(_accounts.Count);
            page.Counter("storage_s3_listeners_lost_total", "Listeners ended because they missed events").Add(_lost);
        }
    }
}
