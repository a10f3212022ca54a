using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;

namespace Storage.Api.Hosting;

/// <summary>
/// Lets one socket without TLS serve both gRPC, which needs HTTP/2, and <c>curl</c>, which speaks HTTP/1.1. Kestrel
/// chooses between them only during a TLS handshake. So it gets one more endpoint, for HTTP/2 only, at which nobody
/// ever arrives, and connections that begin with HTTP/2's preface are passed to that endpoint's handler.
/// </summary>
internal sealed class PlainHttp2 : IConnectionListenerFactory, IConnectionListenerFactorySelector
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private ConnectionDelegate? _http2;

    public PlainHttp2(IServiceCollection services) => services.AddSingleton<IConnectionListenerFactory>(this);

    /// <summary>Adds the endpoint; before the real ones, so that its handler exists when they accept.</summary>
    public void Prepare(KestrelServerOptions kestrel) => kestrel.Listen(new Nowhere(), listen =>
        {
            listen.Protocols = HttpProtocols.Http2;
            listen.Use(handler => _http2 = handler);
        });

    /// <summary>The step of a real endpoint's pipeline that chooses.</summary>
    public ConnectionDelegate Select(ConnectionDelegate usual) =>
        async connection =>
        {
            bool? isHttp2 = connection.Features.Get<ITlsConnectionFeature>() is null
                ? await BeginsWithPrefaceAsync(connection.Transport.Input)
                : false;
            if (isHttp2 is not null)
            {
                await (isHttp2.Value ? _http2! : usual)(connection);
            }
        };

    public bool CanBind(EndPoint endpoint) => endpoint is Nowhere;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        new((Nowhere)endpoint);

    // Null if the caller says too little, or leaves.
    private static async Task<bool?> BeginsWithPrefaceAsync(PipeReader input)
    {
        using var patience = new CancellationTokenSource(s_patience);
        try
        {
            ReadResult read = await input.ReadAtLeastAsync("PRI ".Length, patience.Token);
            bool isPreface = new SequenceReader<byte>(read.Buffer).IsNext("PRI "u8);
            input.AdvanceTo(read.Buffer.Start);
            return isPreface;
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            return null;
        }
    }

    private sealed class Nowhere : EndPoint, IConnectionListener
    {
        public EndPoint EndPoint => this;

        public ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) => default;

        public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => default;

        public ValueTask DisposeAsync() => default;

        public override string ToString() => "nowhere";
    }
}
