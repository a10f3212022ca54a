using System.Diagnostics;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging;
using Storage.S3.Access;
using Storage.S3.Protocol;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Nothing is taken for something else: what the gateway does not serve is refused, and changes
/// nothing.</summary>
public sealed partial class OperationTableTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    // Prints what the installed SDK can ask for, as operations.txt has it.
    private const string ListOfTheSdk = """
        import botocore.session
        model = botocore.session.get_session().get_service_model("s3")
        for name in model.operation_names:
            operation = model.operation_model(name)
            target = operation.http["requestUri"].replace("{Bucket}", "BUCKET").replace("{Key+}", "KEY")
            wanted = {"querystring": [], "header": []}
            for member in operation.input_shape.required_members if operation.input_shape else []:
                where = operation.input_shape.members[member].serialization
                wanted.get(where.get("location"), []).append(where.get("name"))
            for parameter in sorted(wanted["querystring"]):
                target += ("&" if "?" in target else "?") + parameter
            print(name, operation.http["method"], target, *wanted["header"])
        """;

    private static IEnumerable<string> Known =>
        File.ReadLines(Checkout.PathOf("tests/vectors/s3/operations.txt")).Where(line => line[0] != '#');

    private static IEnumerable<string> Served =>
        Known.Where(line => Enum.IsDefined(typeof(S3Action), line.Split(' ')[0]));

    [Fact]
    public async Task EveryOperationOfTheApiIsServedOrRefusedByName()
    {
        Assert.Equal(
            Enum.GetNames<S3Action>().Order(),
            Served.Select(line => line.Split(' ')[0]).Append(nameof(S3Action.ListenBucketNotification)).Order()
        );
        await AssertServedOrRefusedAsync(Known);
    }

    [FactWith(Programs.Boto)]
    public async Task EveryOtherOperationOfTheInstalledSdkIsServedOrRefusedByName()
    {
        string[] operations = await OperationsOfTheSdkAsync();
        Assert.NotEmpty(operations);
        await AssertServedOrRefusedAsync(operations.Except(Known));
    }

    private async Task AssertServedOrRefusedAsync(IEnumerable<string> operations)
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", "content");

        // Some operations have an older name, too.
        HashSet<string> requests = [.. Served.Select(line => line[line.IndexOf(' ', StringComparison.Ordinal)..])];
        foreach (string line in operations)
        {
            if (requests.Contains(line[line.IndexOf(' ', StringComparison.Ordinal)..]))
            {
                continue;
            }

            string[] parts = line.Split(' ');
            string target = parts[2]
                .Replace("BUCKET", bucket, StringComparison.Ordinal)
                .Replace("KEY", "k", StringComparison.Ordinal);
            string[] headers = [.. parts[3..].Select(name => name + ": x")];
            WireAnswer answer = await WireClient.SendAsync(
                gateway,
                parts[1],
                target,
                headers,
                parts[1] == "GET" ? "" : "<Configuration/>"
            );
            Assert.True(answer.Status == 501, $"{line}: {answer.Status} {answer.Text}");
            Assert.Contains("<Code>NotImplemented</Code>", answer.Text, StringComparison.Ordinal);
        }

        Assert.Equal("content", await gateway.GetAsync(bucket, "k"));
    }

    [Fact]
    public void TheManualNamesWhatIsServed()
    {
        string manual = File.ReadAllText(Checkout.PathOf("docs/use/s3.md"));
        Assert.All(Enum.GetNames<S3Action>(), name => Assert.Contains($"`{name}`", manual, StringComparison.Ordinal));
    }

    [Fact]
    public void TheManualsTableOfRequestsIsThatOfTheCode()
    {
        string page = Checkout.PathOf("docs/reference/s3-requests.md");
        string[] lines = File.ReadAllLines(page);
        int head = Array.FindIndex(lines, line => line.StartsWith("| operation |", StringComparison.Ordinal));
        Assert.True(head >= 0, "the table of requests has lost its head");
        string[] wanted = [.. lines[..(head + 2)], .. OperationTable.Served.Select(Row)];
        if (Environment.GetEnvironmentVariable("STORAGE_REWRITE_MANUAL") == "1")
        {
            File.WriteAllLines(page, wanted);
        }

        Assert.True(wanted.SequenceEqual(File.ReadAllLines(page)), "run this test with STORAGE_REWRITE_MANUAL=1");

        static string Row(ServedOperation row) =>
            $"| `{row.Action}` | {row.Method} {row.Scope.ToString().ToLowerInvariant()} | {Cell(row.Selectors)} | "
            + $"{Permissions(row)} | "
            + $"{Cell(row.Parameters)} | {Cell(row.Headers.Select(name => Short(row, name)).Distinct())} |";

        static string Permissions(ServedOperation row) =>
            string.Join(
                "; ",
                [
                    .. row.Needs.Where(need => !need.Permission.IsGivenUnlessDenied).Select(Needed),
                    .. row.SourceNeeds.Select(need => "source: " + Needed(need)),
                    .. row.Optional.Select(permission => "optional: " + permission.Action[3..]),
                ]
            );

        static string Needed(Need need) => $"{need.Permission.Action[3..]} {need.When?.Text}".TrimEnd();

        static string Cell(IEnumerable<string> names) =>
            string.Join(", ", names).Replace("*", "…", StringComparison.Ordinal);

        static string Short(ServedOperation row, string header) =>
            row.Headers.Contains("x-amz-trailer")
            && OperationTable.Served.First(plain => plain.Action == S3Action.PutBucketCors).Headers.Contains(header)
                ? "BODY"
                : Family().Replace(header, "$1*").Replace("x-amz-", "", StringComparison.Ordinal);
    }

    [GeneratedRegex("(-grant-|-customer-|-copy-source-if-).*")]
    private static partial Regex Family();

    [Theory]
    [InlineData("GET", "?metrics")]
    [InlineData("DELETE", "?acl")]
    [InlineData("PUT", "?foo=bar")]
    [InlineData("GET", "/k?torrent")]
    [InlineData("PUT", "/k?partNumber=1")]
    [InlineData("DELETE", "/k?foo")]
    public async Task ParametersThatAskForWhatIsNotThereAreRefused(string method, string target)
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(501, await WireClient.StatusAsync(gateway, method, $"/{bucket}{target}"));
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "HEAD", $"/{bucket}"));
    }

    [Theory]
    [InlineData("x-amz-server-side-encryption-context: e30=")]
    [InlineData("x-amz-write-offset-bytes: 3")]
    [InlineData("x-amz-checksum-adler32: AAAAAAAAAAA=")]
    [InlineData("x-amz-object-lock-event-hold: ON")]
    [InlineData("x-amz-server-side-encryption-bucket-key-enabled: perhaps")]
    [InlineData("Content-Range: bytes 0-2/10")]
    [InlineData("If-Unmodified-Since: Wed, 21 Oct 2015 07:28:00 GMT")]
    public async Task HeadersThatAskForWhatIsNotThereAreRefused(string header)
    {
        string bucket = await gateway.NewBucketAsync();
        WireAnswer answer = await WireClient.SendAsync(gateway, "PUT", $"/{bucket}/k", [header], "new");
        Assert.Equal(501, answer.Status);
        Assert.Contains(
            $"<Header>{header.Split(':')[0].ToLowerInvariant()}</Header>",
            answer.Text,
            StringComparison.Ordinal
        );
        Assert.Equal(404, await WireClient.StatusAsync(gateway, "HEAD", $"/{bucket}/k"));
    }

    [Theory]
    [InlineData("x-amz-acl: private", "")]
    [InlineData("x-amz-storage-class: STANDARD", "")]
    [InlineData("x-amz-tagging:", "")]
    [InlineData("x-amz-server-side-encryption-bucket-key-enabled: true", "")]
    [InlineData("x-amz-object-annotation-directive: EXCLUDE", "")]
    [InlineData("x-amz-means-nothing: yes", "")]
    [InlineData("x-amz-sdk-checksum-algorithm: CRC32", "?x-id=PutObject")]
    [InlineData("x-amz-request-payer: requester", "?x-whatever=else")]
    public async Task WhatAsksForNothingPasses(string header, string query)
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(200, await WireClient.StatusAsync(gateway, "PUT", $"/{bucket}/k{query}", [header], "new"));
    }

    [Fact]
    public async Task ARefusalIsNoFailureOfTheGateway()
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(501, await WireClient.StatusAsync(gateway, "GET", $"/{bucket}?analytics"));
        Assert.DoesNotContain(gateway.Log.Entries, entry => entry.Level >= LogLevel.Warning);
    }

    [Fact]
    public async Task AStrangersBucketIsNotWrittenTo()
    {
        string bucket = await gateway.NewBucketAsync();
        Assert.Equal(
            403,
            await WireClient.StatusAsync(
                gateway,
                "PUT",
                $"/{bucket}/k",
                ["x-amz-expected-bucket-owner: 111122223333"],
                "new"
            )
        );
        Assert.Equal(
            200,
            await WireClient.StatusAsync(
                gateway,
                "PUT",
                $"/{bucket}/k",
                [$"x-amz-expected-bucket-owner: {gateway.User.FullId}"],
                "new"
            )
        );
    }

    /// <summary>The operations of botocore.</summary>
    private static async Task<string[]> OperationsOfTheSdkAsync()
    {
        var start = new ProcessStartInfo("python3", ["-c", ListOfTheSdk])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process python = Process.Start(start)!;
        Task<string> errors = python.StandardError.ReadToEndAsync();
        string output = await python.StandardOutput.ReadToEndAsync();
        await python.WaitForExitAsync();
        Assert.True(python.ExitCode == 0, await errors);
        return output.Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }
}
