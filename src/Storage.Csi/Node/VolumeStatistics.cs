using System.Collections.Concurrent;
using Storage.MappedVolumes;
using Measurement = System.Threading.Tasks.Task<(Storage.Csi.Node.Occupancy Bytes, Storage.Csi.Node.Occupancy Inodes)>;
using Unit = Storage.Csi.V1.VolumeUsage.Types.Unit;

namespace Storage.Csi.Node;

/// <summary>Tells how full a volume is and how it fares. It answers in time also while the volume's requests wait.
/// </summary>
/// <param name="host">The machine.</param>
/// <param name="patience">How long a file system may take to answer.</param>
internal sealed class VolumeStatistics(NodeHost host, TimeSpan patience)
{
    // A file system that does not answer holds one thread, however often the kubelet asks.
    private readonly ConcurrentDictionary<string, Lazy<Measurement>> _running = new(StringComparer.Ordinal);

    /// <summary>Describes a volume that is staged or published at a path.</summary>
    /// <exception cref="RpcException">NOT_FOUND: it is not.</exception>
    public async Task<NodeGetVolumeStatsResponse> ReadAsync(
        VolumeId volume,
        string path,
        CancellationToken cancellation
    )
    {
        if (host.LocateShare(volume, path) is var (share, point))
        {
            string? waiting = share.State == MapState.Live ? null : $"Requests wait: {share.Problem}.";
            return await DescribeAsync(point.Path, 0, waiting, cancellation);
        }

        (MappedVolume map, MountEntry mount) = host.Locate(volume, path);
        bool canMeasure = mount.FileSystem is not null && map.State != MapState.Failed;
        return await DescribeAsync(canMeasure ? mount.Path : null, map.Size, ProblemOf(map, mount), cancellation);
    }

    private async Task<NodeGetVolumeStatsResponse> DescribeAsync(
        string? fileSystem,
        long size,
        string? problem,
        CancellationToken cancellation
    )
    {
        // The kubelet drops the condition of an answer that has no usage.
        VolumeUsage[] usage = [new() { Unit = Unit.Bytes, Total = size }];
        if (fileSystem is not null)
        {
            try
            {
                (Occupancy bytes, Occupancy inodes) = await _running
                    .GetOrAdd(fileSystem, point => new(() => MeasureAsync(point)))
                    .Value.WaitAsync(patience, cancellation);
                usage = [UsageOf(Unit.Bytes, bytes), UsageOf(Unit.Inodes, inodes)];
            }
            catch (TimeoutException)
            {
                problem ??= "The file system does not answer. Check the cluster with 'storage status'.";
            }
            catch (IOException e)
            {
                problem ??= $"The file system has stopped ({e.Message}). Delete the pods that use the volume.";
            }
        }

        return new()
        {
            Usage = { usage },
            VolumeCondition = new() { Abnormal = problem is not null, Message = problem ?? "The volume works." },
        };
    }

    private static string? ProblemOf(MappedVolume map, MountEntry mount) =>
        map.State == MapState.Failed ? $"Requests fail: {map.Problem}. Delete the pods that use the volume."
        : map.State != MapState.Live ? $"Requests wait: {map.Problem}."
        : mount.HasStopped ? "The file system refuses writes after an error. Delete the pods that use the volume."
        : mount.SkipsJournal
            ? "The journal was not replayed, so the last changes before the snapshot may be missing. Mount the "
                + "volume for writing once."
        : null;

    private static VolumeUsage UsageOf(Unit unit, Occupancy occupancy) =>
        new()
        {
            Unit = unit,
            Total = occupancy.Total,
            Used = occupancy.Used,
            Available = occupancy.Available,
        };

    private async Measurement MeasureAsync(string path)
    {
        try
        {
            return await host.Mounts.MeasureAsync(path);
        }
        finally
        {
            _running.TryRemove(path, out _);
        }
    }
}
