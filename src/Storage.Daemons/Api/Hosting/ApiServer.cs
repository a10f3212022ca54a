using System.Reflection;
using Grpc.AspNetCore.Server;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Api.Description;

namespace Storage.Api.Hosting;

/// <summary>Builds the web server that serves the API as gRPC and as JSON, with its description.</summary>
public static class ApiServer
{
    /// <summary>Bytes of one request.</summary>
    internal const int LongestRequest = 1 << 20;

    private const int MostConnections = 1000;

    /// <summary>Builds the server; the caller starts it and disposes of it.</summary>
    /// <param name="options">What it takes from its gateway.</param>
    /// <param name="recorder">Counts and logs the calls.</param>
    public static WebApplication Build(ApiOptions options, CallRecorder recorder)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Services.AddSingleton<ILoggerFactory>(new WithoutGrpc(options.Logging));
        builder.Services.AddSingleton(new ApiCalls(options, recorder));
        builder
            .Services.AddGrpc(grpc =>
            {
                grpc.MaxReceiveMessageSize = LongestRequest;

                // Reflection has only streams in both directions, which it leaves alone.
                grpc.Interceptors.Add<ApiCalls>();
            })
            .AddJsonTranscoding(json => json.TypeRegistry = ApiErrors.Details);
        builder.Services.AddGrpcReflection();

        // The limit counts bytes as they come: a compressed request could grow to any size.
        builder.Services.PostConfigure<GrpcServiceOptions>(grpc => grpc.CompressionProviders.Clear());

        builder
            .WebHost.UseKestrelCore()
            .UseSockets(sockets =>
                sockets.CreateBoundListenSocket = place =>
                    options.Sockets.Single(socket => socket.LocalEndPoint!.Equals(place))
            );
        var protocols = new PlainHttp2(builder.Services);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxConcurrentConnections = MostConnections;
            kestrel.Limits.MaxRequestBodySize = LongestRequest;
            protocols.Prepare(kestrel);
            foreach (System.Net.Sockets.Socket socket in options.Sockets)
            {
                kestrel.Listen(socket.LocalEndPoint!, listen =>
                {
                    options.Secure(listen);
                    listen.Use(protocols.Select);
                });
            }
        });

        WebApplication server = builder.Build();
        server.Use(new CallerCheck(options.Recognize, recorder.Audit).InvokeAsync);
        server.Use(JsonRequestCheck.InvokeAsync);
        server.MapGrpcReflectionService();
        ApiDocuments.Map(server);
        MethodInfo map = typeof(GrpcEndpointRouteBuilderExtensions)
            .GetMethods()
            .Single(method => method is { Name: "MapGrpcService", IsGenericMethod: true });
        foreach (Type face in ApiContract.Faces)
        {
            map.MakeGenericMethod(face).Invoke(null, [server]);
        }

        return server;
    }

    // gRPC's server logs every refusal and every malformed request, which any caller could repeat without end. The
    // faults that matter are logged by CallRecorder.
    private sealed class WithoutGrpc(ILoggerFactory inner) : ILoggerFactory
    {
        public ILogger CreateLogger(string categoryName) =>
            categoryName.Contains("Grpc", StringComparison.Ordinal)
                ? NullLogger.Instance
                : inner.CreateLogger(categoryName);

        public void AddProvider(ILoggerProvider provider) => inner.AddProvider(provider);

        public void Dispose() { }
    }
}
