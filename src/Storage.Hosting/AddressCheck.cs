using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Hosting;

/// <summary>
/// Tells keepalived on the same machine whether a gateway is fit to have a shared address. The caller sends a line with
/// that address, and gets a line with <see cref="Fit"/> or with the reason against it. A shell can do that, whatever
/// TLS the gateway's other ports need. The questions also tell the gateway which of its node's aliases are shared.
/// </summary>
public sealed class AddressCheck : IAsyncDisposable
{
    /// <summary>The answer of a gateway that is fit.</summary>
    public const string Fit = "fit";

    private const int LongestQuestion = 64;
    private const int MostCallers = 64;

    // So many of the longest addresses fit into a text of the gateway's report.
    private const int MostAddresses = 5;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(5);

    private readonly Socket _listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly CancellationTokenSource _ending = new();
    private readonly HashSet<string> _aliases;
    private readonly Func<IReadOnlyList<string>?> _present;
    private readonly Func<Task<string?>> _whyUnfit;
    private readonly Action<string> _warn;
    private readonly Task _accepting;
    private ImmutableSortedSet<string> _shared = ImmutableSortedSet.Create<string>(StringComparer.Ordinal);
    private string? _lastReason;

    /// <summary>Begins to answer.</summary>
    /// <param name="port">The port on 127.0.0.1; 0 for a free one.</param>
    /// <param name="aliases">The node's aliases. Any user of the machine may ask, so other addresses are not taken for
    /// shared ones.</param>
    /// <param name="present">Gives the addresses that the machine has, or null; called by <see cref="Describe"/>.
    /// </param>
    /// <param name="whyUnfit">Asks the gateway's loops, from any thread; null stands for fit.</param>
    /// <param name="warn">Told when a gateway that was fit gives another answer.</param>
    /// <exception cref="SocketException">The port is taken.</exception>
    /// <exception cref="ArgumentOutOfRangeException">There is no such port.</exception>
    public AddressCheck(
        int port,
        IEnumerable<string> aliases,
        Func<IReadOnlyList<string>?> present,
        Func<Task<string?>> whyUnfit,
        Action<string> warn
    )
    {
        (_present, _whyUnfit, _warn) = (present, whyUnfit, warn);
        _aliases = [.. aliases.Select(AddressIn).OfType<string>()];
        _lastReason = "it starts";
        try
        {
            _listener.Bind(new IPEndPoint(IPAddress.Loopback, port));
            _listener.Listen();
        }
        catch
        {
            _listener.Dispose();
            throw;
        }

        (_accepting = Task.Run(AcceptAsync)).Watch();
    }

    /// <summary>Where it listens.</summary>
    public IPEndPoint EndPoint => (IPEndPoint)_listener.LocalEndPoint!;

    /// <summary>The shared addresses, and those of them that the machine has, each separated by spaces. For one thread.
    /// </summary>
    public (string Shared, string Held) Describe()
    {
        ImmutableSortedSet<string> shared = _shared;
        return shared.IsEmpty
            ? ("", "")
            : (string.Join(' ', shared), string.Join(' ', shared.Intersect(_present() ?? [])));
    }

    /// <summary>Adds its figures, on the thread of <see cref="Describe"/>.</summary>
    public void WriteMetrics(MetricPage page)
    {
        foreach (string address in _shared)
        {
            page.Gauge("storage_gateway_shared_address_held", "Whether its node has the shared address")
                .Add(_present()?.Contains(address) == true, ("address", address));
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
        _listener.Dispose();
        _ending.Dispose();
    }

    private static string? AddressIn(string text) =>
        IPAddress.TryParse(text, out IPAddress? address) ? address.ToString() : null;

    private async Task AcceptAsync()
    {
        var callers = new List<Task>();
        while (!_ending.IsCancellationRequested)
        {
            try
            {
                Socket caller = await _listener.AcceptAsync(_ending.Token).ConfigureAwait(false);
                callers.RemoveAll(one => one.IsCompleted);
                callers.Add(AnswerAsync(caller));
                callers[^1].Watch();
                if (callers.Count >= MostCallers)
                {
                    await Task.WhenAny(callers).ConfigureAwait(false);
                }
            }
            catch (OperationCanceledException)
            {
                break;
            }
            catch (SocketException e)
            {
                _warn($"keepalived's check cannot be accepted: {e.Message}");
                await Task.Delay(s_patience, _ending.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        await Task.WhenAll(callers).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task AnswerAsync(Socket caller)
    {
        using var stream = new NetworkStream(caller, ownsSocket: true);
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(_ending.Token);
        patience.CancelAfter(s_patience);
        try
        {
            if (await ReadLineAsync(stream, patience.Token).ConfigureAwait(false) is not { } question)
            {
                return;
            }

            if (AddressIn(question) is { } address && _aliases.Contains(address))
            {
                ImmutableInterlocked.Update(ref _shared, known =>
                    known.Count < MostAddresses ? known.Add(address) : known
                );
            }

            string? reason = await _whyUnfit().WaitAsync(patience.Token).ConfigureAwait(false);
            if (Interlocked.Exchange(ref _lastReason, reason) is null && reason is not null)
            {
                _warn($"this gateway asks keepalived to prefer another node, because {reason}");
            }

            await stream
                .WriteAsync(Encoding.ASCII.GetBytes($"{reason ?? Fit}\n"), patience.Token)
                .ConfigureAwait(false);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // The caller has gone, or a loop hangs or has ended. No answer counts as "unfit".
        }
    }

    // Null if the line is too long or has no end.
    private static async Task<string?> ReadLineAsync(NetworkStream stream, CancellationToken cancellation)
    {
        byte[] line = new byte[LongestQuestion];
        for (int length = 0; length < line.Length; )
        {
            int count = await stream.ReadAsync(line.AsMemory(length), cancellation).ConfigureAwait(false);
            length += count;
            if (Array.IndexOf(line, (byte)'\n') is >= 0 and int end)
            {
                return Encoding.ASCII.GetString(line, 0, end);
            }

            if (count == 0)
            {
                break;
            }
        }

        return null;
    }
}
