using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;

namespace Storage.Rpc.Admin;

/// <summary>A channel to each monitor, and which of them is asked first: one that hangs takes connections and requests
/// all the same, its kernel does.</summary>
internal sealed class MonitorChannels : IDisposable
{
    // What was heard so recently needs no question before the next call.
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(1);

    // How long to look for a monitor that is ready while some answer, or hang, and none is.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(50);
    private static readonly ReadyRequest s_question = new();

    // A process's first handshake loads much code, at both ends.
    private static readonly TimeSpan s_handshake = TimeSpan.FromSeconds(7);

    private readonly Uri[] _addresses;
    private readonly Lazy<GrpcChannel>[] _channels;
    private readonly HttpClient _http;
    private readonly ConcurrentDictionary<string, long> _changeCounts = []; // the last that each monitor has told
    private int _preferred;
    private long _heardAt;

    /// <summary>See <see cref="AdminClient"/>.</summary>
    public MonitorChannels(IEnumerable<string> addresses, AdminClientOptions options)
    {
        ArgumentNullException.ThrowIfNull(addresses);
        _addresses = [.. addresses.Select(ParseAddress)];
        if (_addresses.Length == 0)
        {
            throw new ArgumentException("A client needs the address of at least one monitor.", nameof(addresses));
        }

        Timeout = options.Timeout;
        _http = new HttpClient(
            new AnswerWatch(
                _changeCounts,
                new SocketsHttpHandler
                {
                    // Monitors are reached directly, whatever the environment says of proxies.
                    UseProxy = false,
                    SslOptions = options.Tls ?? new(),
                    UseCookies = false,
                    AllowAutoRedirect = false,
                    ActivityHeadersPropagator = null,
                    EnableMultipleHttp2Connections = true,
                    ConnectTimeout = options.ConnectTimeout + (options.Tls is null ? default : s_handshake),
                    KeepAlivePingDelay = TimeSpan.FromSeconds(2),
                    KeepAlivePingTimeout = TimeSpan.FromSeconds(2),
                    KeepAlivePingPolicy = HttpKeepAlivePingPolicy.WithActiveRequests,
                }
            )
        )
        {
            Timeout = System.Threading.Timeout.InfiniteTimeSpan, // calls have deadlines
        };
        if (options.Fsid != Guid.Empty)
        {
            _http.DefaultRequestHeaders.Add(AdminRequest.ClusterHeader, options.Fsid.ToString());
        }

        if (options.Command is { } command)
        {
            _http.DefaultRequestHeaders.Add(AdminRequest.CommandHeader, Convert.ToBase64String(command.ToByteArray()));
        }

        // Given an HttpClient, a channel is no more than that: no resolver, no balancer, no connection of its own.
        _channels =
        [
            .. _addresses.Select(address => new Lazy<GrpcChannel>(() =>
                GrpcChannel.ForAddress(
                    address,
                    new GrpcChannelOptions { HttpClient = _http, MaxReceiveMessageSize = options.LongestReply }
                )
            )),
        ];
    }

    /// <summary>See <see cref="AdminClientOptions"/>.</summary>
    public TimeSpan Timeout { get; }

    public int Count => _addresses.Length;

    /// <summary>The <see cref="AdminRequest.FirstSentAfter"/> of a request that is sent now, right after
    /// <see cref="ChooseAsync"/> has brought it up to date. Null with a single monitor, which gets no request twice and
    /// is not asked beforehand, and with monitors of release 1.5.</summary>
    public long? ChangeCount => Count == 1 || _changeCounts.IsEmpty ? null : _changeCounts.Max(told => told.Value);

    public string NameOf(int index) => _addresses[index].Authority;

    public CallInvoker To(int index) => _channels[index].Value.CreateCallInvoker();

    /// <summary>A monitor answered: the next calls go there.</summary>
    public void Prefer(int index)
    {
        Volatile.Write(ref _preferred, index);
        Volatile.Write(ref _heardAt, Stopwatch.GetTimestamp());
    }

    /// <summary>The monitor that a call shall try first. When nothing was heard lately, all are asked at the same time,
    /// and the first that is in touch with a leader gets it. Never fails.</summary>
    /// <param name="deadline">The call's, in UTC; null for none.</param>
    /// <param name="cancellation">Ends the search.</param>
    public async ValueTask<int> ChooseAsync(DateTime? deadline, CancellationToken cancellation)
    {
        long heardAt = Volatile.Read(ref _heardAt);
        if (Count == 1 || (heardAt != 0 && Stopwatch.GetElapsedTime(heardAt) < s_fresh))
        {
            return Volatile.Read(ref _preferred);
        }

        using var search = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        TimeSpan left = deadline - DateTime.UtcNow ?? s_patience;
        search.CancelAfter(
            left > s_patience ? s_patience
            : left > TimeSpan.Zero ? left
            : TimeSpan.Zero
        );
        List<Task<(int Index, Verdict Verdict)>> asked =
        [
            .. Enumerable.Range(0, Count).Select(index => AskAsync(index, search.Token)),
        ];
        int? answered = null;
        while (asked.Count > 0)
        {
            Task<(int Index, Verdict Verdict)> first = await Task.WhenAny(asked).ConfigureAwait(false);
            asked.Remove(first);
            (int index, Verdict verdict) = await first.ConfigureAwait(false);
            if (verdict == Verdict.Ready)
            {
                await search.CancelAsync().ConfigureAwait(false);
                Prefer(index);
                return index;
            }

            answered = verdict == Verdict.NotReady ? index : answered;
        }

        return answered ?? Volatile.Read(ref _preferred);
    }

    public void Dispose()
    {
        foreach (Lazy<GrpcChannel> channel in _channels.Where(channel => channel.IsValueCreated))
        {
            channel.Value.Dispose();
        }

        _http.Dispose();
    }

    /// <summary>Asks one monitor until it is ready, or cannot be reached. Never fails.</summary>
    private async Task<(int Index, Verdict Verdict)> AskAsync(int index, CancellationToken cancellation)
    {
        var monitor = new Monitor.MonitorClient(To(index));
        Verdict verdict = Verdict.Silent;
        try
        {
            while (true)
            {
                try
                {
                    await monitor.ReadyAsync(s_question, cancellationToken: cancellation).ConfigureAwait(false);
                    return (index, Verdict.Ready);
                }
                catch (RpcException e) when (CallFailure.IsAnswer(e))
                {
                    // Any other refusal is none of being out of touch; the call itself will tell.
                    if (e.StatusCode != StatusCode.Unavailable)
                    {
                        return (index, Verdict.Ready);
                    }

                    verdict = Verdict.NotReady;
                }

                await Task.Delay(s_pause, cancellation).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (e is RpcException or OperationCanceledException)
        {
            return (index, verdict);
        }
    }

    private static Uri ParseAddress(string address)
    {
        ArgumentException.ThrowIfNullOrEmpty(address);
        string text = address.Contains("://", StringComparison.Ordinal) ? address : "http://" + address;
        return
            Uri.TryCreate(text, UriKind.Absolute, out Uri? uri)
            && uri.Scheme is "http" or "https"
            && uri.PathAndQuery == "/"
            ? uri
            : throw new ArgumentException(
                $"'{address}' is not an address; expected host:port, http://host:port or https://host:port.",
                nameof(address)
            );
    }

    // Sees what gRPC does not pass on: the count of changes in every kind of answer, and a connection's timeout.
    private sealed class AnswerWatch(ConcurrentDictionary<string, long> changeCounts, HttpMessageHandler inner)
        : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request,
            CancellationToken cancellationToken
        )
        {
            try
            {
                HttpResponseMessage answer = await base.SendAsync(request, cancellationToken).ConfigureAwait(false);
                if (
                    answer.Headers.NonValidated.TryGetValues(AdminRequest.ChangesHeader, out var text)
                    && long.TryParse(text.ToString(), NumberStyles.None, CultureInfo.InvariantCulture, out long count)
                )
                {
                    changeCounts[request.RequestUri!.Authority] = count;
                }

                return answer;
            }
            catch (OperationCanceledException e) when (e.InnerException is TimeoutException)
            {
                // gRPC would take it for a call that was cancelled, and the next monitor would not be tried.
                throw new HttpRequestException(HttpRequestError.ConnectionError, "timeout, no answer");
            }
        }
    }

    private enum Verdict
    {
        Ready,
        NotReady,
        Silent,
    }
}
