using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Reactor.Metrics;
using Storage.Volumes;

namespace Storage.Shares;

/// <summary>A gateway's round over the <see cref="ShareMark"/>s of all served shares, for health and metrics. A share
/// without clients has no server, so every gateway looks at every share. It also makes the marks that no server has
/// left, as in a clone. Used on the store's loop.</summary>
/// <param name="store">The volumes, with an identity that may change all of them.</param>
public sealed class ShareSurvey(VolumeStore store)
{
    private const int SharesAtOnce = 16;

    private static readonly TimeSpan s_shortestPause = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan s_pausePerShare = TimeSpan.FromMilliseconds(60);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(20);

    private (Guid Uuid, string Name, ShareMark Mark)[] _found = [];

    /// <summary>The time until the next round: about a minute with the most shares.</summary>
    public TimeSpan Pause => s_shortestPause + (s_pausePerShare * _found.Length);

    /// <summary>A sentence for each share that is nearly full, the fullest first.</summary>
    public IReadOnlyList<string> Full { get; private set; } = [];

    /// <summary>The shares that cannot be mounted, as <c>NAME: REASON; …</c>.</summary>
    public string Damaged { get; private set; } = "";

    /// <summary>Runs one round. A share that does not answer keeps its last figures, and stops no other.</summary>
    /// <exception cref="IOException">Some shares were not read.</exception>
    public async Task RunAsync(CancellationToken cancellation)
    {
        ClusterMap map = await store.Client.WaitForMapAsync(Epoch.None, cancellation);
        var found = new List<(Guid Uuid, string Name, ShareMark Mark)>();
        var failures = new List<string>();
        foreach (ShareRecord[] some in ShareRecord.AllOf(map).Chunk(SharesAtOnce))
        {
            await Task.WhenAll(some.Select(VisitAsync));
        }

        _found = [.. found.OrderBy(one => one.Name, StringComparer.Ordinal)];
        Full =
        [
            .. from one in _found
            let usage = one.Mark.Usage
            where one.Mark.IsNearlyFull
            orderby (double)usage.FreeBytes / usage.TotalBytes
            select $"share {one.Name}: {Amount.Bytes(usage.FreeBytes)} of {Amount.Bytes(usage.TotalBytes)} are free",
        ];
        Damaged = Messaging.GatewayReport.Printable(
            string.Join(
                "; ",
                from one in _found
                where one.Mark.Damage.Length > 0
                select $"{one.Name}: it cannot be mounted: {one.Mark.Damage}"
            )
        );
        if (failures.Count > 0)
        {
            throw new IOException($"{failures.Count} shares were not read, among them {failures[0]}");
        }

        async Task VisitAsync(ShareRecord record)
        {
            using var patience = new CancellationTokenSource(s_patience, store.Time);
            using var limit = CancellationTokenSource.CreateLinkedTokenSource(patience.Token, cancellation);
            try
            {
                if (
                    await store.Shares.FindAsync(record, limit.Token) is { } share
                    && await ReadAsync(share, limit.Token) is { } mark
                )
                {
                    found.Add((record.Volume, share.Name.ToString(), mark));
                }
            }
            catch (Exception e) when (ClusterFailure.Is(e) && !cancellation.IsCancellationRequested)
            {
                found.AddRange(_found.Where(one => one.Uuid == record.Volume));
                failures.Add($"id:{record.Volume}: {e.Message}");
            }
        }
    }

    /// <summary>Adds the figures of the last round to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        Write("storage_share_used_bytes", "Bytes of a share's files and metadata", mark => mark.UsedBytes);
        Write("storage_share_free_bytes", "Bytes that a share can still take", mark => mark.Usage.FreeBytes);
        Write("storage_share_files", "Files and folders of a share", mark => mark.Usage.Files);

        void Write(string metric, string help, Func<ShareMark, long> figure)
        {
            var gauge = page.Gauge(metric, help);
            foreach ((_, string name, ShareMark mark) in _found.Where(one => one.Mark.Damage.Length == 0))
            {
                gauge.Add(figure(mark), ("share", name));
            }
        }
    }

    private async Task<ShareMark?> ReadAsync(VolumeInfo share, CancellationToken cancellation)
    {
        ShareMark? mark = await ShareMark.ReadAsync(store, share, cancellation);
        if (
            mark is { IsEstimate: false, Damage: "" }
            || share.Openers.All.Count > 0
            || store.Client.Map!.Level < FormatLevel.RedundantShares
            || await ShareMark.ProbeAsync(store, share, cancellation) is not { } probed
        )
        {
            return mark;
        }

        // A server that has come and gone meanwhile knows better.
        if (probed != mark && await ShareMark.ReadAsync(store, share, cancellation) == mark)
        {
            await probed.WriteAsync(store, share, cancellation);
        }

        return probed;
    }
}
