using System.Globalization;
using System.Net;
using System.Text.Json;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>The request that has caused an event.</summary>
/// <param name="RequestId">Its id.</param>
/// <param name="Client">Its sender's address; null if it did not come over the network.</param>
/// <param name="IsForm">It is a browser's form.</param>
internal readonly record struct EventOrigin(string RequestId, IPAddress? Client, bool IsForm);

/// <summary>Events as JSON ("Event message structure" of the S3 user guide), after two fields that MinIO's listeners
/// read.</summary>
internal static class EventRecord
{
    /// <summary>What happened to an object, as rules call it without <c>s3:</c>; null for what none can be
    /// about.</summary>
    internal static string? NameOf(EventOrigin origin, S3Action action, TouchedObject touched) =>
        action switch
        {
            S3Action.PutObject => origin.IsForm ? "ObjectCreated:Post" : "ObjectCreated:Put",
            S3Action.CopyObject => "ObjectCreated:Copy",
            S3Action.CompleteMultipartUpload => "ObjectCreated:CompleteMultipartUpload",
            S3Action.DeleteObject or S3Action.DeleteObjects => touched.IsNewMarker
                ? "ObjectRemoved:DeleteMarkerCreated"
                : "ObjectRemoved:Delete",
            _ => null,
        };

    /// <summary>Describes an event.</summary>
    /// <param name="origin">The request that caused it.</param>
    /// <param name="outcome">What became of the request.</param>
    /// <param name="name">What <see cref="NameOf"/> returned.</param>
    /// <param name="ruleId">The rule that asks for it.</param>
    /// <param name="touched">The object.</param>
    /// <param name="region">The gateway's region.</param>
    /// <param name="now">The time.</param>
    internal static byte[] Write(
        EventOrigin origin,
        RequestOutcome outcome,
        string name,
        string ruleId,
        TouchedObject touched,
        string region,
        DateTimeOffset now
    )
    {
        BucketRecord bucket = outcome.Bucket!;
        using var text = new MemoryStream();
        using (var writer = new Utf8JsonWriter(text))
        {
            writer.WriteStartObject();
            writer.WriteString("EventName", "s3:" + name);
            writer.WriteString("Key", $"{bucket.Name}/{touched.Key}");
            writer.WriteStartArray("Records");
            writer.WriteStartObject();
            writer.WriteString("eventVersion", "2.2");
            writer.WriteString("eventSource", "aws:s3");
            writer.WriteString("awsRegion", region);
            writer.WriteString("eventTime", S3Xml.Time(now));
            writer.WriteString("eventName", name);
            Write(writer, "userIdentity", "principalId", outcome.Access!.Caller.Account);
            Write(writer, "requestParameters", "sourceIPAddress", $"{origin.Client}");
            Write(writer, "responseElements", "x-amz-request-id", origin.RequestId);
            writer.WriteStartObject("s3");
            writer.WriteString("s3SchemaVersion", "1.0");
            writer.WriteString("configurationId", ruleId);
            writer.WriteStartObject("bucket");
            writer.WriteString("name", bucket.Name);
            Write(writer, "ownerIdentity", "principalId", bucket.Owner);
            writer.WriteString("arn", "arn:aws:s3:::" + bucket.Name);
            writer.WriteEndObject();
            WriteObject(writer, touched, now);
            writer.WriteEndObject();
            writer.WriteEndObject();
            writer.WriteEndArray();
            writer.WriteEndObject();
        }

        return text.ToArray();
    }

    private static void WriteObject(Utf8JsonWriter writer, TouchedObject touched, DateTimeOffset now)
    {
        writer.WriteStartObject("object");
        writer.WriteString("key", S3Uri.Encode(touched.Key, keepSlash: true));
        if (touched.Entry is { } entry)
        {
            writer.WriteNumber("size", entry.Size);
            writer.WriteString("eTag", entry.ETag);
        }

        if (touched.VersionId is { } version)
        {
            writer.WriteString("versionId", version);
        }

        writer.WriteString("sequencer", now.Ticks.ToString("X16", CultureInfo.InvariantCulture));
        writer.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter writer, string name, string field, string value)
    {
        writer.WriteStartObject(name);
        writer.WriteString(field, value);
        writer.WriteEndObject();
    }
}
