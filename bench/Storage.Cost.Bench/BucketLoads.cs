using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.S3;
using Storage.S3.Backend;
using Storage.S3.Bench;
using Storage.S3.Users;

namespace Storage.Cost.Bench;

/// <summary>PUT and GET of 4 KiB with signatures of version 4, through an S3 gateway without its web server.</summary>
internal sealed class BucketLoads(MeteredCluster cluster)
{
    private const int Requests = 400;
    private const int Depth = 16;

    private static readonly S3Options s_options = new()
    {
        IndexPool = MeteredCluster.Pool,
        DataPool = MeteredCluster.Pool,
    };

    private readonly S3Gateway _gateway = new(
        cluster.Client,
        s_options,
        cluster.Meter.Loop.TimeProvider,
        NullLogger.Instance
    );
    private readonly byte[] _data = new byte[4096];
    private Signer _signer = null!;
    private int _keys;

    public void Measure()
    {
        SeededNames.Source = new Random(3); // the bucket's id decides in which PGs its objects lie
        new Random(2).NextBytes(_data);
        cluster.Meter.Run(async () =>
        {
            TimeProvider time = cluster.Meter.Loop.TimeProvider;
            AccessKeyPair keys = (
                await new UserStore(cluster.Client, s_options, time).CreateAsync("user", "", "", "", default)
            ).Keys[0];
            _signer = new Signer(new Uri("http://localhost"), keys.AccessKey, keys.SecretKey, s_options.Region)
            {
                Time = time,
            };
            await WorkAsync(new([NewRequest("PUT", "/bucket", [])]));
        });
        cluster.Meter.Measure($"s3 put {Depth}", Requests, writes: true, () =>
            Prepare(_ => NewRequest("PUT", $"/bucket/key{_keys++}", _data))
        );
        cluster.Meter.Measure($"s3 get {Depth}", Requests, writes: false, () =>
            Prepare(key => NewRequest("GET", $"/bucket/key{key}", []))
        );
    }

    private Func<Task> Prepare(Func<int, HttpContext> make)
    {
        var requests = new Queue<HttpContext>(Enumerable.Range(0, Requests).Select(make));
        return () => Task.WhenAll(Enumerable.Range(0, Depth).Select(_ => WorkAsync(requests)));
    }

    private async Task WorkAsync(Queue<HttpContext> requests)
    {
        while (requests.TryDequeue(out HttpContext? call))
        {
            await _gateway.HandleAsync(call);
            await call.Response.CompleteAsync();
            if (call.Response.StatusCode != 200)
            {
                throw new IOException($"{call.Request.Method} {call.Request.Path}: {call.Response.StatusCode}");
            }
        }
    }

    private DefaultHttpContext NewRequest(string method, string path, byte[] body)
    {
        var call = new DefaultHttpContext();
        IHttpRequestFeature request = call.Features.GetRequiredFeature<IHttpRequestFeature>();
        (request.Method, request.RawTarget, request.Path, request.Body) = (method, path, path, new MemoryStream(body));
        foreach (string line in Encoding.ASCII.GetString(_signer.Head(method, path, "", body.Length)).Split("\r\n"))
        {
            if (line.Split(": ", 2) is [var name, var value])
            {
                request.Headers[name] = value;
            }
        }

        return call;
    }
}
