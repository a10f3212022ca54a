using System.Globalization;
using Microsoft.AspNetCore.Http;
using Storage.Coding;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>How pages write values.</summary>
internal static class Show
{
    public static string Link(string path, params (string Name, object Value)[] query) =>
        path + QueryString.Create(query.Select(pair => KeyValuePair.Create(pair.Name, pair.Value.ToString())));

    /// <summary>Reads a time that a service has given, such as <c>2026-01-31T23:59:00.123Z</c>; null if it is none.
    /// </summary>
    public static DateTimeOffset? MomentOf(string text) =>
        DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, out DateTimeOffset time) ? time : null;

    /// <summary>Whether a time that a service has given has passed by more than a minute.</summary>
    public static bool IsOverdue(string text) => MomentOf(text)?.AddMinutes(1) < DateTimeOffset.UtcNow;

    /// <summary>Bytes, or a dash if they are not known.</summary>
    public static string Size(long? bytes) => bytes is { } known ? Amount.Bytes(known) : "–";

    /// <summary>The first few of some words, and how many others there are.</summary>
    public static string Some(IReadOnlyCollection<string> words, int most = 4) =>
        string.Join(", ", words.Take(most)) + (words.Count > most ? $" and {words.Count - most} more" : "");

    public static string Span(long seconds) => Durations.Rough(TimeSpan.FromSeconds(seconds));

    public static string Latency(double seconds) => $"{seconds * 1000:0.##} ms";

    public static string Rate(double count) => $"{Amount.Count(count)}/s";

    public static string Speed(double bytes) => $"{Amount.Bytes(Math.Round(bytes))}/s";

    /// <summary>For example <c>3 copies</c> or <c>4+2 erasure code</c>; of a pool with tiers, that of each.</summary>
    public static string RedundancyOf(PoolInfo pool) =>
        pool.Tiers.Count == 0
            ? RedundancyOf(pool.Size, pool.DataChunks)
            : string.Join("; ", pool.Tiers.Select(tier => $"{tier.Name}: {RedundancyOf(tier)}"));

    /// <summary>The same of one tier.</summary>
    public static string RedundancyOf(PoolTierInfo tier) =>
        long.TryParse(tier.Redundancy, out long copies) ? RedundancyOf(copies, 0) : $"{tier.Redundancy} erasure code";

    /// <param name="members">Copies, or shards.</param>
    /// <param name="dataShards">0 for copies.</param>
    public static string RedundancyOf(long members, long dataShards) =>
        dataShards > 0 ? $"{dataShards}+{members - dataShards} erasure code"
        : members == 1 ? "1 copy"
        : $"{members} copies";

    public static string LimitsOf(Contracts.VolumeQos qos)
    {
        string?[] parts =
        [
            Limit(qos.Limits?.Iops, "requests", Rate),
            Limit(qos.Limits?.ReadIops, "reads", Rate),
            Limit(qos.Limits?.WriteIops, "writes", Rate),
            Limit(qos.Limits?.Bandwidth, "data", Speed),
            Limit(qos.Limits?.ReadBandwidth, "read data", Speed),
            Limit(qos.Limits?.WriteBandwidth, "written data", Speed),
            qos.MinIops > 0 ? $"requests at least {Rate(qos.MinIops)}" : null,
        ];
        return string.Join("; ", parts.OfType<string>().DefaultIfEmpty("no limits"));

        static string? Limit(Contracts.Rate? rate, string what, Func<double, string> unit) =>
            rate is { PerSecond: > 0 }
                ? $"{what} up to {unit(rate.PerSecond)}"
                    + (rate.Burst > 0 ? $", or {unit(rate.Burst)} for {rate.BurstSeconds:0.#} s" : "")
                : null;
    }

    public static double FillOf(OsdInfo osd) => osd.UsedBytes / Math.Max(1.0, osd.TotalBytes);

    public static string StateOf(OsdInfo osd) => $"{(osd.Up ? "up" : "down")}, {(osd.In ? "in" : "out")}";

    /// <summary>The colour of an OSD, and the worst thing about it in a few words.</summary>
    public static (string Tone, string Text) JudgeOsd(OsdInfo osd) =>
        osd switch
        {
            { Sickness: { } sick } => (osd.Up ? "warn" : "bad", $"{StateOf(osd)}, {sick.Cause.Replace('_', ' ')}"),
            { Up: false } => ("bad", StateOf(osd)),
            _ when osd.Disks.Any(disk => disk.State == "failing") => ("warn", "disk failing"),
            { Database: { State: not "ok" } database } => ("warn", $"database {database.State}"),
            _ => (osd.In ? "good" : "warn", StateOf(osd)),
        };

    /// <summary>Sorts the worst colour first.</summary>
    public static int RankOf(string tone) =>
        tone switch
        {
            "bad" => 0,
            "warn" => 1,
            _ => 2,
        };

    /// <summary>A class of the style sheet.</summary>
    public static string ToneOf(HealthStatus health) =>
        health switch
        {
            HealthStatus.Ok => "good",
            HealthStatus.Warn => "warn",
            _ => "bad",
        };
}
