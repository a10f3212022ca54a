using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Gives a rehearsal its verdict and its short form.</summary>
internal static class RehearsalText
{
    /// <summary>May be called again after more was found.</summary>
    public static void Summarize(Forecast forecast)
    {
        Rehearsal result = forecast.Result;
        result.Verdict =
            result.Lost.Pgs > 0 ? "data_loss"
            : result.Unavailable.Pgs + result.ReadOnly.Pgs > 0 || !forecast.HasQuorum ? "unavailable"
            : result.Degraded.Pgs > 0 ? "degraded"
            : "safe";
        result.Summary.Clear();
        result.Summary.Add(result.Obstacles.Select(obstacle => $"THIS WOULD BE REFUSED: {obstacle}."));
        result.Summary.Add(DescribeHarm(forecast).Concat(DescribeMoves(result)).Concat(result.BrokenGuarantees));
    }

    private static IEnumerable<string> DescribeHarm(Forecast forecast)
    {
        Rehearsal result = forecast.Result;
        if (result.Verdict is "safe" or "degraded")
        {
            yield return "No data would be lost or unavailable.";
        }

        if (result.Lost.Pgs > 0)
        {
            yield return $"DATA WOULD BE LOST: {Size(result.Lost)}.";
        }

        foreach (
            PoolInfo pool in forecast.After.TrashedPools.Where(pool => forecast.Before.FindPool(pool.Id) is not null)
        )
        {
            yield return $"Pool {pool.Name} would be closed to clients at once. It could be restored from the trash "
                + $"for {Durations.Words(KnownSettings.PoolTrashTime.In(forecast.After))}, unless OSDs need its room.";
        }

        if (result.Unavailable.Pgs > 0)
        {
            yield return $"Reads and writes would wait for {Size(result.Unavailable)}, {Until(result.Unavailable)}.";
        }

        if (result.ReadOnly.Pgs > 0)
        {
            yield return $"Writes would wait for {Size(result.ReadOnly)}, {Until(result.ReadOnly)}.";
        }

        if (result.Degraded.Pgs > 0)
        {
            yield return $"{Size(result.Degraded)} would have fewer copies or shards, {Until(result.Degraded)}.";
        }

        if (result.VolumeCount + result.BucketCount > 0)
        {
            yield return $"Volumes that are hit: {result.VolumeCount}. Buckets that may be hit: {result.BucketCount}.";
        }
    }

    private static IEnumerable<string> DescribeMoves(Rehearsal result)
    {
        string range = $"{Time(result.SecondsLeast)} to {Time(result.SecondsMost)}";
        if (result.BytesMoved == 0)
        {
            yield return result is { SecondsMost: > 0, ObjectsMoved: 0 }
                ? $"No data would move. It would take {range}."
                : "No data would move.";
        }
        else
        {
            yield return $"{Amount.Bytes(result.BytesMoved)} would move, in {range} "
                + (result.RateMeasured ? "at the measured rate of recovery." : "at an assumed rate of recovery.");
        }

        if (result.WaitSeconds > 0)
        {
            yield return $"The moves would begin after {Time(result.WaitSeconds)}, when the OSDs are marked out.";
        }

        if (result is { FullestAtEnd: { } end, FullestOnTheWay: { } peak })
        {
            yield return $"The fullest OSD would be osd.{end.Osd} with {Amount.Share(end.Share)} at the end, and "
                + $"osd.{peak.Osd} with at most {Amount.Share(peak.Share)} on the way.";
        }
    }

    private static string Size(HarmedData harmed) =>
        $"{Amount.Bytes(harmed.Bytes)} in {Amount.Count(harmed.Pgs)} {(harmed.Pgs == 1 ? "PG" : "PGs")}";

    private static string Until(HarmedData harmed) =>
        harmed.LastingPgs == 0 ? "until recovery has healed them"
        : harmed.LastingPgs == harmed.Pgs ? "until OSDs return or are added"
        : $"{Amount.Count(harmed.LastingPgs)} of these PGs until OSDs return or are added";

    private static string Time(double seconds) =>
        seconds < 120 ? FormattableString.Invariant($"{seconds:0} s")
        : seconds < 7200 ? FormattableString.Invariant($"{seconds / 60:0.#} min")
        : FormattableString.Invariant($"{seconds / 3600:0.#} h");
}
