using Storage.S3.Backend;

namespace Storage.S3.Replication;

/// <summary>How the locks of a version reach its copy. The copy is the guard against whoever controls the source, so
/// its retention only grows.</summary>
internal static class ReplicaLocks
{
    /// <summary>The value of a legal hold that is set.</summary>
    internal const string On = "ON";

    /// <summary>The value of a legal hold that was taken off.</summary>
    internal const string Off = "OFF";

    private const string Compliance = "COMPLIANCE";

    /// <summary>The retention that protects as long and as strictly as each of two. One that has ended counts for
    /// nothing.</summary>
    /// <param name="there">What the copy has, or null.</param>
    /// <param name="wanted">What the version has at the source, or null.</param>
    /// <param name="now">The earliest time that it may be.</param>
    /// <returns>Equal to <paramref name="there"/> if nothing has to change.</returns>
    internal static Retention? Stronger(Retention? there, Retention? wanted, DateTimeOffset now) =>
        !IsActive(wanted, now) ? there
        : !IsActive(there, now) ? wanted
        : new Retention(
            there!.Mode == Compliance ? Compliance : wanted!.Mode,
            Math.Max(there.UntilUnixMilliseconds, wanted!.UntilUnixMilliseconds)
        );

    private static bool IsActive(Retention? retention, DateTimeOffset now) =>
        retention?.UntilUnixMilliseconds > now.ToUnixTimeMilliseconds();
}
