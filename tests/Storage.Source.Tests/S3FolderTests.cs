using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>IAM, STS, SNS and KMS are folders of Storage.S3, and these tests keep them apart from buckets and objects.
/// A folder is a namespace, so a file that uses another folder's types has to name that folder.</summary>
public sealed class S3FolderTests
{
    private const string Root = "src/Storage.S3/";

    // What each of the four may use, beside the folders that all share.
    private static readonly Dictionary<string, string[]> s_services = new()
    {
        ["Iam"] = ["Users"],
        ["Sts"] = ["Iam"],
        ["Sns"] = ["Iam", "Events", "Buckets"], // Events has ITopics, and Buckets has the work lists
        ["Kms"] = ["Encryption", "Users"], // Encryption has IEncryptionKeys, and Users the operators' errors
    };

    private static readonly string[] s_shared = ["Access", "Backend", "Protocol"];

    // These files put the parts together, list all stored records, or keep the accounts for operators.
    private static readonly string[] s_joints =
    [
        "S3Gateway.cs",
        "Import/S3Import.cs",
        "Users/OperatorBuckets.cs",
        "Backend/Records.cs",
        "Users/S3Admin.cs",
        "Users/UserStore.cs",
    ];

    [Fact]
    public void BucketsAndObjectsReachTheServicesOnlyThroughInterfaces() =>
        Repository.ExpectNone(
            from use in Uses()
            where s_services.ContainsKey(use.Folder) && !s_services.ContainsKey(FolderOf(use.File))
            where !s_joints.Contains(use.File)
            select $"{use.File} uses {use.Folder}; use ICallerDirectory, ITopics or IEncryptionKeys"
        );

    [Fact]
    public void TheServicesUseNothingOfObjects()
    {
        Assert.Contains(("Sts/StsService.cs", "Iam"), Uses());
        Repository.ExpectNone(
            from use in Uses()
            let allowed = s_services.GetValueOrDefault(FolderOf(use.File))
            where allowed is not null && !allowed.Concat(s_shared).Contains(use.Folder)
            select $"{use.File} uses {use.Folder}"
        );
    }

    [Fact]
    public void NoCodeOfTheGatewayMakesUpAnHttpRequest() =>
        Repository.ExpectNone(
            Files().Where(file => Code(file).Contains("DefaultHttpContext", StringComparison.Ordinal))
        );

    private static IEnumerable<string> Files() =>
        Repository
            .Files(".cs")
            .Where(file => file.StartsWith(Root, StringComparison.Ordinal))
            .Select(file => file[Root.Length..]);

    private static string FolderOf(string file) => Path.GetDirectoryName(file)!;

    private static string Code(string file) => Regex.Replace(Repository.Read(Root + file), "//.*", "");

    // A using line names a folder, and so does a qualified name of one of the four.
    private static List<(string File, string Folder)> Uses() =>
        [
            .. from file in Files()
            from match in Regex.Matches(
                Code(file),
                @"Storage\.S3\.(?<folder>\w+)|(?<![\w.])(?<folder>Iam|Sts|Sns|Kms)\.[A-Z]"
            )
            let folder = match.Groups["folder"].Value
            where folder != FolderOf(file)
            select (file, folder),
        ];
}
