using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;

namespace Storage.Tests.Kit.Receivers;

/// <summary>A server on loopback that keeps what it is sent: a webhook, a mail server or syslog over TCP.</summary>
public sealed class LoopbackReceiver : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly ConcurrentQueue<string> _messages = new();
    private readonly ConcurrentBag<TcpClient> _clients = [];

    private LoopbackReceiver(Func<LoopbackReceiver, StreamReader, StreamWriter, Task> serve)
    {
        _listener.Start();
        _ = AcceptAsync(serve);
    }

    /// <summary>HOST:PORT.</summary>
    public string Address => _listener.LocalEndpoint.ToString()!;

    /// <summary>Requests with their headers, mails with their envelopes, or lines of syslog; a byte for a character.
    /// </summary>
    public string[] Messages => [.. _messages];

    /// <summary>What a webhook answers.</summary>
    public int Status { get; set; } = 200;

    /// <summary>The body of a webhook's answer, in ASCII.</summary>
    public string Answer { get; set; } = "";

    /// <summary>Gives the status for a request's body; null where <see cref="Status"/> counts.</summary>
    public Func<string, int?> Judge { get; set; } = _ => null;

    /// <summary>If it is set, connections begin with TLS.</summary>
    public X509Certificate2? Certificate { get; set; }

    public static LoopbackReceiver Webhook() => new(ServeHttpAsync);

    /// <summary>It refuses addresses that begin with <c>gone</c>.</summary>
    public static LoopbackReceiver Mail() => new(ServeSmtpAsync);

    public static LoopbackReceiver Syslog() => new(ServeSyslogAsync);

    /// <summary>It takes connections, and never answers.</summary>
    public static LoopbackReceiver Hanging() => new((_, reader, _) => reader.ReadToEndAsync());

    public static string BodyOf(string message) => message.Split("\n\n", 2)[1];

    public void Dispose()
    {
        _listener.Dispose();
        _clients.ToList().ForEach(client => client.Dispose());
    }

    private static async Task ServeHttpAsync(LoopbackReceiver self, StreamReader reader, StreamWriter writer)
    {
        var head = new List<string>();
        while (await reader.ReadLineAsync() is [_, ..] line)
        {
            head.Add(line);
        }

        string length = head.Find(line => line.StartsWith("Content-Length: ", StringComparison.Ordinal))?[16..] ?? "0";
        string body = await ReadAsync(reader, length);
        int status = self.Judge(body) ?? self.Status;
        if (status == 200 && head.Count > 0)
        {
            self._messages.Enqueue($"{string.Join('\n', head)}\n\n{body}");
        }

        await writer.WriteAsync(
            $"HTTP/1.1 {status} X\r\nLocation: /elsewhere\r\nContent-Length: {self.Answer.Length}\r\n\r\n{self.Answer}"
        );
    }

    private static async Task ServeSmtpAsync(LoopbackReceiver self, StreamReader reader, StreamWriter writer)
    {
        var mail = new StringBuilder();
        await writer.WriteAsync("220 test\r\n");
        while (await reader.ReadLineAsync() is { } command)
        {
            mail.Append(command).Append('\n');
            if (command == "DATA")
            {
                await writer.WriteAsync("354 go on\r\n");
                while (await reader.ReadLineAsync() is { } line and not ".")
                {
                    mail.Append(line).Append('\n');
                }

                self._messages.Enqueue(mail.ToString());
            }

            await writer.WriteAsync(
                command.Split(' ') switch
                {
                    ["EHLO", ..] => "250-test\r\n250 AUTH PLAIN\r\n",
                    ["AUTH", ..] => "235 in\r\n",
                    ["QUIT"] => "221 bye\r\n",
                    ["RCPT", var to] when to.StartsWith("TO:<gone", StringComparison.Ordinal) => "550 who\r\n",
                    _ => "250 ok\r\n",
                }
            );
        }
    }

    private static async Task ServeSyslogAsync(LoopbackReceiver self, StreamReader reader, StreamWriter writer)
    {
        string length = "";
        while (await ReadAsync(reader, "1") is [var next])
        {
            length += next;
            if (next == ' ')
            {
                self._messages.Enqueue(await ReadAsync(reader, length));
                length = "";
            }
        }
    }

    private static async Task<string> ReadAsync(StreamReader reader, string length)
    {
        var text = new char[int.Parse(length, CultureInfo.InvariantCulture)];
        return new string(text, 0, text.Length == 0 ? 0 : await reader.ReadBlockAsync(text));
    }

    // Both tasks end by an exception when the test disposes of the server, or the sender hangs up.
    private async Task AcceptAsync(Func<LoopbackReceiver, StreamReader, StreamWriter, Task> serve)
    {
        while (true)
        {
            TcpClient client = await _listener.AcceptTcpClientAsync();
            _clients.Add(client);
            _ = ServeAsync(client);
        }

        async Task ServeAsync(TcpClient client)
        {
            await using Stream stream = Certificate is null ? client.GetStream() : new SslStream(client.GetStream());
            if (stream is SslStream secure)
            {
                await secure.AuthenticateAsServerAsync(Certificate!);
            }

            using var reader = new StreamReader(stream, Encoding.Latin1, false);
            await using var writer = new StreamWriter(stream, Encoding.Latin1) { AutoFlush = true };
            await serve(this, reader, writer);
        }
    }
}
