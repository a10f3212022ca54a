using System.Net;
using System.Net.Http.Headers;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;

namespace Storage.Csi.Failover;

/// <summary>Sends requests to a Kubernetes API server. Each has a time limit and a bounded answer, and reads the token
/// anew, because the kubelet replaces it. A refusal is an <see cref="HttpRequestException"/> with its status.</summary>
internal sealed class KubernetesConnection : IDisposable
{
    // A tenant can make pods of up to 3 MiB, and a page of those still has to fit into an answer.
    private const int PageSize = 20;
    private const int MostPages = 1000;
    private const int MostAnswerBytes = 64 << 20;
    private const int MostCredentialBytes = 1 << 20;
    private const string ServerAuthentication = "1.3.6.1.5.5.7.3.1";

    private readonly FailoverOptions _options;
    private readonly HttpClient _http;

    /// <exception cref="OperatorException">The credentials cannot be read.</exception>
    public KubernetesConnection(FailoverOptions options)
    {
        _options = options;
        _ = (ReadToken(), ReadAuthorities());
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            MaxConnectionsPerServer = 16,
            PooledConnectionLifetime = TimeSpan.FromMinutes(5),
            SslOptions = { RemoteCertificateValidationCallback = IsTrusted },
        };
        _http = new HttpClient(handler)
        {
            BaseAddress = options.Api,
            Timeout = TimeSpan.FromSeconds(20),
            MaxResponseContentBufferSize = MostAnswerBytes,
            DefaultRequestHeaders = { { "User-Agent", "storage-csi" }, { "Accept", "application/json" } },
        };
    }

    /// <summary>Reads an object; null if there is none.</summary>
    public async Task<JsonNode?> FindAsync(string path, CancellationToken cancellation)
    {
        try
        {
            return JsonNode.Parse(await SendAsync(HttpMethod.Get, path, null, cancellation));
        }
        catch (HttpRequestException e) when (e.StatusCode == HttpStatusCode.NotFound)
        {
            return null;
        }
    }

    /// <summary>Reads all pages of a list.</summary>
    /// <param name="path">Ends with <c>?</c> or <c>&amp;</c>.</param>
    /// <param name="take">Gets each item.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The list's resource version.</returns>
    public async Task<string> ListAsync(string path, Action<JsonNode> take, CancellationToken cancellation)
    {
        string next = "";
        for (int pages = 0; pages < MostPages; pages++)
        {
            string query = $"{path}limit={PageSize}&continue={Uri.EscapeDataString(next)}";
            JsonNode? page = JsonNode.Parse(await SendAsync(HttpMethod.Get, query, null, cancellation));

            // Anything else must not pass for an empty list, which would mean that no pod uses a volume.
            string version = (string?)page?["metadata"]?["resourceVersion"]
                ?? throw new HttpRequestException($"the answer to GET {path} is no list");
            foreach (JsonNode item in page!["items"].Items())
            {
                take(item);
            }

            next = page["metadata"]!["continue"].Text();
            if (next.Length == 0)
            {
                return version;
            }
        }

        throw new HttpRequestException($"the answer to GET {path} has more than {MostPages} pages");
    }

    /// <summary>Changes or deletes an object under a precondition.</summary>
    /// <returns>False if the object is gone, or the precondition does not hold.</returns>
    public async Task<bool> TryAsync(HttpMethod method, string path, JsonNode body, CancellationToken cancellation)
    {
        try
        {
            await SendAsync(method, path, body, cancellation);
            return true;
        }
        catch (HttpRequestException e) when (e.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.Conflict)
        {
            return false;
        }
    }

    /// <summary>Sends a request, and returns the whole answer. The body of a PATCH is a merge patch (RFC 7386).
    /// </summary>
    public async Task<string> SendAsync(HttpMethod method, string path, JsonNode? body, CancellationToken cancellation)
    {
        using var request = new HttpRequestMessage(method, path);
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", ReadToken());
        if (body is not null)
        {
            string type = method == HttpMethod.Patch ? "application/merge-patch+json" : "application/json";
            request.Content = new StringContent(body.ToJsonString(), Encoding.UTF8, type);
        }

        using HttpResponseMessage response = await _http.SendAsync(request, cancellation);
        string answer = await response.Content.ReadAsStringAsync(cancellation);
        return response.IsSuccessStatusCode
            ? answer
            : throw new HttpRequestException(
                $"Kubernetes answers {method} {path.Split('?')[0]} with status {(int)response.StatusCode}: "
                    + answer[..Math.Min(answer.Length, 500)].ReplaceLineEndings(" "),
                null,
                response.StatusCode
            );
    }

    public void Dispose() => _http.Dispose();

    private string Read(string name)
    {
        string path = Path.Combine(_options.CredentialsFolder, name);
        return File.Exists(path)
            ? UserText.ReadText(path, MostCredentialBytes)
            : throw new OperatorException(
                $"--failover-after needs the file {path}. Let the pod mount the token of its service account, or name "
                    + "a folder with token and ca.crt by --kubernetes-credentials."
            );
    }

    // The message for a bad header would show the token.
    private string ReadToken() =>
        Read("token").Trim() is var text
        && (text.StartsWith("Bearer ", StringComparison.OrdinalIgnoreCase) ? text[7..].TrimStart() : text)
            is [_, ..] token
        && !token.AsSpan().ContainsAnyExceptInRange('!', '~')
            ? token
            : throw new OperatorException($"the file token in {_options.CredentialsFolder} holds no token.");

    private X509Certificate2Collection ReadAuthorities()
    {
        var authorities = new X509Certificate2Collection();
        try
        {
            authorities.ImportFromPem(Read("ca.crt"));
        }
        catch (CryptographicException e)
        {
            throw new OperatorException($"ca.crt in {_options.CredentialsFolder} is damaged: {e.Message}", e);
        }

        return authorities.Count > 0
            ? authorities
            : throw new OperatorException($"ca.crt in {_options.CredentialsFolder} holds no certificate.");
    }

    // Only the authorities of ca.crt count, as that file is now.
    private bool IsTrusted(object sender, X509Certificate? shown, X509Chain? sent, SslPolicyErrors errors)
    {
        if (shown is not X509Certificate2 server || (errors & ~SslPolicyErrors.RemoteCertificateChainErrors) != 0)
        {
            return false;
        }

        using var chain = new X509Chain();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        chain.ChainPolicy.DisableCertificateDownloads = true;
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(ServerAuthentication));
        chain.ChainPolicy.CustomTrustStore.AddRange(ReadAuthorities());
        chain.ChainPolicy.ExtraStore.AddRange(sent?.ChainPolicy.ExtraStore ?? []);
        return chain.Build(server);
    }
}

/// <summary>Reads fields that Kubernetes leaves out when they are empty.</summary>
internal static class KubernetesJson
{
    public static string Text(this JsonNode? field) => (string?)field ?? "";

    public static IEnumerable<JsonNode> Items(this JsonNode? field) => field?.AsArray().OfType<JsonNode>() ?? [];
}
