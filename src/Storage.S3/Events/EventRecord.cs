using System.Globalization;
using System.Net;
using System.Text.Json;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>The request that has caused an event.</summary>
/// <param name="RequestId">Its id.</param>
/// <param name="Client">Its sender's address; null if it did not come over the network.</param>
/// <param name="IsForm">It is a browser's form.</param>
/// <param name="UserAgent">The program that has sent it, or empty.</param>
internal readonly record struct EventOrigin(string RequestId, IPAddress? Client, bool IsForm, string UserAgent = "");

/// <summary>Events as JSON ("Event message structure" of the S3 user guide), after two fields that MinIO's listeners
/// read.</summary>
internal static class EventRecord
{
    /// <summary>What happened to an object, as rules and listeners call it without <c>s3:</c>; null for what is no
    /// event.</summary>
    internal static string? NameOf(EventOrigin origin, S3Action action, TouchedObject touched) =>
        action switch
        {
            S3Action.PutObject => origin.IsForm ? "ObjectCreated:Post" : "ObjectCreated:Put",
            S3Action.CopyObject => "ObjectCreated:Copy",
            S3Action.CompleteMultipartUpload => "ObjectCreated:CompleteMultipartUpload",
            S3Action.DeleteObject or S3Action.DeleteObjects => touched.IsNewMarker
                ? "ObjectRemoved:DeleteMarkerCreated"
                : "ObjectRemoved:Delete",
            S3Action.GetObject => ObjectEvent.Accessed + "Get",
            S3Action.HeadObject => ObjectEvent.Accessed + "Head",
            _ => null,
        };

    /// <summary>Describes an event for a topic, on behalf of the rule that asks for it.</summary>
    internal static byte[] ForTopic(ObjectEvent what, BucketRecord bucket, string region, string ruleId) =>
        Write(what, bucket, region, ruleId, shown: null);

    /// <summary>Describes an event as MinIO's clients expect it from a stream: its name begins with <c>s3:</c>, its key
    /// is not encoded, and it has its sender and those headers of the object that are to be shown.</summary>
    internal static byte[] ForListener(
        ObjectEvent what,
        BucketRecord bucket,
        string region,
        Dictionary<string, string> shown
    ) => Write(what, bucket, region, "", shown);

    private static byte[] Write(
        ObjectEvent what,
        BucketRecord bucket,
        string region,
        string ruleId,
        Dictionary<string, string>? shown
    )
    {
        bool isForListener = shown is not null;
        using var text = new MemoryStream();
        using (var writer = new Utf8JsonWriter(text))
        {
            writer.WriteStartObject();
            if (!isForListener)
            {
                writer.WriteString("EventName", "s3:" + what.Name);
                writer.WriteString("Key", $"{bucket.Name}/{what.Key}");
            }

            writer.WriteStartArray("Records");
            writer.WriteStartObject();
            writer.WriteString("eventVersion", "2.2");
            writer.WriteString("eventSource", "aws:s3");
            writer.WriteString("awsRegion", region);
            writer.WriteString("eventTime", S3Xml.Time(what.Time));
            writer.WriteString("eventName", isForListener ? "s3:" + what.Name : what.Name);
            Write(writer, "userIdentity", "principalId", what.Account);
            Write(writer, "requestParameters", "sourceIPAddress", what.Client);
            Write(writer, "responseElements", "x-amz-request-id", what.RequestId);
            writer.WriteStartObject("s3");
            writer.WriteString("s3SchemaVersion", "1.0");
            writer.WriteString("configurationId", ruleId);
            writer.WriteStartObject("bucket");
            writer.WriteString("name", bucket.Name);
            Write(writer, "ownerIdentity", "principalId", bucket.Owner);
            writer.WriteString("arn", "arn:aws:s3:::" + bucket.Name);
            writer.WriteEndObject();
            WriteObject(writer, what, isForListener ? what.Key : S3Uri.Encode(what.Key, keepSlash: true), shown);
            writer.WriteEndObject();
            if (isForListener)
            {
                writer.WriteStartObject("source");
                writer.WriteString("host", what.Client);
                writer.WriteString("userAgent", what.UserAgent);
                writer.WriteEndObject();
            }

            writer.WriteEndObject();
            writer.WriteEndArray();
            writer.WriteEndObject();
        }

        return text.ToArray();
    }

    private static void WriteObject(
        Utf8JsonWriter writer,
        ObjectEvent what,
        string key,
        Dictionary<string, string>? shown
    )
    {
        writer.WriteStartObject("object");
        writer.WriteString("key", key);
        if (what.Entry is { } entry)
        {
            writer.WriteNumber("size", entry.Size);
            writer.WriteString("eTag", entry.ETag);
        }

        if (shown is { Count: > 0 })
        {
            writer.WriteString("contentType", shown.GetValueOrDefault("Content-Type", ""));
            writer.WriteStartObject("userMetadata");
            foreach ((string name, string value) in shown)
            {
                writer.WriteString(ListedMetadata.NameOf(name), value);
            }

            writer.WriteEndObject();
        }

        if (what.VersionId is { } version)
        {
            writer.WriteString("versionId", version);
        }

        writer.WriteString("sequencer", what.Time.Ticks.ToString("X16", CultureInfo.InvariantCulture));
        writer.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter writer, string name, string field, string value)
    {
        writer.WriteStartObject(name);
        writer.WriteString(field, value);
        writer.WriteEndObject();
    }
}
