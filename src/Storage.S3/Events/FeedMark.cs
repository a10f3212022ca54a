using System.Globalization;
using Storage.S3.Backend;
using Storage.S3.Settings;

namespace Storage.S3.Events;

/// <summary>The setting by which a bucket names a <see cref="BucketFeed"/>. Every operation on the index checks the
/// revision of the settings anyway, so all gateways learn of a listener without asking for one.</summary>
/// <param name="Setting"><see cref="Changes"/> or <see cref="Reads"/>.</param>
/// <param name="Id">The setting's text: when it was set in Unix milliseconds, a dot, and random digits.</param>
internal sealed record FeedMark(string Setting, string Id)
{
    internal const string Changes = "feed of changes";

    /// <summary>Reads have a feed of their own, so they cost nothing while only mirrors listen.</summary>
    internal const string Reads = "feed of reads";

    internal DateTimeOffset Since =>
        DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(Id.Split('.')[0], CultureInfo.InvariantCulture));

    internal static FeedMark New(string setting, DateTimeOffset now) =>
        new(setting, $"{now.ToUnixTimeMilliseconds()}.{RandomText.Hex(16)}");

    internal static FeedMark? Of(BucketSettings settings, string setting) =>
        settings.Documents.TryGetValue(setting, out string? id) ? new FeedMark(setting, id) : null;

    internal static IEnumerable<FeedMark> AllOf(BucketSettings settings) =>
        new[] { Of(settings, Changes), Of(settings, Reads) }.OfType<FeedMark>();

    internal static bool IsAnyIn(BucketSettings settings) =>
        settings.Documents.ContainsKey(Changes) || settings.Documents.ContainsKey(Reads);

    internal bool IsIn(BucketSettings settings) => Of(settings, Setting) == this;
}
