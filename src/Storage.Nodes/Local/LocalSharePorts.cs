using System.Globalization;
using Grpc.Core;
using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Local;

/// <summary>Keeps the shares of a local cluster within its own hundred ports, so that several clusters can run on one
/// machine.</summary>
internal static class LocalSharePorts
{
    /// <summary>Sets the range's ends and the common port, unless an operator or an earlier start has.</summary>
    /// <returns>Why it was not set; null if all is well.</returns>
    public static async Task<string?> TrySetAsync(
        ClusterFile cluster,
        AdminClient admin,
        CancellationToken cancellation
    )
    {
        int portBase = LocalLayout.BaseOf(cluster);
        (string Key, int Port)[] wanted =
        [
            (KnownSettings.ShareFirstPort.Name, portBase + LocalLayout.FirstShareOffset),
            (KnownSettings.ShareLastPort.Name, portBase + LocalLayout.LastShareOffset),
            (KnownSettings.SharePort.Name, portBase + LocalLayout.CommonShareOffset),
        ];
        try
        {
            ConfigGetReply present = await admin
                .ConfigGetAsync(new ConfigGetRequest(), cancellationToken: cancellation)
                .ConfigureAwait(false);
            foreach ((string key, int port) in wanted.Where(one => present.Entries.All(entry => entry.Key != one.Key)))
            {
                var request = new ConfigSetRequest
                {
                    Section = "global",
                    Key = key,
                    Value = Math.Min(port, ushort.MaxValue).ToString(CultureInfo.InvariantCulture),
                };
                await admin.ConfigSetAsync(request, cancellationToken: cancellation).ConfigureAwait(false);
            }

            return null;
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.InvalidArgument or StatusCode.NotFound)
        {
            return e.Status.Detail; // Monitors of an older release still run.
        }
    }
}
