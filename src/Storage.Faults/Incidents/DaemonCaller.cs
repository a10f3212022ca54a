using System.Net;
using Google.Protobuf;
using Storage.Hosting.Configuration;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Nodes.Administration;

namespace Storage.Faults.Incidents;

/// <summary>Asks daemons for their evidence, with one time limit.</summary>
internal interface IDaemonCaller : IDisposable
{
    /// <summary>Asks one daemon.</summary>
    /// <param name="web">HOST:PORT of its web server.</param>
    /// <param name="query">What follows the question mark.</param>
    /// <param name="cancellation">Ends the call.</param>
    /// <returns>Its answer, or else why there is none.</returns>
    Task<(DaemonAnswer? Answer, string Problem)> AskAsync(string web, string query, CancellationToken cancellation);
}

/// <summary>Asks daemons' web servers for their evidence, under the command's identity.</summary>
internal sealed class DaemonCaller : IDaemonCaller
{
    private readonly DaemonHttp _http;
    private readonly string _fsid;

    public DaemonCaller(ClusterFile cluster, TimeSpan patience)
    {
        _http = new DaemonHttp(cluster, patience);
        _http.Client.MaxResponseContentBufferSize = IncidentFile.LongestPart;
        _fsid = cluster.Fsid.ToString();
    }

    /// <inheritdoc/>
    public async Task<(DaemonAnswer? Answer, string Problem)> AskAsync(
        string web,
        string query,
        CancellationToken cancellation
    )
    {
        string problem = "";
        foreach (string scheme in _http.Schemes)
        {
            try
            {
                return (await GetAsync(new Uri($"{scheme}://{web}/incident?{query}"), cancellation), "");
            }
            catch (Exception e) when (e is HttpRequestException or InvalidProtocolBufferException or UriFormatException)
            {
                // A daemon under TLS also fails the second attempt, in plain text, which must not hide the reason.
                problem = string.Join(
                    "; ",
                    ((string[])[problem, $"{web}: {e.GetBaseException().Message}"]).Except([""])
                );
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                return (null, $"{web} does not answer in time");
            }
        }

        return (null, problem);
    }

    public void Dispose() => _http.Dispose();

    private async Task<DaemonAnswer> GetAsync(Uri address, CancellationToken cancellation)
    {
        long sent = FlightRecord.Now;
        using HttpResponseMessage response = await _http.Client.GetAsync(address, cancellation);
        long received = FlightRecord.Now;
        if (response.StatusCode != HttpStatusCode.OK)
        {
            throw new HttpRequestException(
                response.StatusCode is HttpStatusCode.Forbidden or HttpStatusCode.Unauthorized
                    ? "it refuses this identity, which needs 'admin'"
                    : $"it answers with status {(int)response.StatusCode}; does it run an older release?"
            );
        }

        DaemonAnswer answer = DaemonAnswer.Parser.ParseFrom(await response.Content.ReadAsByteArrayAsync(cancellation));
        if (answer.Evidence is null || !FlightRecord.IsTime(answer.NowUnixUs) || !IncidentFile.IsSound(answer.Evidence))
        {
            throw new HttpRequestException("its answer makes no sense");
        }

        if (answer.Fsid.Length > 0 && answer.Fsid != _fsid)
        {
            throw new HttpRequestException("it belongs to another cluster");
        }

        // Its clock is corrected by the least amount that puts its answer between question and arrival.
        answer.Evidence.ClockAheadUs = answer.NowUnixUs - Math.Max(sent, Math.Min(answer.NowUnixUs, received));
        return answer;
    }
}
