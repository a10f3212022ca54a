using Storage.Block;
using Storage.Rpc.Admin;
using Storage.S3;

namespace Storage.Nodes.Administration;

/// <summary>The pools that gateways use unless they are told others.</summary>
public static class UsualPools
{
    /// <summary>Makes those that are missing.</summary>
    /// <param name="admin">The monitors.</param>
    /// <param name="size">Copies.</param>
    /// <param name="layout">The erasure code for volumes and for the data of S3; null for copies there too.</param>
    /// <param name="domain"><c>osd</c> for a local cluster; <c>host</c> for one whose OSDs are still to come.</param>
    /// <param name="cancellation">Gives up.</param>
    public static async Task CreateAsync(
        AdminClient admin,
        uint size,
        Cluster.StripeLayout? layout,
        string domain,
        CancellationToken cancellation
    )
    {
        var s3 = new S3Options();
        bool grows = domain != "osd";
        foreach (
            (string name, uint groups, string use) in ((string, uint, string)[])
                [(VolumeName.DefaultPool, 32, "block"), (s3.IndexPool, 8, "object"), (s3.DataPool, 16, "object")]
        )
        {
            var request = new PoolCreateRequest
            {
                Name = name,
                Size = size,
                MinSize = Math.Max(1, size - 1),
                PgNum = grows ? 0 : groups,
                FailureDomain = domain,
                Application = use,
                IfNotExists = true,
                Type = PoolType.Replicated,
                Confirmed = grows,
            };
            if (layout is not null && name != s3.IndexPool)
            {
                (request.Type, request.Size, request.MinSize) = (PoolType.Erasure, 0, 0);
                (request.DataChunks, request.CodingChunks) = ((uint)layout.DataShards, (uint)layout.ParityShards);
            }

            await admin.PoolCreateAsync(request, cancellationToken: cancellation);
        }
    }
}
