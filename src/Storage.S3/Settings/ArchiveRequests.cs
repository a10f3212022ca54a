using Storage.S3.Protocol;

namespace Storage.S3.Settings;

/// <summary>The requests about Intelligent-Tiering configurations. At AWS such a configuration sends cold objects to
/// archives, from which they must be restored before they can be read. Every tier here can be read at once, so a bucket
/// never has one.</summary>
internal static class ArchiveRequests
{
    private static readonly S3Error s_missing = new(
        "NoSuchConfiguration",
        404,
        "There is no Intelligent-Tiering configuration with this id."
    );

    internal static Task AnswerAsync(S3Call call) =>
        call.Action switch
        {
            S3Action.ListBucketIntelligentTieringConfigurations => S3Xml.WriteAsync(
                call.Context,
                200,
                S3Xml.Element("ListBucketIntelligentTieringConfigurationsOutput", S3Xml.Element("IsTruncated", "false"))
            ),
            S3Action.PutBucketIntelligentTieringConfiguration => throw new S3Exception(
                S3Error.NotImplemented,
                "This store has no archive tiers. Objects of the class INTELLIGENT_TIERING move between the tiers of "
                    + "their pool without a configuration, and can always be read."
            ),
            _ => throw new S3Exception(s_missing),
        };
}
