using System.IO.Pipelines;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Monitor.Admin;

/// <summary>TLS for the admin API. One port takes both TLS and plain text, as far as each is allowed at that moment: a
/// cluster becomes secure while it runs.</summary>
/// <param name="Identity">Where the monitor's identity is, or will be.</param>
/// <param name="Certificate">The operator's own, for callers who ask for a DNS name; daemons and commands ask for an IP
/// address and get the cluster's. Null for none.</param>
public sealed record AdminTls(IdentityFolder Identity, ServerCertificate? Certificate = null)
{
    private const byte TlsHandshake = 22;
    private const int LongestJoin = 16 << 10;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    /// <summary>Told of each caller without a valid certificate: whom it claims to be, its IP address, and why it is
    /// refused.</summary>
    public Action<string, string, string>? Refused { get; init; }

    /// <summary>Who has shown no certificate may ask to join, in few bytes, and nothing else.</summary>
    internal Task LimitStrangersAsync(HttpContext call, RequestDelegate next)
    {
        if (call.Features.Get<ITlsConnectionFeature>() is not { ClientCertificate: null })
        {
            return next(call);
        }

        if (call.Request.Path == "/storage.admin.v1.Monitor/NodeJoin")
        {
            call.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = LongestJoin;
            return next(call);
        }

        Refused?.Invoke("", AuditText.AddressOf(call.Connection.RemoteIpAddress), "it has shown no certificate");
        call.Response.StatusCode = StatusCodes.Status401Unauthorized;
        return Task.CompletedTask;
    }

    /// <summary>Makes a port take TLS, and plain text while a function allows that.</summary>
    public void Guard(ListenOptions listen, Func<bool> allowsPlain)
    {
        ConnectionDelegate plain = null!;
        listen.Use(tls =>
            async connection =>
            {
                byte? first = await PeekAsync(connection.Transport.Input);
                if (first == TlsHandshake ? Identity.Current is not null : first is not null && allowsPlain())
                {
                    await (first == TlsHandshake ? tls : plain)(connection);
                }
            }
        );
        listen.UseHttps(
            new TlsHandshakeCallbackOptions
            {
                OnConnection = hello =>
                {
                    Credentials own = Identity.Current!;
                    bool isNamed = Uri.CheckHostName(hello.ClientHelloInfo.ServerName) == UriHostNameType.Dns;
                    SslServerAuthenticationOptions options = own.Trust.ToCallers(
                        (isNamed ? Certificate?.Current() : null) ?? own.ForServers
                    );
                    RemoteCertificateValidationCallback judge = options.RemoteCertificateValidationCallback!;
                    options.RemoteCertificateValidationCallback = (sender, certificate, chain, errors) =>
                    {
                        bool isValid = judge(sender, certificate, chain, errors);
                        if (!isValid)
                        {
                            string from = AuditText.AddressOf(hello.Connection.RemoteEndPoint);
                            Refused?.Invoke(certificate?.Subject ?? "", from, "its certificate is not of this cluster");
                        }

                        return isValid;
                    };
                    return new(options);
                },
            }
        );
        listen.Use(next => plain = next);
    }

    // Null if the caller says nothing, or leaves.
    private static async Task<byte?> PeekAsync(PipeReader input)
    {
        using var patience = new CancellationTokenSource(s_patience);
        try
        {
            ReadResult read = await input.ReadAsync(patience.Token);
            byte? first = read.Buffer.IsEmpty ? null : read.Buffer.FirstSpan[0];
            input.AdvanceTo(read.Buffer.Start);
            return first;
        }
        catch (Exception e) when (e is OperationCanceledException or IOException)
        {
            return null;
        }
    }
}
