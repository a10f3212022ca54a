using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Osds;

/// <summary>Moves the data of OSDs to the others. It works from any folder that reaches the monitors.</summary>
internal static class OsdDrain
{
    /// <summary>Marks OSDs out, and waits until no PG needs them. The reports call them by one name. Before each
    /// look, <c>check</c> may end the wait by throwing.</summary>
    public static async Task RunAsync(
        AdminClient admin,
        OsdIdsRequest osds,
        string name,
        Action<string> report,
        CancellationToken cancellation,
        Func<Task>? check = null
    )
    {
        await admin.OsdOutAsync(osds, cancellationToken: cancellation);
        await Polling.UntilAsync(
            async () =>
            {
                await (check?.Invoke() ?? Task.CompletedTask);
                return await RecoveryProgress.FindUncleanAsync(admin, cancellation) is { } left
                        ? $"draining {name}: {left}"
                    : await admin.OsdSafeToDestroyAsync(osds, cancellationToken: cancellation)
                        is { Safe: false } verdict
                        ? verdict.Summary
                    : null;
            },
            NodeOsds.Standstill,
            report,
            cancellation
        );
    }
}
