using System.IO.Compression;
using System.Text;

namespace Storage.S3.Tests.Kit;

/// <summary>The files of an export of MinIO's identities, as JSON with single quotes, and with <c>~</c> for the
/// beginning of a bucket's ARN.</summary>
internal static class MinioFiles
{
    internal const string Secret = "top secret";

    /// <summary>Everybody may do everything, but for what a group, a status or a key's policy takes away.</summary>
    internal static Dictionary<string, string> Sample() =>
        new()
        {
            ["policies"] = """
                {'all':{'Statement':[{'Effect':'Allow','Action':['*'],'Resource':['~*']}]},
                 'no vault':{'Statement':[{'Effect':'Deny','Action':['s3:*'],'Resource':['~box/vault/*'],
                    'Condition':{'StringEquals':{'aws:userid':['ann']}}}]}}
                """,
            ["users"] = $"{{{User("ann")},{User("off", "disabled")},{User("idle")}}}",
            ["groups"] = """
                {'staff':{'status':'enabled','members':['ann']},'paused':{'status':'disabled','members':['idle']}}
                """,
            ["svcaccts"] =
                "{"
                + string.Join(
                    ',',
                    Key("heir", "ann", "{'Version':'','Statement':null}"),
                    Key("reader", "ann", "{'Statement':[{'Effect':'Allow','Action':'s3:Get*','Resource':'~*'}]}"),
                    Key("nothing", "ann", "{'Version':'','Statement':[]}"),
                    Key("expired", "ann", end: "2020"),
                    Key("stopped", "ann", status: "off"),
                    Key("of-off", "off"),
                    Key("of-root", "root")
                )
                + "}",
            ["user_mappings"] = "{'ann':{'policy':'all'},'off':{'policy':'all'},'idle':{'policy':'all'}}",
            ["group_mappings"] = "{'staff':{'policy':'no vault'}}",
            ["stsuser_mappings"] = "{}",
        };

    internal static string JsonOf(string text) =>
        text.Replace('\'', '"').Replace("~", "arn:aws:s3:::", StringComparison.Ordinal);

    internal static byte[] Zip(Dictionary<string, string> files)
    {
        using var bytes = new MemoryStream();
        using (var zip = new ZipArchive(bytes, ZipArchiveMode.Create))
        {
            foreach ((string name, string text) in files)
            {
                using Stream file = zip.CreateEntry($"iam-assets/{name}.json").Open();
                file.Write(Encoding.UTF8.GetBytes(JsonOf(text)));
            }
        }

        return bytes.ToArray();
    }

    private static string User(string name, string status = "enabled") =>
        $"'{name}':{{'secretKey':'{Secret}','status':'{status}'}}";

    private static string Key(
        string key,
        string parent,
        string policy = "null",
        string status = "on",
        string end = "1970"
    ) =>
        $"'{key}':{{'parent':'{parent}','secretKey':'{Secret}','groups':null,'claims':{{}},'sessionPolicy':{policy},"
        + $"'status':'{status}','expiration':'{end}-01-01T00:00:00Z'}}";
}
