using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Disks;

/// <summary>The disk keys among the monitors' records. The record has, for each key, its bytes and one byte that says
/// whether an export holds it.</summary>
internal sealed class DiskKeyRing(MonitorRecords records)
{
    private const string Name = "disk-keys";

    /// <summary>The first key is for new disks.</summary>
    public List<(byte[] Key, bool IsExported)> Keys { get; } =
    [.. (records.Find(Name) ?? []).Chunk(DiskEncryption.KeyBytes + 1).Select(one => (one[..^1], one[^1] != 0))];

    /// <summary>Puts <see cref="Keys"/> into a draft.</summary>
    public Verdict Store(MapDraft draft)
    {
        byte[] value = [.. Keys.SelectMany(one => one.Key.Append(one.IsExported ? (byte)1 : (byte)0))];
        if (value.AsSpan().SequenceEqual(records.Find(Name)))
        {
            return Verdict.NoChange;
        }

        draft.Private.Set(Name, value);
        return Verdict.Drafted;
    }

    /// <summary>Notes in the map whether an OSD's new disk is encrypted.</summary>
    public void Mark(MapDraft draft, OsdId osd, bool isEncrypted)
    {
        string? fingerprint = isEncrypted ? DiskEncryption.FingerprintOf(Keys[0].Key) : null;
        if (draft.GetConfiguration(DiskEncryption.KeyOf(osd)) != fingerprint)
        {
            draft.SetConfiguration(DiskEncryption.KeyOf(osd), fingerprint);
        }
    }

    /// <summary>Adds the checks for disks whose key is lost, or would be lost with the monitors.</summary>
    public void Judge(List<HealthFinding> findings, ClusterMap map)
    {
        Dictionary<string, bool> isExported = Keys.ToDictionary(
            one => DiskEncryption.FingerprintOf(one.Key),
            one => one.IsExported
        );
        ILookup<bool?, OsdId> osds = DiskEncryption
            .OsdsOf(map)
            .ToLookup(one => isExported.TryGetValue(one.Fingerprint, out bool yes) ? yes : (bool?)null, one => one.Osd);
        HealthReport.Add(
            findings,
            HealthCodes.DiskKeyMissing,
            $"the monitors lack the key of {HealthReport.Plural(osds[null].Count(), "encrypted osd")}",
            [.. osds[null].Select(osd => $"{osd} is lost when its node reboots")],
            "run 'storage osd unlock --export FILE' on a node with a monitor. Without an export, reboot no node, "
                + "and give one after the other a new store with 'storage osd replace N --device DISK --wipe'"
        );
        HealthReport.Add(
            findings,
            HealthCodes.DiskKeyNotExported,
            "only the monitors have the key of the encrypted disks",
            osds[false].Any() ? [$"{HealthReport.Plural(osds[false].Count(), "osd")} would be lost with them"] : [],
            "run 'storage cluster export FILE', and keep that file and its passphrase away from the cluster"
        );
    }
}
