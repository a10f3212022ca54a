using Storage.Coding;
using Storage.Monitor.Notifications;
using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>What an operator has said of a receiver, in a command or in a form. Null means that it was left out.
/// </summary>
/// <param name="Name">The receiver's name.</param>
public sealed record ReceiverChoices(string Name)
{
    /// <summary>A webhook's URL.</summary>
    public string? Webhook { get; init; }

    /// <summary>One of <see cref="ReceiverRules.Forms"/>.</summary>
    public string? Format { get; init; }

    /// <summary>A URL that is called while the cluster lives.</summary>
    public string? Heartbeat { get; init; }

    /// <summary>The time between heartbeats.</summary>
    public string? Every { get; init; }

    /// <summary>Addresses; one value may have several, with commas between them.</summary>
    public IReadOnlyList<string> Mail { get; init; } = [];

    /// <summary>The sender's address.</summary>
    public string? From { get; init; }

    /// <summary>HOST or HOST:PORT.</summary>
    public string? Smtp { get; init; }

    /// <summary>The mail server's user.</summary>
    public string? User { get; init; }

    /// <summary>That user's password, or a webhook's token, as a person has written or pasted it.</summary>
    public string? Secret { get; init; }

    /// <summary><c>starttls</c>, <c>implicit</c> or <c>none</c>.</summary>
    public string? Tls { get; init; }

    /// <summary>What messages call the cluster.</summary>
    public string? Label { get; init; }

    /// <summary>The PEM certificates that vouch for the server.</summary>
    public string? Authority { get; init; }

    /// <summary><c>warning</c> for all messages, or <c>critical</c>.</summary>
    public string? MinSeverity { get; init; }

    /// <summary>Fills in what was left out. The monitors judge the result.</summary>
    /// <exception cref="OperatorException">The choices name no way of sending, or several, or one makes no sense.
    /// </exception>
    public Receiver ToReceiver()
    {
        if (new[] { Webhook is not null, Heartbeat is not null, Mail.Count > 0 }.Count(given => given) != 1)
        {
            throw new OperatorException("give one of --webhook URL, --mail ADDRESS and --heartbeat URL.");
        }

        if (Format is not null && Webhook is null)
        {
            throw new OperatorException("only a webhook has a --format.");
        }

        var receiver = new Receiver
        {
            Name = Name,
            Kind =
                Webhook is not null ? Format ?? ReceiverRules.FormOf(Webhook)
                : Heartbeat is not null ? ReceiverRules.Heartbeat
                : ReceiverRules.Mail,
            Url = Webhook ?? Heartbeat ?? "",
            EverySeconds = uint.CreateSaturating(
                Durations.Parse(Every ?? (Heartbeat is null ? "0s" : "1m")).TotalSeconds
            ),
            MailAddresses =
            {
                Mail.SelectMany(some =>
                    some.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                ),
            },
            FromAddress = From ?? "",
            SmtpAddress = Smtp ?? "",
            SmtpUser = User ?? "",
            Secret =
                Secret is null ? ""
                : Mail.Count > 0 ? LineOf(Secret)
                : TokenOf(LineOf(Secret)),
            Authority = Authority ?? "",
            OnlyCritical = MinSeverity?.ToUpperInvariant() switch
            {
                null or "WARNING" => false,
                "CRITICAL" => true,
                _ => throw new OperatorException("--min-severity is warning or critical."),
            },
            Tls = Tls ?? "",
            Label = Label ?? "",
        };
        return receiver.Kind == ReceiverRules.Mail ? WithMailDefaults(receiver) : receiver;
    }

    private static string LineOf(string secret) =>
        secret.TrimStart('\uFEFF').Trim() switch
        {
            "" => throw new OperatorException("the secret is empty. Give the token or password, or leave it out."),
            var text when text.Any(char.IsControl) => throw new OperatorException(
                "the secret has several lines, or a control character. Give the token or password alone."
            ),
            var line => line,
        };

    // Services show a token as it is sent: behind its scheme, or as a whole header.
    private static string TokenOf(string line)
    {
        const string Header = "Authorization:";
        string value = line.StartsWith(Header, StringComparison.OrdinalIgnoreCase) ? line[Header.Length..] : line;
        string[] words = value.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        return words[
            (words is [var first, ..] && first.Equals("Bearer", StringComparison.OrdinalIgnoreCase) ? 1 : 0)..
        ] switch
        {
            [] => throw new OperatorException("the secret has no token behind its scheme."),
            [['"' or '\'', .., '"' or '\'']] => throw new OperatorException("the token stands in quotes; remove them."),
            [var token] => token,
            _ => throw new OperatorException(
                "the token has a blank, or another scheme than Bearer. Give the token alone. A user and a password "
                    + "belong in the URL, as in https://USER:PASSWORD@host/."
            ),
        };
    }

    private Receiver WithMailDefaults(Receiver receiver)
    {
        string host = Smtp ?? "localhost";
        int usual =
            Tls == "implicit" ? 465
            : User is null ? 25
            : 587;
        string address = host.LastIndexOf(':') > host.LastIndexOf(']') ? host : $"{host}:{usual}";
        Uri? server = ReceiverRules.ParseServer(address);
        return new Receiver(receiver)
        {
            SmtpAddress = address,
            FromAddress = From
                ?? (
                    User?.Contains('@', StringComparison.Ordinal) == true
                        ? User
                        : receiver.MailAddresses.FirstOrDefault("")
                ),
            Tls = Tls
                ?? server switch
                {
                    { Port: 465 } => "implicit",
                    { IsLoopback: true } => "none",
                    _ => "starttls",
                },
        };
    }
}
