using System.Text;
using Grpc.Core;
using Microsoft.Extensions.Logging;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Reactor.Metrics;
using Storage.Services;
using Xunit;

namespace Storage.Api.Tests;

public sealed class ApiServerTests(ApiFixture api) : IClassFixture<ApiFixture>
{
    private const string GetDisk = "/v1/volumes/get?volume=disk";

    private VolumeApi.VolumeApiClient Volumes => new(api.Channel);

    [Fact]
    public async Task OnePortWithoutTlsServesGrpcAndJson()
    {
        Volume volume = await Volumes.GetVolumeAsync(new GetVolumeRequest { Volume = "disk" });
        ApiFixture.Answer answer = await api.CallAsync(GetDisk);
        Assert.Equal((volume.Id, 1L << 20), ((string?)answer.Json["id"], (long?)answer.Json["size"]));
    }

    [Fact]
    public async Task ACallThatStopsClientsSaysSoInAHeaderOfItsOwn()
    {
        var namespaces = new NamespaceApi.NamespaceApiClient(api.Channel);
        await namespaces.CreateNamespaceAsync(new() { Namespace = "volumes/tight" });
        await Volumes.CreateVolumeAsync(new() { Volume = "volumes/tight/a", Size = 2 << 20 });
        using AsyncUnaryCall<Namespace> call = namespaces.SetNamespaceAsync(
            new() { Namespace = "volumes/tight", MaxSize = 1 << 20 }
        );
        Assert.Equal(1 << 20, (await call).MaxSize);
        Metadata headers = await call.ResponseHeadersAsync;
        Assert.Contains("above its quota", Uri.UnescapeDataString(headers.GetValue("storage-outage") ?? ""));
        Assert.Null(headers.GetValue("storage-warning"));
    }

    [Fact]
    public async Task ARefusalHasTheSameCodeInBothProtocols()
    {
        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await Volumes.GetVolumeAsync(new GetVolumeRequest { Volume = "other" })
        );
        ApiFixture.Answer answer = await api.CallAsync("/v1/volumes/get?volume=other");
        Assert.Equal(
            (StatusCode.NotFound, "NOT_FOUND"),
            (refusal.StatusCode, refusal.Trailers.GetValue("storage-error"))
        );
        Assert.Equal((404, "NOT_FOUND", refusal.Status.Detail), (answer.Status, answer.Code, answer.Message));
    }

    [Fact]
    public async Task ARefusalThatQuotesALongRequestStillFitsIntoATrailer()
    {
        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await Volumes.GetVolumeAsync(
                new GetVolumeRequest { Volume = string.Concat(Enumerable.Repeat("€😀", 50_000)) }
            )
        );
        Assert.Equal(StatusCode.InvalidArgument, refusal.StatusCode);
        Assert.InRange(Uri.EscapeDataString(refusal.Status.Detail).Length, 1, 4000);
    }

    [Theory]
    [InlineData("/v1/volumes/get?volume=disk&colour=red", null, "no parameter 'colour'")]
    [InlineData("/v1/volumes/get?volume=disk&volume=other", null, "twice")]
    [InlineData("/v1/volumes/list?page_size=many", null, "'page_size' takes")]
    [InlineData("/v1/volumes/get", "{}", "takes GET")]
    [InlineData("/v1/volume/get", null, "/openapi/v1.json")]
    [InlineData("/v1/volumes/create?volume=a", "", "in the body")]
    [InlineData("/v1/volumes/create", """{"volume": "a", "size": 4096, "pasphrase": "eA=="}""", "pasphrase")]
    [InlineData("/v1/volumes/create", """{"volume": "a", "size": "10G"}""", "10G")]
    [InlineData("/v1/volumes/create", "volume=a", "in JSON")]
    public async Task ARequestThatDoesNotFitTheContractIsRefusedWithTheCause(string path, string? body, string cause)
    {
        long operations = api.Cluster.Operations;
        ApiFixture.Answer answer = await api.CallAsync(path, body is null ? null : new StringContent(body));
        Assert.Equal((400, "INVALID", operations), (answer.Status, answer.Code, api.Cluster.Operations));
        Assert.Contains(cause, answer.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ABodyMayComeFromAnyEditorAndNeedsNoContentType()
    {
        const string Json = "{\r\n\"volume\": \"saved\", \"size\": \"8192\", \"object_order\": 16\r\n}\r\n";
        foreach (Encoding encoding in (Encoding[])[Encoding.UTF8, Encoding.Unicode])
        {
            ApiFixture.Answer answer = await api.CallAsync(
                "/v1/volumes/create",
                new ByteArrayContent([.. encoding.GetPreamble(), .. encoding.GetBytes(Json)])
            );
            Assert.Equal(("OK", 65536), (answer.Code, (int?)answer.Json["objectSize"]));
        }
    }

    [Theory]
    [InlineData("Origin", "https://example.org")]
    [InlineData("Sec-Fetch-Site", "cross-site")]
    [InlineData("Host", "example.org")]
    public async Task AWebPageCannotCall(string header, string value) =>
        Assert.Equal("NOT_PERMITTED", (await api.CallAsync(GetDisk, null, (header, value))).Code);

    [Theory]
    [InlineData("nobody")]
    [InlineData("withdrawn")]
    public async Task ACallerWithoutAnIdentityGetsOnlyTheDescription(string caller)
    {
        (string, string) header = (ApiFixture.CallerHeader, caller);
        RpcException refusal = await Assert.ThrowsAsync<RpcException>(async () =>
            await Volumes.GetVolumeAsync(
                new GetVolumeRequest { Volume = "disk" },
                new Metadata { { header.Item1, caller } }
            )
        );
        Assert.Equal(
            (StatusCode.Unauthenticated, "UNAUTHENTICATED", 200),
            (
                refusal.StatusCode,
                (await api.CallAsync(GetDisk, null, header)).Code,
                (await api.CallAsync("/openapi/v1.json", null, header)).Status
            )
        );
    }

    [Fact]
    public async Task OneIdentityCannotUseUpAGateway()
    {
        var gate = new TaskCompletionSource();
        int waiting = 0;
        var full = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        api.Cluster.Gate = (_, _, _) =>
        {
            if (++waiting == CallLimit.MostCalls)
            {
                full.SetResult();
            }

            return waiting <= CallLimit.MostCalls ? gate.Task : Task.CompletedTask;
        };
        Task<ApiFixture.Answer>[] held = [.. Enumerable.Range(0, CallLimit.MostCalls).Select(_ => AsTenantAsync())];
        await full.Task.WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Equal(("BUSY", "OK"), ((await AsTenantAsync()).Code, (await api.CallAsync(GetDisk)).Code));

        api.Cluster.Gate = null;
        gate.SetResult();
        await Task.WhenAll(held);
        Assert.Equal("NOT_FOUND", (await AsTenantAsync()).Code);

        Task<ApiFixture.Answer> AsTenantAsync() =>
            api.CallAsync("/v1/volumes/get?volume=volumes/acme/disk", null, (ApiFixture.CallerHeader, "tenant"));
    }

    [Fact]
    public async Task AFaultOfTheGatewayIsLoggedAndNotShown()
    {
        api.Cluster.Fault = ResultCode (_, _, _) => throw new InvalidCastException("a secret of the gateway");
        ApiFixture.Answer answer = await api.CallAsync(GetDisk);
        api.Cluster.Fault = null;
        Assert.Equal((500, "INTERNAL"), (answer.Status, answer.Code));
        Assert.DoesNotContain("secret", answer.Message, StringComparison.Ordinal);
        Assert.Contains(api.Logged, entry => entry.Level == LogLevel.Error && entry.Line.Contains("a secret"));
    }

    [Fact]
    public async Task AChangeIsLoggedWithItsCallerAndCounted()
    {
        await Volumes.CreateVolumeAsync(new CreateVolumeRequest { Volume = "logged", Size = 4096 });
        var page = new MetricPage();
        api.Recorder.WriteMetrics(page);
        Assert.Contains((LogLevel.Information, "API: admin CreateVolume \"logged\": OK"), api.Logged);
        await api.CallAsync("/v1/namespaces/remove", new StringContent("""{"namespace": "gone"}"""));
        Assert.Contains((LogLevel.Information, "API: admin RemoveNamespace \"gone\": OK"), api.Logged);
        await api.CallAsync("/v1/schedules/remove", new StringContent("""{"schedule": "nightly"}"""));
        Assert.Contains((LogLevel.Information, "API: admin RemoveSchedule \"nightly\": OK"), api.Logged);
        Assert.Matches("""storage_api_calls_total\{method="CreateVolume",code="OK"\} [1-9]""", page.ToString());
    }

    [Fact]
    public void TheCodesKeepTheirNames() =>
        Assert.Equal(
            "INVALID NOT_FOUND EXISTS CONFLICT IN_USE HAS_SNAPSHOTS REMOVING INTERRUPTED REFUSED FULL DAMAGED "
                + "UNAUTHENTICATED NOT_PERMITTED UNAVAILABLE BUSY CANCELLED INTERNAL",
            string.Join(' ', Enum.GetValues<ErrorCode>().Select(ApiErrors.NameOf))
        );
}
