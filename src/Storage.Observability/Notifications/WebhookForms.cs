using System.Globalization;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json.Nodes;
using Storage.Monitor.Notifications;
using Storage.Rpc.Admin;

namespace Storage.Observability;

/// <summary>Makes the HTTP request that each kind of webhook wants.</summary>
internal static class WebhookForms
{
    // ntfy makes an attachment of a longer message, which no phone shows.
    private const int LongestNtfyBytes = 4096;

    // Alertmanager ends an alert that is not repeated. Nobody repeats one while the quorum is lost.
    private static readonly TimeSpan s_alertLasts = TimeSpan.FromDays(7);

    public static HttpRequestMessage Of(Receiver receiver, NoticeText text, DateTimeOffset now)
    {
        HttpRequestMessage request = To(receiver, HttpMethod.Post);
        if (receiver.Kind == "ntfy")
        {
            // Headers carry only ASCII, so the title, which has users' names, goes into the body.
            request.Headers.Add(
                "Priority",
                !text.IsOver && NoticeText.IsCritical(text.Notice.Cause) ? "urgent" : "default"
            );
            request.Headers.Add("Tags", text.IsOver ? "white_check_mark" : "warning");
            text = Encoding.UTF8.GetByteCount($"{text.Title}\n{text.Body}") > LongestNtfyBytes ? text.InBrief() : text;
            request.Content = new StringContent($"{text.Title}\n{text.Body}", Encoding.UTF8, "text/plain");
            return request;
        }

        JsonNode body = receiver.Kind switch
        {
            "slack" => Slack(text),
            "teams" => Teams(text),
            ReceiverRules.Alertmanager => Alerts(text, now),
            _ => Plain(text),
        };
        request.Content = new StringContent(body.ToJsonString(), new MediaTypeHeaderValue("application/json"));
        return request;
    }

    /// <summary>A request without a body, with the token or with the URL's user and password.</summary>
    public static HttpRequestMessage To(Receiver receiver, HttpMethod method)
    {
        var url = new Uri(receiver.Url);
        bool lacksRoute =
            receiver.Kind == ReceiverRules.Alertmanager
            && !url.AbsolutePath.EndsWith("/alerts", StringComparison.Ordinal);
        var request = new HttpRequestMessage(
            method,
            lacksRoute ? new UriBuilder(url) { Path = url.AbsolutePath.TrimEnd('/') + "/api/v2/alerts" }.Uri : url
        );
        request.Headers.UserAgent.ParseAdd("Storage");
        if (receiver.Secret.Length > 0 || url.UserInfo.Length > 0)
        {
            request.Headers.TryAddWithoutValidation(
                "Authorization",
                receiver.Secret.Length > 0 ? $"Bearer {receiver.Secret}" : $"Basic {BasicLogin(url)}"
            );
        }

        return request;
    }

    /// <summary>A URL's user and password as they are sent; empty if it has none.</summary>
    public static string BasicLogin(Uri url) =>
        Convert.ToBase64String(Encoding.UTF8.GetBytes(Uri.UnescapeDataString(url.UserInfo)));

    private static JsonObject Plain(NoticeText text)
    {
        HealthCause cause = text.Notice.Cause;
        return new JsonObject
        {
            ["id"] = text.Id,
            ["event"] = text.Event,
            ["cluster"] = text.Cluster.ToString(),
            ["time"] = Time(text.Notice.TimeUnixMs),
            ["began"] = Time(text.Notice.BeganUnixMs),
            ["severity"] = SeverityOf(cause),
            ["cause"] = cause.Id,
            ["what"] = cause.What,
            ["effect"] = cause.Effect,
            ["next_step"] = cause.NextStep,
            ["daemons"] = new JsonArray([.. cause.Daemons.Select(name => (JsonNode)name)]),
            ["codes"] = new JsonArray([.. cause.Codes.Select(code => (JsonNode)code)]),
            ["title"] = text.Title,
            ["text"] = $"{text.Title}\n{text.Body}",
        };
    }

    // A name in angle brackets could mention a whole channel.
    private static JsonObject Slack(NoticeText text) =>
        new()
        {
            ["text"] = new StringBuilder($"{text.Title}\n{text.Body}")
                .Replace("&", "&amp;")
                .Replace("<", "&lt;")
                .Replace(">", "&gt;")
                .ToString(),
            ["mrkdwn"] = false,
        };

    // A TextBlock would read Markdown, and a TextRun does not.
    private static JsonObject Teams(NoticeText text)
    {
        var card = new JsonObject
        {
            ["type"] = "AdaptiveCard",
            ["version"] = "1.4",
            ["body"] = new JsonArray([
                Line(text.Title, "Bolder"),
                .. text.Body.Split('\n').Select(line => Line(line, "Default")),
            ]),
        };
        return new JsonObject
        {
            ["type"] = "message",
            ["attachments"] = new JsonArray(
                new JsonObject { ["contentType"] = "application/vnd.microsoft.card.adaptive", ["content"] = card }
            ),
        };

        static JsonObject Line(string line, string weight) =>
            new()
            {
                ["type"] = "RichTextBlock",
                ["inlines"] = new JsonArray(
                    new JsonObject
                    {
                        ["type"] = "TextRun",
                        ["text"] = line,
                        ["weight"] = weight,
                    }
                ),
            };
    }

    // The labels are an alert's identity, so one whose severity rises is ended and begun anew.
    private static JsonArray Alerts(NoticeText text, DateTimeOffset now)
    {
        Notice notice = text.Notice;
        // Alertmanager overlooks an end that lies in its own future, as by a clock that is a little behind.
        DateTimeOffset over = now.AddMinutes(-1);
        DateTimeOffset ends = text.IsOver
            ? over
            : now + (notice.Kind == NoticeKind.Test ? TimeSpan.FromMinutes(2) : s_alertLasts);
        JsonArray alerts = [Alert(notice.Cause, ends)];
        if (notice.Earlier is { } earlier && SeverityOf(earlier) != SeverityOf(notice.Cause))
        {
            alerts.Add(Alert(earlier, over));
        }

        return alerts;

        JsonNode Alert(HealthCause cause, DateTimeOffset end) =>
            new JsonObject
            {
                ["labels"] = new JsonObject
                {
                    ["alertname"] = "StorageCause",
                    ["cluster"] = text.Label.Length > 0 ? text.Label : text.Cluster.ToString(),
                    ["cause"] = cause.Id,
                    ["severity"] = SeverityOf(cause),
                },
                ["annotations"] = new JsonObject { ["summary"] = cause.Sentence, ["description"] = cause.NextStep },
                ["startsAt"] = Time(Math.Min(notice.BeganUnixMs, (end < now ? end : now).ToUnixTimeMilliseconds())),
                ["endsAt"] = Time(end.ToUnixTimeMilliseconds()),
            };
    }

    private static string SeverityOf(HealthCause cause) => NoticeText.IsCritical(cause) ? "critical" : "warning";

    private static string Time(long unixMilliseconds) =>
        DateTimeOffset
            .FromUnixTimeMilliseconds(unixMilliseconds)
            .ToString("yyyy-MM-ddTHH:mm:ss.fffZ", CultureInfo.InvariantCulture);
}
