using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Services;

/// <summary>Adds OSDs to a trial. What the words leave open is taken from the cluster's OSD of median size.</summary>
internal static class NewDisks
{
    private const int MostDisks = 256;
    private const double BytesPerWeight = 1L << 40;

    /// <summary>Takes <c>host=A,B count=N size=SIZE class=CLASS</c>, and buckets above the hosts as
    /// <c>rack=NAME</c>. The count is that of each host.</summary>
    public static void Add(TrialChange change, string[] words)
    {
        var options = new Dictionary<string, string>();
        foreach ((string name, string value) in words.Select(ChangeScript.PairOf))
        {
            options[name] = value;
        }

        ClusterMap map = change.Trial.Map;
        OsdFigures[] known = [.. change.Figures.Osds.Where(osd => osd.TotalBytes > 0).OrderBy(osd => osd.TotalBytes)];
        OsdFigures? usual = known.ElementAtOrDefault(known.Length / 2);
        string[] hosts = (Take("host") ?? "new-host").Split(',', StringSplitOptions.RemoveEmptyEntries);
        string kind = Take("class") ?? (usual is null ? null : map.Crush.GetDeviceClass(usual.Id)) ?? "";
        long bytes = Take("size") is { } size ? Amount.ParseBytes(size) : usual?.TotalBytes ?? 0;
        if (
            !int.TryParse(Take("count") ?? "1", NumberStyles.None, CultureInfo.InvariantCulture, out int count)
            || (long)count * hosts.Length is < 1 or > MostDisks
            || bytes <= 0
        )
        {
            throw ChangeScript.Invalid(
                $"add 1 to {MostDisks} disks that have a size, as in 'osd add host=node5 count=4 size=8TiB'"
            );
        }

        // A disk's weight follows its whole size, of which its journal takes a part that OSDs do not report.
        double weight =
            usual is not null && bytes == usual.TotalBytes && WeightOf(map, usual.Id) is > 0 and var alike
                ? alike
                : Math.Max(Math.Round(bytes / BytesPerWeight, 5), 0.0001);
        options.TryAdd("root", CrushPlan.Root);
        int[] ids =
        [
            .. Enumerable
                .Range(0, int.MaxValue)
                .Where(id => map.FindOsd(new OsdId(id)) is null)
                .Take(count * hosts.Length),
        ];
        TrialChange.Require(
            change.Trial.Run(
                "OsdCreate",
                ids.Select(
                    (id, index) =>
                        new OsdCreateRequest
                        {
                            Osd = id,
                            Uuid = new Guid(id, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1).ToString(),
                            CrushWeight = weight,
                            DeviceClass = kind,
                            Location = { new Dictionary<string, string>(options) { ["host"] = hosts[index / count] } },
                        }
                )
            )
        );
        change.Trial.Boot(ids.Select(id => new OsdId(id)));
        change.AddedOsds.AddRange(ids.Select(id => new OsdFigures { Id = id, TotalBytes = bytes }));

        string? Take(string name) => options.Remove(name, out string? value) ? value : null;
    }

    private static double WeightOf(ClusterMap map, int osd) =>
        new FailureDomains(map.Crush).WeightOf(new OsdId(osd)) / (double)Crush.CrushMap.WeightOne;
}
