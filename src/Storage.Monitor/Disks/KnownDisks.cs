using Google.Protobuf;
using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using DiskRecord = Storage.Rpc.Admin.OsdInfo;
using OsdInfo = Storage.Cluster.OsdInfo;

namespace Storage.Monitor.Disks;

/// <summary>Keeps each OSD's last reported disk among the monitors' records, because the disk that has to be pulled no
/// longer tells its name. A record is the API's description of the OSD with only these fields: id, uuid, device, disks,
/// total_bytes, used_bytes and last_known_unix_ms. It goes with the OSD, or when that gets another disk.</summary>
/// <param name="leader">Has the reports.</param>
/// <param name="state">Has the records.</param>
internal sealed class KnownDisks(MapLeader leader, MapState state)
{
    private const string Names = "osd-disk/";

    // The used bytes are noted anew only when they have changed by this part of the disk.
    private const int UsedSteps = 50;
    private const int MostInOneChange = 64;
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(2);

    private TimeSpan _nextAt;

    /// <summary>What is kept of an OSD's present disk; null if nothing is.</summary>
    public DiskRecord? Find(OsdInfo osd) =>
        state.Records.Find(NameOf(osd.Id.Value)) is { } value
        && DiskRecord.Parser.ParseFrom(value) is var record
        && record.Uuid == osd.Uuid.ToString()
            ? record
            : null;

    /// <summary>Says which disk an OSD has, by its newest report or else by its record; null if neither tells.
    /// </summary>
    public string? Describe(OsdInfo osd)
    {
        if ((osd.IsUp ? FromReport(osd) ?? Find(osd) : Find(osd) ?? FromReport(osd)) is not { } known)
        {
            return null;
        }

        IEnumerable<string> others =
            from disk in known.Disks
            where disk.Serial.Length > 0 && !known.Device.Contains(disk.Serial, StringComparison.Ordinal)
            select $"; it uses {disk.Device} ({$"{disk.Model} {disk.Serial}".Trim()})";
        return $"{known.Device}, with {Amount.Bytes((long)known.TotalBytes)} for data{string.Concat(others)}";
    }

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt || map.Level < FormatLevel.NodeRecords)
        {
            return;
        }

        _nextAt = now + s_interval;
        if (FindEdits(map).Any())
        {
            leader.Request(new MapChange((draft, _) => Store(draft)), Names);
        }
    }

    private static string NameOf(int osd) => FormattableString.Invariant($"{Names}{osd}");

    private static bool IsNews(DiskRecord now, DiskRecord? kept) =>
        kept is null
        || (now.Device, now.TotalBytes) != (kept.Device, kept.TotalBytes)
        || !now.Disks.Equals(kept.Disks)
        || Math.Abs((long)now.UsedBytes - (long)kept.UsedBytes) > (long)now.TotalBytes / UsedSteps;

    private Verdict Store(MapDraft draft)
    {
        (int Osd, DiskRecord? Record)[] edits = [.. FindEdits(draft.Base).Take(MostInOneChange)];
        foreach ((int osd, DiskRecord? record) in edits)
        {
            record?.LastKnownUnixMs = draft.UnixMilliseconds;
            draft.Private.Set(NameOf(osd), record?.ToByteArray());
        }

        return edits.Length > 0 ? Verdict.Drafted : Verdict.NoChange;
    }

    private IEnumerable<(int Osd, DiskRecord? Record)> FindEdits(ClusterMap map)
    {
        foreach (DiskRecord kept in state.Records.Under(Names).Select(value => DiskRecord.Parser.ParseFrom(value)))
        {
            if (map.FindOsd(new OsdId(kept.Id))?.Uuid.ToString() != kept.Uuid)
            {
                yield return (kept.Id, null);
            }
        }

        foreach (OsdInfo osd in map.Osds)
        {
            // One that is down may have got another disk since its report.
            if (osd.IsUp && FromReport(osd) is { } now && IsNews(now, Find(osd)))
            {
                yield return (osd.Id.Value, now);
            }
        }
    }

    // A report from before the OSD's last start may be of another disk.
    private DiskRecord? FromReport(OsdInfo osd)
    {
        if (leader.Statistics.Of(osd.Id) is not { Device.Length: > 0 } report || report.Epoch < osd.UpFrom)
        {
            return null;
        }

        // A disk that hangs no longer tells its serial number.
        DiskRecord? kept = Find(osd);
        IEnumerable<DiskHealthInfo> disks = report.Disks.Select(disk =>
            (disk.Serial.Length == 0 ? kept?.Disks.FirstOrDefault(one => one.Device == disk.Device) : null)
            ?? new DiskHealthInfo
            {
                Device = disk.Device,
                Model = disk.Model,
                Serial = disk.Serial,
                State = "unknown",
                Detail = "its OSD is down",
            }
        );
        return new DiskRecord
        {
            Id = osd.Id.Value,
            Uuid = osd.Uuid.ToString(),
            Device = report.Device,
            Disks = { report.Disks.Count == 0 && kept is not null ? kept.Disks : disks },
            TotalBytes = (ulong)report.TotalBytes,
            UsedBytes = (ulong)report.UsedBytes,
        };
    }
}
