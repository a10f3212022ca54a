using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Storage.Backup;
using Storage.Contracts;
using Storage.Observability;
using Storage.Rpc.Admin;
using Storage.S3Client;
using Storage.Security;
using Xunit;

namespace Storage.Services.Tests;

public sealed class PrivateAuthorityTests : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly X509Certificate2 _authority = NewAuthority("CN=Office");
    private readonly string _file = Path.GetTempFileName();

    public PrivateAuthorityTests() => _listener.Start();

    private string Pem => _authority.ExportCertificatePem();

    public void Dispose()
    {
        _listener.Dispose();
        _authority.Dispose();
        File.Delete(_file);
    }

    [Fact]
    public async Task AStoredBackupTargetTrustsItsOwnAuthority()
    {
        Task<string> heard = ServeAsync(IPAddress.Loopback, days: 1);
        using S3Bucket bucket = Target(Pem).Open(RetryPolicy.Brief, null);

        await bucket.RemoveAsync("old", default);

        Assert.StartsWith("DELETE /bucket/old", await heard, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("none", "127.0.0.1", 1, @"unknown authority \(CN=Office\).*--ca-file")]
    [InlineData("other", "127.0.0.1", 1, @"another authority \(CN=Office\).*--ca-file")]
    [InlineData("own", "127.0.0.9", 1, "for the name 127.0.0.9, not for 127.0.0.1")]
    [InlineData("own", "127.0.0.1", -1, "has expired")]
    public async Task ARefusedCertificateIsExplained(string trusted, string name, int days, string cause)
    {
        using X509Certificate2 other = NewAuthority("CN=Other");
        Task<string> heard = ServeAsync(IPAddress.Parse(name), days);
        string pem = trusted switch
        {
            "own" => Pem,
            "other" => other.ExportCertificatePem(),
            _ => "",
        };
        using S3Bucket bucket = Target(pem).Open(RetryPolicy.Brief, null);

        BackupException error = await Assert.ThrowsAsync<BackupException>(() => bucket.TryReadAsync("config", default));

        Assert.Matches(cause, error.Message);
        Assert.Empty(await heard);
    }

    [Fact]
    public void ATargetWithoutAnAuthorityKeepsTheFormatOfTheLastRelease() => Assert.Equal(1, Target("").Encode()[0]);

    [Fact]
    public async Task SyslogTakesAFileThatAnEditorOfWindowsHasSaved()
    {
        await File.WriteAllTextAsync(_file, Pem.Replace("\n", " \r\n", StringComparison.Ordinal), Encoding.Unicode);
        Task<string> heard = ServeAsync(IPAddress.Loopback, days: 1);
        var server = new Uri($"tls://{_listener.LocalEndpoint}");

        await SyslogSender.SendAsync(server, [new AuditEntry { Login = "ann" }], Guid.Empty, _file, default);

        Assert.Contains("\"login\":\"ann\"", await heard, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("hello", "holds no certificate")]
    [InlineData("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----", "damaged certificate")]
    [InlineData("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----", "has a private key")]
    public void WhatIsNoAuthorityIsRefused(string pem, string cause) =>
        Assert.Matches(cause, Assert.Throws<FormatException>(() => OutsideTrust.Check(pem, "ca.pem")).Message);

    private static X509Certificate2 NewAuthority(string name)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest(name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-9), DateTimeOffset.UtcNow.AddDays(9));
    }

    private BackupTargetRecord Target(string pem)
    {
        var request = new AddBackupTargetRequest
        {
            Name = "store",
            Url = "bucket",
            Endpoint = $"https://{_listener.LocalEndpoint}",
            AccessKey = "key",
            SecretKey = "secret",
            CaPem = pem,
        };
        return BackupTargetRecord.Decode("store", BackupTargetRecord.From(request).Encode());
    }

    // Answers one connection, and returns the first thing that its client has sent.
    private async Task<string> ServeAsync(IPAddress name, int days)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=store", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(name);
        request.CertificateExtensions.Add(names.Build());
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 signed = request.Create(_authority, now.AddDays(-2), now.AddDays(days), [1]);
        using X509Certificate2 certificate = signed.CopyWithPrivateKey(key);
        using TcpClient client = await _listener.AcceptTcpClientAsync();
        await using var tls = new SslStream(client.GetStream());
        var buffer = new byte[4096];
        int length = 0;
        try
        {
            await tls.AuthenticateAsServerAsync(certificate);
            length = await tls.ReadAsync(buffer);
            await tls.WriteAsync("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"u8.ToArray());
            await tls.CopyToAsync(Stream.Null);
        }
        catch (Exception e) when (e is AuthenticationException or IOException)
        {
            // The client has hung up, which the result shows.
        }

        return Encoding.UTF8.GetString(buffer, 0, length);
    }
}
