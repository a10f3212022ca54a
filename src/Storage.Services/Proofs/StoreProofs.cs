using Grpc.Core;
using Storage.Rpc.Admin;
using MonitorClient = Storage.Rpc.Admin.Monitor.MonitorClient;

namespace Storage.Services;

/// <summary>Has the OSDs of some PGs, and the monitors, check the files that their next start needs. What they find
/// shows in the PGs' proofs.</summary>
internal sealed class StoreProofs(MonitorClient admin, HashSet<string> groups)
{
    private const int MostFailures = 10;
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(500);

    private bool _hasBegun; // on every daemon
    private int _failures;

    /// <summary>Whether a PG lacks its proof only because of such files.</summary>
    public static bool IsDamaged(PgInfo group) =>
        group.Proof.Unknown.EndsWith(Proof.HasDamagedFiles, StringComparison.Ordinal);

    /// <summary>Orders the checks.</summary>
    public Task BeginAsync(CancellationToken cancellation) => IsOverAsync(cancellation);

    /// <summary>Waits until the monitors have all verdicts.</summary>
    /// <exception cref="ServiceException">A daemon does not answer.</exception>
    public async Task AwaitAsync(CancellationToken cancellation)
    {
        while (!await IsOverAsync(cancellation))
        {
            await Task.Delay(s_pollInterval, cancellation);
        }
    }

    private async Task<bool> IsOverAsync(CancellationToken cancellation)
    {
        var request = new PgScrubRequest
        {
            Pgids = { groups },
            Kind = _hasBegun ? ScrubKind.StoresUnderWay : ScrubKind.Stores,
        };
        PgScrubReply reply;
        try
        {
            reply = await admin.PgScrubAsync(request, cancellationToken: cancellation);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.InvalidArgument)
        {
            return true; // monitors of release 1.5 know no such check
        }

        _hasBegun |= reply.Failures.Count == 0;
        _failures = reply.Failures.Count == 0 ? 0 : _failures + 1;
        return _failures <= MostFailures
            ? reply.Failures.Count + reply.Instructed.Count == 0
            : throw new ServiceException(
                ErrorCode.Unavailable,
                $"the files of an OSD could not be checked ({reply.Failures[0]}); see 'storage health', and try again."
            );
    }
}
