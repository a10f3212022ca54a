using MailKit.Net.Smtp;
using MailKit.Security;
using MimeKit;
using Storage.Monitor.Notifications;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>Sends notices by HTTP and by mail. Safe for concurrent use.</summary>
/// <param name="patience">The longest that one message may take.</param>
public sealed class NoticeSender(TimeSpan patience) : IDisposable
{
    // A redirect would carry the token to another host. Connections are not kept, so that DNS is asked each time.
    private readonly HttpClient _http = new(
        new SocketsHttpHandler
        {
            AllowAutoRedirect = false,
            UseCookies = false,
            PooledConnectionLifetime = TimeSpan.Zero,
        }
    );

    /// <summary>Sends a notice; a heartbeat's URL is only called.</summary>
    /// <returns>Why the receiver has not taken it, without a secret; null if it has.</returns>
    /// <exception cref="OperationCanceledException">The caller has given up.</exception>
    public async Task<string?> TrySendAsync(Receiver receiver, NoticeText text, CancellationToken cancellation)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(patience);
        try
        {
            return await (
                receiver.Kind == ReceiverRules.Mail
                    ? MailAsync(receiver, text, limit.Token)
                    : CallAsync(receiver, text, limit.Token)
            );
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return $"no answer within {patience.TotalSeconds:0} s";
        }
        catch (NotSupportedException e) when (e.Message.Contains("STARTTLS", StringComparison.Ordinal))
        {
            return "the server offers no STARTTLS; add the receiver again with --tls none, which sends plain text";
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            // Whatever a foreign server makes a library throw is that receiver's problem alone.
            return string.Concat(e.GetBaseException().Message.Split('\n')[0].Where(c => !char.IsControl(c)).Take(300));
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _http.Dispose();

    private static async Task<string?> MailAsync(Receiver receiver, NoticeText text, CancellationToken cancellation)
    {
        using var mail = new MimeMessage
        {
            Subject = text.Title,
            Date = DateTimeOffset.FromUnixTimeMilliseconds(text.Notice.TimeUnixMs),
            MessageId = $"{text.Id}@storage.invalid",
            Body = new TextPart("plain") { Text = $"{text.Title}\n\n{text.Body}\n" },
        };
        mail.From.Add(new MailboxAddress(text.ClusterName, receiver.FromAddress));
        mail.To.AddRange(receiver.MailAddresses.Select(address => new MailboxAddress("", address)));
        mail.Headers.Add("Auto-Submitted", "auto-generated");
        if (text.Notice.Kind is NoticeKind.Worse or NoticeKind.Better or NoticeKind.Ended)
        {
            mail.InReplyTo = $"{text.Thread}@storage.invalid";
            mail.References.Add(mail.InReplyTo);
        }

        Uri server = ReceiverRules.ParseServer(receiver.SmtpAddress)!;

        // Many clusters cannot reach the lists of revoked certificates.
        using var smtp = new TolerantSmtpClient { CheckCertificateRevocation = false };
        await smtp.ConnectAsync(
            server.IdnHost,
            server.Port,
            receiver.Tls switch
            {
                "none" => SecureSocketOptions.None,
                "implicit" => SecureSocketOptions.SslOnConnect,
                _ => SecureSocketOptions.StartTls,
            },
            cancellation
        );
        if (receiver.SmtpUser.Length > 0)
        {
            await smtp.AuthenticateAsync(receiver.SmtpUser, receiver.Secret, cancellation);
        }

        await smtp.SendAsync(mail, cancellation);
        await smtp.DisconnectAsync(quit: true, cancellation);
        return text.Notice.Kind == NoticeKind.Test ? smtp.Refused : null;
    }

    private async Task<string?> CallAsync(Receiver receiver, NoticeText text, CancellationToken cancellation)
    {
        using HttpRequestMessage request =
            receiver.Kind == ReceiverRules.Heartbeat
                ? WebhookForms.To(receiver, HttpMethod.Get)
                : WebhookForms.Of(receiver, text, DateTimeOffset.UtcNow);
        using HttpResponseMessage answer = await _http.SendAsync(
            request,
            HttpCompletionOption.ResponseHeadersRead,
            cancellation
        );
        return answer.IsSuccessStatusCode ? null : $"it answers {(int)answer.StatusCode} {answer.StatusCode}";
    }

    // One colleague's closed mailbox must not keep a message from the others. A test names it.
    private sealed class TolerantSmtpClient : SmtpClient
    {
        public string? Refused { get; private set; }

        protected override void OnRecipientNotAccepted(
            MimeMessage message,
            MailboxAddress mailbox,
            SmtpResponse response
        ) => Refused = $"the server refuses {mailbox.Address} with {(int)response.StatusCode}";

        protected override void OnNoRecipientsAccepted(MimeMessage message) => throw new IOException(Refused);
    }
}
