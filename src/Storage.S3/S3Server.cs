using System.Net;
using System.Net.Security;
using System.Text;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Storage.S3.Protocol;
using Storage.Security;

namespace Storage.S3;

/// <summary>Serves a gateway with Kestrel: HTTP/1.1, and over TLS HTTP/2 as well.</summary>
public static class S3Server
{
    /// <summary>Builds the server; the caller runs it.</summary>
    /// <param name="gateway">What answers requests.</param>
    /// <param name="options">Where to listen.</param>
    /// <param name="logging">Sets up logging.</param>
    /// <returns>The application, not yet started.</returns>
    /// <exception cref="System.Security.Cryptography.CryptographicException">The certificate and its key do not
    /// fit.</exception>
    public static WebApplication Build(S3Gateway gateway, S3Options options, Action<ILoggingBuilder> logging)
    {
        ServerCertificate? certificate = options.Certificate is { } file
            ? new ServerCertificate(file, options.CertificateKey ?? file)
            : null;
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        logging(builder.Logging);
        builder.WebHost.UseKestrelCore();

        // No request blocks its thread, so each may go on where its socket has answered: two hand-overs less.
        builder.WebHost.UseSockets(sockets =>
        {
            sockets.UnsafePreferInlineScheduling = true;
            sockets.MaxReadBufferSize = 128 << 10;
        });
        builder.Services.AddSingleton<IMemoryPoolFactory<byte>, SocketMemory>();
        builder.Services.AddSingleton(_ => new FreezeGuard(TimeProvider.System));
        builder.Services.Configure<KestrelServerOptions>(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestBodySize = null; // S3's own limits are checked while the body streams
            kestrel.Limits.MaxRequestHeadersTotalSize = 64 << 10;
            kestrel.Limits.MaxRequestBufferSize = 128 << 10;
            kestrel.Limits.MaxConcurrentConnections = options.MostConnections;
            kestrel.Limits.MinRequestBodyDataRate = new MinDataRate(100, TimeSpan.FromSeconds(60));
            kestrel.Limits.MinResponseDataRate = new MinDataRate(100, TimeSpan.FromSeconds(60));

            // The connection's window has room for all streams, so those that wait for memory hold up no other.
            kestrel.Limits.Http2.MaxStreamsPerConnection = 100;
            kestrel.Limits.Http2.InitialStreamWindowSize = 64 << 10;
            kestrel.Limits.Http2.InitialConnectionWindowSize = 100 * (64 << 10);
            kestrel.AllowSynchronousIO = false;

            // With an encoding of ours, Kestrel throws over a length of more than 20 characters and answers nothing.
            kestrel.RequestHeaderEncodingSelector = name =>
                name.Equals("Content-Length", StringComparison.OrdinalIgnoreCase) ? null : HeaderText.Incoming;
            kestrel.ResponseHeaderEncodingSelector = _ => Encoding.UTF8;
            kestrel.Listen(IPAddress.Parse(options.Listen.Host), options.Listen.Port, listen =>
            {
                listen.Protocols = certificate is null ? HttpProtocols.Http1 : HttpProtocols.Http1AndHttp2;
                if (certificate is not null)
                {
                    listen.UseHttps(
                        new TlsHandshakeCallbackOptions
                        {
                            OnConnection = _ =>
                                new(
                                    new SslServerAuthenticationOptions
                                    {
                                        ServerCertificateContext = certificate.Current(),
                                    }
                                ),
                        }
                    );
                }

                listen.Use(ExpectContinue.Prepare);
            });
        });
        WebApplication app = builder.Build();
        FreezeGuard guard = app.Services.GetRequiredService<FreezeGuard>();
        RequestDelegate serve = gateway.HandleAsync;
        app.Run(context => guard.HandleAsync(context, serve));
        return app;
    }
}
