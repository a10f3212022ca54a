using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Simulation.Mirrors;

/// <summary>Makes one simulated cluster look like two: each site has its own names of volumes and its own records, and
/// so reaches nothing of the other.</summary>
internal sealed class SiteClient(IObjectClient client, string site, SiteDates dates, Func<bool> failsWrite)
    : ForwardingClient(client)
{
    public static IReadOnlyList<string> OwnObjects { get; } =
    [VolumeObjects.Directory, SecondPlace.NameFor(VolumeObjects.Directory), "mirrors"];

    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        dates.Read(); // a moment is dated just before an operation
        return operation.DataLength > 0 && failsWrite()
            ? ValueTask.FromException<OperationResult>(
                new Wire.MalformedDataException("one write fails, and the process lives on")
            )
            : base.ExecuteAsync(
                pool,
                OwnObjects.Contains(objectName) ? $"{site}.{objectName}" : objectName,
                operation,
                context,
                cancellation
            );
    }
}
