using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.Services;

namespace Storage.Nodes.Maintenance;

/// <summary>Refuses to stop gateways on which guests depend.</summary>
/// <param name="outages">Finds those guests.</param>
/// <param name="isWaived">The operator has given <see cref="Waiver"/>.</param>
public sealed class GuestCheck(OutageCheck outages, bool isWaived)
{
    /// <summary>The option by which an operator accepts that guests are disconnected.</summary>
    public const string Waiver = "--disconnect-guests";

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

    /// <summary>Returns if every guest of a host's gateways has a path through another one.</summary>
    internal Task RequireOtherPathsAsync(ClusterMap map, string host, CancellationToken cancellation) =>
        RequireNoneAsync(
            patience => outages.NameGuestsWithoutOtherPathAsync(map, HostDaemons.Of(map, host).Gateways, patience),
            $"guests have no path but through {host}",
            "Move or stop those clients. If they go on at a shared address, or may wait",
            cancellation
        );

    /// <summary>Returns if no client has a volume open.</summary>
    internal Task RequireNoGuestsAsync(ClusterMap map, CancellationToken cancellation) =>
        RequireNoneAsync(
            patience => outages.NameGuestsAsync(map, patience),
            "guests still use the cluster",
            "Stop them first. If they may wait until the cluster is back",
            cancellation
        );

    private async Task RequireNoneAsync(
        Func<CancellationToken, Task<string?>> name,
        string problem,
        string advice,
        CancellationToken cancellation
    )
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        try
        {
            if (!isWaived && await name(patience.Token) is { } guests)
            {
                throw new OperatorException($"{problem}: {guests}. Nothing was changed. {advice}, add {Waiver}.");
            }
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            throw new OperatorException(
                "this identity may not look up which volumes are open. Run the command as root on a node with a "
                    + $"monitor; or, to go on without knowing, add {Waiver}.",
                e
            );
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            throw new OperatorException(
                $"the pools did not tell within {s_patience.TotalSeconds} s which volumes are open; see 'storage "
                    + $"health'. To go on without knowing, add {Waiver}.",
                e
            );
        }
    }
}
