namespace Storage.S3.Users;

/// <summary>An amount that counts against a quota, or a change of it.</summary>
internal readonly record struct QuotaAmount(long Objects, long Bytes)
{
    public static QuotaAmount operator +(QuotaAmount one, QuotaAmount other) =>
        new(one.Objects + other.Objects, one.Bytes + other.Bytes);

    public static QuotaAmount operator -(QuotaAmount one, QuotaAmount other) =>
        new(one.Objects - other.Objects, one.Bytes - other.Bytes);

    /// <summary>The same without what it frees.</summary>
    internal QuotaAmount Growth => new(Math.Max(0, Objects), Math.Max(0, Bytes));

    internal static QuotaAmount Sum(IEnumerable<QuotaAmount> amounts) =>
        amounts.Aggregate(default(QuotaAmount), static (sum, amount) => sum + amount);

    /// <summary>Whether it has at least the objects and the bytes of another.</summary>
    internal bool Covers(QuotaAmount other) => Objects >= other.Objects && Bytes >= other.Bytes;

    internal S3Usage Of(string bucket) => new(bucket, Objects, Bytes);
}
