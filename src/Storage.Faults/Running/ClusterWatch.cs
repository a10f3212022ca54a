using System.Diagnostics;
using Grpc.Core;
using Storage.Cluster;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Faults.Running;

/// <summary>Waits for a cluster to be whole, and tells what it waits for if that takes long.</summary>
internal sealed class ClusterWatch(AdminClient admin, IReadOnlyList<string> acceptedHealth, Action<string> progress)
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_betweenReports = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_oneAnswer = TimeSpan.FromSeconds(5);

    private readonly SortedDictionary<string, string> _accepted = new(StringComparer.Ordinal);

    /// <summary>What accepted health checks said when they were last seen.</summary>
    public IReadOnlyList<string> Accepted => [.. _accepted.Select(check => $"{check.Key}: {check.Value}")];

    /// <summary>Waits until every PG is active+clean and no health check is left but accepted ones.</summary>
    /// <param name="patience">Begins anew whenever the number of verified PGs has a new low, or a new high since that
    /// low: how long all take depends on what is stored, and on the load.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null once it is so; else what is in the way when time is up.</returns>
    public async Task<string?> WaitHealthyAsync(TimeSpan patience, CancellationToken cancellation)
    {
        long start = Stopwatch.GetTimestamp();
        long reported = start;
        (ulong fewest, ulong mostSince) = (ulong.MaxValue, 0);
        while (true)
        {
            (string? trouble, StatusReply? status) = await LookAsync(cancellation).ConfigureAwait(false);
            if (status?.Proof?.VerifiedPgs is { } verified && (verified < fewest || verified > mostSince))
            {
                (fewest, mostSince, start) = (Math.Min(fewest, verified), verified, Stopwatch.GetTimestamp());
            }

            if (trouble is null || Stopwatch.GetElapsedTime(start) >= patience)
            {
                return trouble;
            }

            if (Stopwatch.GetElapsedTime(reported) >= s_betweenReports)
            {
                reported = Stopwatch.GetTimestamp();
                string compared = status?.Proof is { } proof
                    ? $"; {proof.VerifiedPgs} of {status.Pgs} PGs verified"
                    : "";
                progress($"still waiting: {trouble}{compared}");
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }
    }

    private async Task<(string? Trouble, StatusReply? Status)> LookAsync(CancellationToken cancellation)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_oneAnswer);
        try
        {
            StatusReply status = await admin
                .StatusAsync(new StatusRequest(), cancellationToken: patience.Token)
                .ConfigureAwait(false);
            ulong clean = status
                .PgStates.Where(state => state.State == "active+clean")
                .Aggregate(0UL, (sum, state) => sum + state.Count);
            foreach (HealthCheck check in status.Checks.Where(check => acceptedHealth.Contains(check.Code)))
            {
                _accepted[check.Code] = check.Summary;
            }

            if (
                status.Checks.Any(check =>
                    check.Is(
                        HealthCodes.OsdDiskHung,
                        HealthCodes.OsdDiskSlow,
                        HealthCodes.OsdDiskErrors,
                        HealthCodes.NetworkLinkBad
                    )
                )
            )
            {
                await DeclareMendedAsync(patience.Token).ConfigureAwait(false);
            }

            string[] checks =
            [
                .. status
                    .Checks.Where(check => !acceptedHealth.Contains(check.Code))
                    .Select(check => $"{check.Code}: {check.Summary}"),
            ];
            string? trouble =
                checks.Length > 0 ? string.Join("; ", checks)
                : clean < status.Pgs || status.Pgs == 0 ? $"{clean} of {status.Pgs} PGs are active+clean"
                : null;
            return (trouble, status);
        }
        catch (RpcException e)
        {
            return ($"no monitor serves requests: {e.Status.Detail}", null);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return ("the monitors do not answer", null);
        }
    }

    // The monitors take each injected fault for a relapse, and after a few they would keep its OSD away for hours.
    private async Task DeclareMendedAsync(CancellationToken cancellation)
    {
        try
        {
            await admin
                .OsdTrustAsync(new OsdIdsRequest { Mended = true }, cancellationToken: cancellation)
                .ConfigureAwait(false);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.FailedPrecondition)
        {
            // A disk still hangs. Its health check says so, and the next poll asks again.
        }
    }
}
