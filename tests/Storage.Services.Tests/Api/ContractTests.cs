using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Api.Description;
using Storage.Services;
using Storage.Services.Tests;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Api.Tests;

/// <summary>Rules that hold for every method, also for those that are added later.</summary>
public sealed partial class ContractTests(ApiFixture api) : IClassFixture<ApiFixture>
{
    [Fact]
    public void EveryServiceOfTheContractsIsServedWhole()
    {
        IEnumerable<string> declared =
            from type in typeof(Contracts.Volume).Assembly.GetTypes()
            where type.Namespace == typeof(Contracts.Volume).Namespace // the monitors serve the admin API
            let service = type.GetProperty("Descriptor")?.GetValue(null) as ServiceDescriptor
            from method in service?.Methods ?? []
            select method.Name;
        Assert.Equal(declared.Order(), ApiContract.Methods.Select(method => method.Name).Order());
        Assert.Equal(declared.Order(), ServiceMethods.ByName.Keys.Order());
    }

    [Fact]
    public void EachServiceMethodTakesAndGivesWhatItsRpcDeclares()
    {
        ClusterServices services = new VolumeWorld().NewServices();
        Assert.All(ApiContract.Methods, method =>
        {
            MethodDescriptor rpc = method.Descriptor;
            Type result = rpc.IsServerStreaming ? typeof(IAsyncEnumerable<>) : typeof(Task<>);
            Type wanted = typeof(Func<,,,>).MakeGenericType(
                rpc.InputType.ClrType,
                typeof(Caller),
                typeof(CancellationToken),
                result.MakeGenericType(rpc.OutputType.ClrType)
            );
            Assert.IsType(wanted, ServiceMethods.ByName[method.Name](services));
        });
    }

    [Fact]
    public void CurlIsEnoughForEveryMethod() =>
        ExpectNone(method =>
            !Route().IsMatch(method.Route)
            || method.Descriptor.IsClientStreaming
            || (
                method.IsRead
                && Fields(method.Descriptor.InputType)
                    .Any(field =>
                        field.FieldType is FieldType.Message or FieldType.Bytes or FieldType.Enum or FieldType.Double
                    )
            )
        );

    [Fact]
    public void EveryMethodIsDescribed() => ExpectNone(method => ProtoSources.CommentOf(method.Descriptor).Length == 0);

    [Fact]
    public void EveryPagedListSaysWhereItGoesOn() =>
        ExpectNone(method =>
            method.Descriptor.InputType.FindFieldByName("page_token") is null
            != method.Descriptor.OutputType.FindFieldByName("next_page_token") is null
        );

    [Fact]
    public void TheManualHasEveryRouteAndCode()
    {
        string[][] rows =
        [
            .. File.ReadLines(Checkout.PathOf("docs/reference/api.md")).Select(line => line.Split(" | ")),
        ];
        IEnumerable<string> routes =
            from row in rows.Where(row => row.Length == 3)
            from noun in Quoted(row[0])
            from verb in Quoted(row[1])
            where noun.EndsWith('/') && noun[0] != '/'
            select $"/v1/{noun}{verb}";
        Assert.Equal(ApiContract.Methods.Select(method => method.Route).Order(), routes.Order());
        Assert.All(Enum.GetValues<Services.ErrorCode>(), code =>
            Assert.Contains(
                [
                    $"| `{ApiErrors.NameOf(code)}`",
                    $"{(int)ApiErrors.StatusOf(code).Grpc}",
                    $"{ApiErrors.StatusOf(code).Http}",
                ],
                rows.Select(row => row.Take(3).ToArray())
            )
        );

        static IEnumerable<string> Quoted(string cell) => cell.Split('`').Where((_, index) => index % 2 == 1);
    }

    [Fact]
    public async Task TheOpenApiDocumentHasEveryRouteAndEverySchemaThatItNames()
    {
        JsonNode document = (await api.CallAsync("/openapi/v1.json")).Json;
        Assert.All(ApiContract.Methods, method =>
            Assert.Equal(
                method.Name,
                (string?)document["paths"]![method.Route]![method.IsRead ? "get" : "post"]!["operationId"]
            )
        );
        JsonNode schemas = document["components"]!["schemas"]!;
        Assert.All(Reference().Matches(document.ToJsonString()), name => Assert.NotNull(schemas[name.Groups[1].Value]));
        Assert.Equal(
            "Bytes of a data object.",
            (string?)schemas["Volume"]!["properties"]!["objectSize"]!["description"]
        );
    }

    [Fact]
    public async Task TheDescriptorSetStandsByItself()
    {
        var set = FileDescriptorSet.Parser.ParseFrom(await api.Http.GetByteArrayAsync("/protos/api.protoset"));
        IReadOnlyList<FileDescriptor> files = FileDescriptor.BuildFromByteStrings(
            set.File.Select(file => file.ToByteString())
        );
        Assert.Equal(
            ApiContract.Methods.Count,
            files.SelectMany(file => file.Services).Sum(service => service.Methods.Count)
        );
    }

    // One has no right to any data, and the other only to another namespace than the one that the requests name.
    [Theory]
    [InlineData("watcher", "volumes/other/disk")]
    [InlineData("tenant", "volumes/other/disk")]
    [InlineData("tenant", "volumes/other/disk@snap")]
    [InlineData("tenant", "disk")]
    [InlineData("tenant", "disk@snap")]
    public async Task NoMethodServesACallerWhoLacksTheRight(string caller, string name)
    {
        var faults = new List<string>();
        foreach (ApiMethod method in ApiContract.Methods)
        {
            var fields = new JsonObject();
            foreach (FieldDescriptor field in Fields(method.Descriptor.InputType).Where(field => !field.IsRepeated))
            {
                if (SampleOf(field, name) is { } value)
                {
                    fields[field.Name] = value;
                }
            }

            int changes = 0;
            api.Cluster.Fault = (_, _, operation) =>
            {
                changes += operation.IsWrite ? 1 : 0;
                return Messaging.ResultCode.Ok;
            };
            ApiFixture.Answer answer = await api.CallAsync(
                method.Route
                    + (method.IsRead ? "?" + string.Join('&', fields.Select(one => $"{one.Key}={one.Value}")) : ""),
                method.IsRead ? null : new StringContent(fields.ToJsonString()),
                (ApiFixture.CallerHeader, caller)
            );

            // A list may be empty instead, and a job or a backup target of others is simply not found.
            bool showsNothing = answer.Code switch
            {
                "OK" => method.IsRead && answer.Json.AsObject().All(one => one.Value?.ToJsonString() is "[]" or "\"\""),
                "NOT_FOUND" => fields.ContainsKey("id")
                    || method.Route.StartsWith("/v1/backups/", StringComparison.Ordinal)
                    || method.Name == "ImportVolume",
                _ => answer.Code is "NOT_PERMITTED" or "INVALID",
            };
            if (!showsNothing || changes > 0)
            {
                faults.Add($"{method.Name} {fields.ToJsonString()}: {changes} changes, {answer.Json.ToJsonString()}");
            }
        }

        Assert.True(faults.Count == 0, string.Join('\n', faults));
    }

    private static string? SampleOf(FieldDescriptor field, string name) =>
        (field.FieldType, field.Name) switch
        {
            (FieldType.Int64 or FieldType.UInt64, "size") => "4096",
            (not FieldType.String, _) => null,
            (_, "pool") => "volumes",
            (_, "namespace") => name.Contains('/') ? "other" : null,
            (_, "volume" or "snapshot" or "source" or "group") => name,
            (_, "new_name" or "target" or "name" or "to" or "user" or "bucket") => "new",
            (_, "id") => "0123456789abcdef",
            _ => null,
        };

    private static IList<FieldDescriptor> Fields(MessageDescriptor type) => type.Fields.InDeclarationOrder();

    private static void ExpectNone(Func<ApiMethod, bool> isWrong) =>
        Assert.Empty(ApiContract.Methods.Where(isWrong).Select(method => method.Name));

    [GeneratedRegex("^/v1(/[a-z0-9-]+){2,3}$")]
    private static partial Regex Route();

    [GeneratedRegex("#/components/schemas/([^\"]+)")]
    private static partial Regex Reference();
}
