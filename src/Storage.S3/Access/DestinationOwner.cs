using Storage.S3.Backend;
using Storage.S3.Settings;

namespace Storage.S3.Access;

/// <summary>
/// Remembers who owned the bucket that takes a log, an inventory or replicas when that was set. The name of a removed
/// bucket is free for anybody, and a stranger who takes it must not get them.
/// </summary>
internal static class DestinationOwner
{
    /// <summary>Notes the destination of a setting, or forgets it if that is null.</summary>
    internal static BucketSettings Note(BucketSettings settings, string setting, BucketRecord? destination) =>
        settings.With(NameOf(setting), destination is null ? null : $"{destination.Name} {OwnerOf(destination)}");

    /// <summary>Forgets the destinations of all settings whose names begin with a text.</summary>
    internal static BucketSettings ForgetAll(BucketSettings settings, string prefix) =>
        settings
            .Documents.Keys.Where(name => name.StartsWith(NameOf(prefix), StringComparison.Ordinal))
            .Aggregate(settings, (rest, name) => rest.With(name, null));

    /// <summary>Whether the destination of a bucket's setting has the owner that it had.</summary>
    internal static bool IsUnchanged(BucketRecord source, string setting, BucketRecord destination)
    {
        if (
            source.Settings.Documents.GetValueOrDefault(NameOf(setting))?.Split(' ') is [var name, var owner]
            && name == destination.Name
        )
        {
            return owner == OwnerOf(destination);
        }

        // An older gateway has made the setting, and noted nothing. So a bucket of format level 6 has come later.
        return destination.OwnerIncarnation is null || destination.Owner == source.Owner;
    }

    private static string OwnerOf(BucketRecord bucket) =>
        Incarnations.NameOf(bucket.Owner, bucket.OwnerIncarnation ?? 0);

    private static string NameOf(string setting) => "destination of " + setting;
}
