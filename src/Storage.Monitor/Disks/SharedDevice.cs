using System.Globalization;
using Storage.Cluster;

namespace Storage.Monitor.Disks;

/// <summary>
/// A device whose loss takes several OSDs along. Each of these OSDs has a setting, which goes when the OSD is purged:
/// <code>
/// osd.N/shared_device = fast|split ID NAME
/// </code>
/// </summary>
/// <param name="Id">The id of the device's partition table.</param>
/// <param name="IsFast">True if it holds the OSDs' journals and databases, false if it holds the whole OSDs.</param>
/// <param name="Name">Its model and serial number, for people.</param>
internal sealed record SharedDevice(Guid Id, bool IsFast, string Name)
{
    private const string Suffix = "/shared_device";

    /// <summary>The beginning of <see cref="Id"/>, by which commands name the device.</summary>
    public string ShortId => Id.ToString()[..8];

    public static string KeyOf(OsdId osd) => osd + Suffix;

    public static bool IsKey(string key) => key.EndsWith(Suffix, StringComparison.Ordinal);

    /// <summary>The device of an OSD; null if the OSD shares none.</summary>
    public static SharedDevice? Of(ClusterMap map, OsdId osd) =>
        map.Configuration.GetValueOrDefault(KeyOf(osd))?.Split(' ', 3) is [var kind, var id, var name]
        && Guid.TryParse(id, out Guid known)
            ? new SharedDevice(known, kind == "fast", name)
            : null;

    /// <summary>The devices of all OSDs that share one, by the OSD's number.</summary>
    public static Dictionary<int, SharedDevice> AllOf(ClusterMap map)
    {
        var all = new Dictionary<int, SharedDevice>();
        if (map.Configuration.Keys.Any(IsKey))
        {
            foreach (OsdInfo osd in map.Osds)
            {
                if (Of(map, osd.Id) is { } device)
                {
                    all[osd.Id.Value] = device;
                }
            }
        }

        return all;
    }

    /// <summary>Whether two of some OSDs lie on one device.</summary>
    /// <param name="osds">The OSDs' numbers.</param>
    /// <param name="devices">What <see cref="AllOf"/> returned.</param>
    public static bool IsSharedAmong(ReadOnlySpan<int> osds, Dictionary<int, SharedDevice> devices)
    {
        for (int i = 1; i < osds.Length; i++)
        {
            if (!devices.TryGetValue(osds[i], out SharedDevice? device))
            {
                continue;
            }

            foreach (int other in osds[..i])
            {
                if (devices.GetValueOrDefault(other)?.Id == device.Id)
                {
                    return true;
                }
            }
        }

        return false;
    }

    public string Encode() => string.Create(CultureInfo.InvariantCulture, $"{(IsFast ? "fast" : "split")} {Id} {Name}");
}
