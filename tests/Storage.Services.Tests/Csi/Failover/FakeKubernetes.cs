using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Storage.Csi.Failover;

namespace Storage.Csi.Tests.Failover;

/// <summary>An API server on a loopback port, with TLS, tokens, pages of two items, watches and preconditions. It has
/// no controllers.</summary>
internal sealed class FakeKubernetes : IAsyncDisposable
{
    public const string Nodes = "/api/v1/nodes";

    private readonly SortedDictionary<string, JsonNode> _objects = new(StringComparer.Ordinal);
    private readonly List<(int Version, string Line)> _nodeChanges = [];
    private readonly X509Certificate2 _certificate = NewCertificate();
    private readonly WebApplication _server;
    private int _version;
    private int _oldestWatch;
    private string _token = "";

    private FakeKubernetes()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder
            .WebHost.UseKestrelCore()
            .UseKestrelHttpsConfiguration()
            .ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, port => port.UseHttps(_certificate)));
        _server = builder.Build();
        _server.Run(ServeAsync);
        Trust(_certificate);
        ReplaceToken("first");
    }

    public string Folder { get; } = Directory.CreateTempSubdirectory("storage-kubernetes-").FullName;

    public FailoverOptions Options => new(VolumeFence.Silence, new Uri(_server.Urls.Single()), Folder);

    /// <summary>Is called with <c>METHOD PATH</c> before each request is served, and may refuse it with a status.
    /// </summary>
    public Func<string, int?> Before { get; set; } = _ => null;

    /// <summary>Is called with the path of each object that is deleted, and whether it got no grace period.</summary>
    public Action<string, bool> Deleted { get; set; } = (_, _) => { };

    public static async Task<FakeKubernetes> StartAsync()
    {
        var kubernetes = new FakeKubernetes();
        await kubernetes._server.StartAsync();
        return kubernetes;
    }

    public static X509Certificate2 NewCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN={Guid.NewGuid()}", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
    }

    public void Trust(X509Certificate2? authority = null) =>
        File.WriteAllText(Path.Combine(Folder, "ca.crt"), (authority ?? _certificate).ExportCertificatePem());

    public void ReplaceToken(string token) => File.WriteAllText(Path.Combine(Folder, "token"), (_token = token) + "\n");

    /// <summary>Creates an object, or changes it by a merge patch.</summary>
    public void Put(string path, string json)
    {
        lock (_objects)
        {
            string[] parts = path.Split('/');
            var fresh = new JsonObject
            {
                ["name"] = parts[^1],
                ["namespace"] = parts[3] == "namespaces" ? parts[4] : null,
                ["uid"] = Guid.NewGuid().ToString(),
            };
            JsonNode item = _objects.GetValueOrDefault(path) ?? new JsonObject { ["metadata"] = fresh };
            Merge(item.AsObject(), JsonNode.Parse(json)!.AsObject());
            item["metadata"]!["resourceVersion"] = (++_version).ToString(CultureInfo.InvariantCulture);
            _objects[path] = item;
            if (path.StartsWith(Nodes, StringComparison.Ordinal))
            {
                _nodeChanges.Add((_version, $$"""{"type":"MODIFIED","object":{{item.ToJsonString()}}}"""));
            }
        }
    }

    public void Remove(string path)
    {
        lock (_objects)
        {
            _objects.Remove(path);
        }
    }

    /// <summary>Copies of the objects whose paths begin with a text.</summary>
    public List<JsonNode> All(string prefix)
    {
        lock (_objects)
        {
            return
            [
                .. from item in _objects
                where item.Key.StartsWith(prefix, StringComparison.Ordinal)
                select item.Value.DeepClone(),
            ];
        }
    }

    /// <summary>Forgets the changes so far, as etcd's compaction does.</summary>
    public void Compact() => _oldestWatch = _version;

    public void Clear()
    {
        lock (_objects)
        {
            _objects.Clear();
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _certificate.Dispose();
        Directory.Delete(Folder, recursive: true);
    }

    private static void Merge(JsonObject target, JsonObject patch)
    {
        foreach ((string key, JsonNode? value) in patch)
        {
            if (value is JsonObject inner)
            {
                Merge((target[key] ??= new JsonObject()).AsObject(), inner);
            }
            else if (value is null)
            {
                target.Remove(key);
            }
            else
            {
                target[key] = value.DeepClone();
            }
        }
    }

    private async Task ServeAsync(HttpContext call)
    {
        using var reader = new StreamReader(call.Request.Body, Encoding.UTF8);
        string body = await reader.ReadToEndAsync();
        (int status, string answer) =
            call.Request.Headers.Authorization != $"Bearer {_token}" ? (401, "Unauthorized")
            : Before($"{call.Request.Method} {call.Request.Path}") is { } refusal ? (refusal, "refused")
            : Answer(call.Request, body);
        call.Response.StatusCode = status;
        await call.Response.WriteAsync(answer);
    }

    private (int, string) Answer(HttpRequest request, string body)
    {
        lock (_objects)
        {
            string path = request.Path.Value!;
            switch (request.Method)
            {
                case "GET" when request.Query.ContainsKey("watch"):
                    return (200, Watch(int.Parse(request.Query["resourceVersion"]!, CultureInfo.InvariantCulture)));
                case "GET" when path == Nodes:
                    return (200, Page(All(Nodes), request.Query["continue"]));
                case "GET" when path == "/api/v1/pods":
                    string selector = request.Query["fieldSelector"].ToString();
                    List<JsonNode> pods = All("/api/v1/namespaces/")
                        .FindAll(pod => selector == $"spec.nodeName={pod["spec"]?["nodeName"]}");
                    return (200, Page(pods, request.Query["continue"]));
                case "POST":
                    Put($"{path}/{_version:d6}", body);
                    return (201, "{}");
                case "PATCH" when path.EndsWith("/status", StringComparison.Ordinal):
                    return Change(path[..^"/status".Length], "resourceVersion", "metadata", body, Put);
                case "DELETE":
                    return Change(path, "uid", "preconditions", body, Delete);
                default:
                    return _objects.TryGetValue(path, out JsonNode? item) ? (200, item.ToJsonString()) : (404, "{}");
            }
        }
    }

    private (int, string) Change(string path, string field, string section, string body, Action<string, string> change)
    {
        if (!_objects.TryGetValue(path, out JsonNode? item))
        {
            return (404, "{}");
        }

        if (
            (string?)JsonNode.Parse(body)![section]?[field] is { } wanted
            && wanted != (string?)item["metadata"]![field]
        )
        {
            return (409, "{}");
        }

        change(path, body);
        return (200, "{}");
    }

    private void Delete(string path, string options)
    {
        Deleted(path, (int?)JsonNode.Parse(options)!["gracePeriodSeconds"] == 0);
        if (_objects[path]["metadata"]!["finalizers"] is null)
        {
            _objects.Remove(path);
        }
        else
        {
            Put(path, """{"metadata": {"deletionGracePeriodSeconds": 0}}""");
        }
    }

    private string Watch(int since) =>
        since < _oldestWatch
            ? """{"type":"ERROR","object":{"kind":"Status","code":410}}"""
            : string.Concat(_nodeChanges.Where(change => change.Version > since).Select(change => change.Line + "\n"))
                + $$$$"""{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"{{{{_version}}}}"}}}""";

    private string Page(List<JsonNode> items, string? token)
    {
        int start = token is [_, ..] ? int.Parse(token["+&".Length..], CultureInfo.InvariantCulture) : 0;
        return new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["resourceVersion"] = $"{_version}",
                ["continue"] = start + 2 < items.Count ? $"+&{start + 2}" : null,
            },
            ["items"] = new JsonArray([.. items.Skip(start).Take(2)]),
        }.ToJsonString();
    }
}
