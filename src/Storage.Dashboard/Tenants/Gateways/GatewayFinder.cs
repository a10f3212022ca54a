using System.Collections.Concurrent;
using Storage.Cluster;
using Storage.S3.Authentication;
using Storage.S3Client;

namespace Storage.Dashboard.Tenants;

/// <summary>Chooses the S3 gateway for tenants' requests, and another one when that stops answering. All requests
/// share one search. Safe for concurrent use.</summary>
/// <param name="candidates">Where gateways may be.</param>
/// <param name="readKey">Reads the key that they have to know.</param>
/// <param name="warn">Tells the operator why none was found.</param>
/// <param name="time">The clock.</param>
internal sealed class GatewayFinder(
    Func<IEnumerable<NodeAddress>> candidates,
    Func<CancellationToken, Task<RelayKey>> readKey,
    Action<string> warn,
    TimeProvider time
)
{
    private const int MostAsked = 8;
    private static readonly TimeSpan s_trusted = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_headStart = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);
    private static readonly string[] s_schemes = ["https", "http"];

    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<Uri, string> _fingerprints = new();
    private SocketsHttpHandler? _connections;
    private Task<ProvenGateway>? _search;
    private ProvenGateway? _last;
    private long _foundAt;

    /// <summary>Connections that accept only the certificates of proven gateways.</summary>
    public SocketsHttpHandler Connections =>
        LazyInitializer.EnsureInitialized(ref _connections, () =>
            ProvenGateway.NewConnections(shown => _fingerprints.Values.Contains(RelayKey.FingerprintOf(shown)))
        );

    /// <summary>Gives a gateway that has answered lately.</summary>
    /// <exception cref="StoreException">None answers.</exception>
    public Task<ProvenGateway> FindAsync(CancellationToken cancellation)
    {
        lock (_lock)
        {
            bool isStale = _last is null || time.GetElapsedTime(_foundAt) > s_trusted;
            if (_search is null || (_search.IsCompleted && isStale))
            {
                Uri? preferred = _last?.Address;
                _search = Task.Run(() => SearchAsync(preferred), CancellationToken.None);
            }

            return _search.WaitAsync(cancellation);
        }
    }

    /// <summary>Makes the next request search again, because a connection to a gateway has failed.</summary>
    public void Forget(ProvenGateway gateway)
    {
        lock (_lock)
        {
            _last = _last == gateway ? null : _last;
        }
    }

    // The map does not say whether a gateway serves TLS, so both schemes are asked. The first proof wins.
    private async Task<ProvenGateway> SearchAsync(Uri? preferred)
    {
        using var patience = new CancellationTokenSource(s_patience, time);
        RelayKey key = await readKey(patience.Token).WaitAsync(patience.Token);
        ConcurrentQueue<string> problems = new();
        ProvenGateway? found = null;
        await Task.WhenAll(
            Addresses().OrderBy(address => address != preferred).Take(MostAsked * s_schemes.Length).Select(AskAsync)
        );
        if (found is null)
        {
            string reasons = string.Join("; ", problems.DefaultIfEmpty("none is running"));
            warn($"tenants' pages find no S3 gateway (see 'storage gateway ls'): {reasons}");
            throw new StoreException("no S3 gateway answers") { IsTransient = true };
        }

        _fingerprints[found.Address] = found.Fingerprint;
        lock (_lock)
        {
            (_last, _foundAt) = (found, time.GetTimestamp());
        }

        return found;

        async Task AskAsync(Uri address)
        {
            try
            {
                bool isFirst = preferred is null || preferred == address;
                await Task.Delay(isFirst ? TimeSpan.Zero : s_headStart, time, patience.Token);
                ProvenGateway proven = await ProvenGateway.ChallengeAsync(address, key, patience.Token);
                Interlocked.CompareExchange(ref found, proven, null);
                await patience.CancelAsync();
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
            {
                problems.Enqueue($"{address}: {(e is HttpRequestException ? e.Message : "no answer")}");
            }
        }
    }

    private IEnumerable<Uri> Addresses() =>
        from candidate in candidates().Shuffle()
        where Uri.CheckHostName(candidate.Host) != UriHostNameType.Unknown
        from scheme in s_schemes
        select new Uri($"{scheme}://{candidate}");
}
