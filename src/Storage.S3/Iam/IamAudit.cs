using System.Text.RegularExpressions;
using Storage.S3.Protocol;

namespace Storage.S3.Iam;

/// <summary>Says what the audit log has of IAM, STS and SNS. Forms have secrets too, so only names are taken.</summary>
internal static partial class IamAudit
{
    private static readonly string[] s_iamSubjects =
    [
        "UserName",
        "GroupName",
        "RoleName",
        "PolicyName",
        "PolicyArn",
        "VersionId",
        "SetAsDefault",
        "RoleArn",
        "AccessKeyId",
        "Status",
        "OpenIDConnectProviderArn",
        "Url",
        "TopicArn",
        "Name",
        "AttributeName",
    ];

    /// <summary>Marks an action of IAM, STS or SNS unless it only reads.</summary>
    public static void Note(RequestOutcome outcome, IamCall call)
    {
        IEnumerable<string> subjects = s_iamSubjects
            .Where(name => call.Text(name).Length > 0)
            .Select(name => $"{name}={call.Text(name)}");
        outcome.Change = IamRead().IsMatch(call.Action)
            ? null
            : (call.Caller, $"{call.Service}:{call.Action}", string.Join(' ', subjects));
    }

    [GeneratedRegex("^(Get(?!SessionToken)|List|Simulate)")]
    private static partial Regex IamRead();
}
