using Storage.Coding;
using Storage.Contracts;
using Storage.S3.Users;

namespace Storage.Services;

/// <summary>Checks and converts the fields that several requests about S3 have.</summary>
public static class S3Fields
{
    private const int LongestName = 255;
    private const int LongestAddress = 2048;

    /// <summary>Reads the address of another S3 store, <c>http://HOST:PORT</c> or <c>https://HOST:PORT</c>.</summary>
    /// <exception cref="ServiceException">The text is none.</exception>
    public static Uri Address(string text) =>
        Uri.TryCreate(Text(text, "an address", LongestAddress), UriKind.Absolute, out Uri? address)
        && address is { Scheme: "http" or "https", PathAndQuery: "/", UserInfo: "" }
            ? address
            : throw Invalid($"'{text}' is no address of a store; write http://HOST:PORT.");

    /// <summary>Reads a month, <c>YYYY-MM</c>; null stands for this month in UTC.</summary>
    /// <returns>A day of that month.</returns>
    /// <exception cref="ServiceException">The text is none.</exception>
    public static DateOnly Month(string? text) =>
        text is null ? DateOnly.FromDateTime(DateTime.UtcNow) : TypedFields.Read(text, Dates.ParseMonth);

    /// <summary>The limits that a message names; null stands for none.</summary>
    public static S3Quota QuotaOf(S3Limits? limits) => new(limits?.MaxBytes, limits?.MaxObjects, limits?.MaxBuckets);

    /// <summary>The same for limits that are to be set.</summary>
    /// <exception cref="ServiceException">One is negative.</exception>
    internal static S3Quota NewQuotaOf(S3Limits? limits) =>
        limits is { MaxBytes: < 0 } or { MaxObjects: < 0 } or { MaxBuckets: < 0 }
            ? throw Invalid("a limit is 0 or more; to lift a limit, leave it out.")
            : QuotaOf(limits);

    internal static S3QuotaChange Change(S3Quota before, S3Quota now) =>
        new() { Quota = LimitsOf(now), PreviousQuota = LimitsOf(before) };

    internal static string User(string text) => Name(text, "a user's id");

    internal static string Bucket(string text) => Name(text, "a bucket's name");

    /// <summary>Checks a text that becomes part of an object's name or of an omap key.</summary>
    internal static string Name(string text, string what) =>
        Text(text, what, LongestName).Any(char.IsControl) ? throw Invalid($"{what} has no control characters.") : text;

    internal static string Text(string text, string what, int longest) =>
        text.Length <= longest ? text : throw Invalid($"{what} has at most {longest} characters.");

    /// <summary>The name behind which a page begins; empty for the first page.</summary>
    internal static string After(string pageToken) => Name(Pages.KeyOf(pageToken), "a page's token");

    /// <summary>Cuts a page from entries that were read with one more than it takes.</summary>
    /// <returns>The entries of the page, and the token of the next page or an empty one.</returns>
    internal static (IEnumerable<T> Entries, string Next) Page<T>(
        IReadOnlyList<T> read,
        int size,
        Func<T, string> nameOf
    ) => (read.Take(size), read.Count > size ? Pages.TokenOf(nameOf(read[size - 1])) : "");

    internal static ServiceException Invalid(string message) => new(ErrorCode.Invalid, message);

    private static S3Limits LimitsOf(S3Quota quota) =>
        new()
        {
            MaxBytes = quota.MaxBytes,
            MaxObjects = quota.MaxObjects,
            MaxBuckets = quota.MaxBuckets,
        };
}
