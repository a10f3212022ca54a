using Storage.S3.Access;
using Storage.S3.Settings;

namespace Storage.S3.Users;

/// <summary>What is set on a bucket, for an operator to read.</summary>
/// <param name="Versioning"><c>off</c>, <c>enabled</c> or <c>suspended</c>.</param>
/// <param name="Quota">The bucket's own limits.</param>
/// <param name="Documents">Its policy, lifecycle and other documents that are set, each with S3's name for it.</param>
public sealed record BucketOverview(
    string Versioning,
    S3Quota Quota,
    IReadOnlyList<(string Name, string Text)> Documents
)
{
    /// <summary>The IDs of its lifecycle rules.</summary>
    public IReadOnlyList<string> Rules { get; private init; } = [];

    internal static string? IdOf(System.Xml.Linq.XElement rule) => rule.Element(Protocol.S3Xml.Namespace + "ID")?.Value;

    internal static BucketOverview Of(BucketSettings settings)
    {
        List<(string, string)> documents = [];
        if (settings.Documents.TryGetValue(BucketPolicy.Setting, out string? policy))
        {
            documents.Add((BucketPolicy.Setting, policy));
        }

        foreach (BucketSetting setting in SettingTable.Settings.Where(one => one.Name != "versioning"))
        {
            if (settings.Document(setting.Name) is { } document)
            {
                documents.Add((setting.Name, document.ToString()));
            }
        }

        string versioning = settings.Versioning switch
        {
            VersioningState.Enabled => "enabled",
            VersioningState.Suspended => "suspended",
            _ => "off",
        };
        return new BucketOverview(versioning, QuotaKeeper.Of(settings) ?? S3Quota.None, documents)
        {
            Rules =
            [
                .. settings.Document(Lifecycle.LifecycleRule.Setting)?.Elements().Select(IdOf).OfType<string>() ?? [],
            ],
        };
    }
}
