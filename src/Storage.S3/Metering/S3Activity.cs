namespace Storage.S3.Metering;

/// <summary>What was done with a bucket during some time.</summary>
/// <param name="Reads">GET and HEAD requests, but for lists.</param>
/// <param name="Writes">PUT and POST requests, but for removals.</param>
/// <param name="Lists">Requests for a page of objects, versions, uploads or parts.</param>
/// <param name="Deletes">Requests that remove something.</param>
/// <param name="BytesIn">Bytes of objects and parts that clients have stored.</param>
/// <param name="BytesOut">Bytes of objects and events that clients were served, also if they hung up.</param>
/// <param name="GibHours">What it held, times how long.</param>
public readonly record struct S3Activity(
    long Reads = 0,
    long Writes = 0,
    long Lists = 0,
    long Deletes = 0,
    long BytesIn = 0,
    long BytesOut = 0,
    double GibHours = 0
)
{
    /// <summary>The sum of two.</summary>
    /// <param name="other">The other one.</param>
    /// <returns>The sum.</returns>
    public S3Activity Plus(S3Activity other) =>
        new(
            Reads + other.Reads,
            Writes + other.Writes,
            Lists + other.Lists,
            Deletes + other.Deletes,
            BytesIn + other.BytesIn,
            BytesOut + other.BytesOut,
            GibHours + other.GibHours
        );
}
