using System.Globalization;
using System.Xml.Linq;
using Storage.Cluster;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;
using Storage.S3.Replication;
using Storage.S3.Settings;

namespace Storage.S3.Objects;

/// <summary>
/// Object lock: a version under legal hold, or whose retention has not ended, cannot be removed. Retention of mode
/// GOVERNANCE gives way to who may bypass it; that of mode COMPLIANCE can only be prolonged.
/// </summary>
internal static class ObjectLock
{
    /// <summary>The setting of buckets that allows it.</summary>
    internal const string Setting = "object-lock";

    internal const string BypassHeader = "x-amz-bypass-governance-retention";
    internal const string ModeHeader = "x-amz-object-lock-mode";
    internal const string UntilHeader = "x-amz-object-lock-retain-until-date";
    internal const string HoldHeader = "x-amz-object-lock-legal-hold";
    internal const string EnabledHeader = "x-amz-bucket-object-lock-enabled";

    // The same three as conditions of policies know them.
    internal const string ModeFact = "s3:object-lock-mode";
    internal const string UntilFact = "s3:object-lock-retain-until-date";
    internal const string HoldFact = "s3:object-lock-legal-hold";

    private const string Governance = "GOVERNANCE";
    private const string Compliance = "COMPLIANCE";
    private const string On = "ON";
    private const string Protected = "Access Denied because object protected by object lock.";
    private static readonly XmlShape s_retention = XmlShape.Of(
        "Retention { Mode?=GOVERNANCE|COMPLIANCE RetainUntilDate?=time }"
    );
    private static readonly XmlShape s_hold = XmlShape.Of("LegalHold { Status=ON|OFF }");

    /// <summary>The settings of a new bucket that allows it.</summary>
    internal static BucketSettings Enable(BucketSettings settings)
    {
        settings = Set("versioning", S3Xml.Element("VersioningConfiguration", S3Xml.Element("Status", "Enabled")));
        return Set(Setting, S3Xml.Element("ObjectLockConfiguration", S3Xml.Element("ObjectLockEnabled", "Enabled")));

        BucketSettings Set(string name, XElement document) =>
            settings.With(name, SettingTable.Check(name, document, settings));
    }

    /// <summary>Checks the setting of a bucket.</summary>
    /// <exception cref="S3Exception">The default retention has no length, or the bucket keeps no versions.</exception>
    internal static void CheckSetting(XElement document, BucketSettings settings)
    {
        if (document.Descendants(S3Xml.Namespace + "DefaultRetention").FirstOrDefault() is { } rule)
        {
            string? days = S3Xml.Child(rule, "Days");
            string? years = S3Xml.Child(rule, "Years");
            if (days is null == years is null)
            {
                throw new S3Exception(S3Error.MalformedXml, "A default retention has either Days or Years.");
            }

            if (int.Parse(days ?? years!, CultureInfo.InvariantCulture) is < 1 or > 36_500)
            {
                throw new S3Exception(
                    new S3Error(
                        "InvalidRetentionPeriod",
                        400,
                        "Default retention period must be a positive integer value."
                    )
                );
            }
        }

        if (settings.Versioning != VersioningState.Enabled)
        {
            throw InvalidState("Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration");
        }
    }

    /// <summary>Checks a bucket's setting of versioning, which its object lock may need.</summary>
    /// <exception cref="S3Exception">Versioning cannot be suspended.</exception>
    internal static void CheckVersioning(XElement document, BucketSettings settings)
    {
        if (settings.Documents.ContainsKey(Setting) && S3Xml.Child(document, "Status") != "Enabled")
        {
            throw InvalidState(
                "An Object Lock configuration is present on this bucket, so the versioning state cannot be changed."
            );
        }

        if (settings.Documents.ContainsKey(ReplicationRule.Setting) && S3Xml.Child(document, "Status") != "Enabled")
        {
            throw InvalidState(
                "A replication configuration is present on this bucket, so the versioning state cannot be changed."
            );
        }
    }

    /// <summary>Whether the value of <see cref="EnabledHeader"/> or <see cref="BypassHeader"/> says yes.</summary>
    internal static bool IsAskedFor(string value) => value.Equals("true", StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether a request may remove or shorten what is under retention of mode GOVERNANCE: it asks for that,
    /// and has the permission.</summary>
    internal static bool Bypasses(BucketAccess access, BucketRecord bucket, ObjectEntry? entry = null) =>
        IsAskedFor(access.Says(BypassHeader)) && access.Grants(Permission.BypassGovernanceRetention, bucket, entry);

    /// <summary>What conditions may ask of the document of PutObjectRetention or PutObjectLegalHold.</summary>
    internal static async ValueTask<Dictionary<string, string>> FactsAsync(S3Call call)
    {
        XElement document = await ReadBodyAsync(call);
        return new Dictionary<string, string>
        {
            [ModeFact] = S3Xml.Child(document, "Mode") ?? "",
            [UntilFact] = Normalized(S3Xml.Child(document, "RetainUntilDate") ?? ""),
            [HoldFact] = S3Xml.Child(document, "Status") ?? "",
        };
    }

    /// <summary>Serves a request on the retention or the legal hold of a version.</summary>
    internal static async Task HandleAsync(
        ObjectChanges changes,
        S3Call call,
        BucketRecord bucket,
        string key,
        TimeProvider time
    )
    {
        if (call.Action is S3Action.GetObjectRetention or S3Action.GetObjectLegalHold)
        {
            ObjectEntry entry = await ObjectLookup.OpenAsync(changes.Index, call, bucket, key);
            ExpectEnabled(bucket);
            XElement? document = call.Action == S3Action.GetObjectRetention ? RetentionIn(entry) : HoldIn(entry);
            await S3Xml.WriteAsync(
                call.Context,
                200,
                document
                    ?? throw new S3Exception(
                        new S3Error(
                            "NoSuchObjectLockConfiguration",
                            404,
                            "The specified object does not have a ObjectLock configuration"
                        )
                    )
            );
            return;
        }

        // The index has the request judged before this runs, so a stranger learns nothing about the bucket.
        XElement wanted = await ReadBodyAsync(call);
        ObjectEntry Change(ObjectEntry entry)
        {
            ExpectEnabled(bucket);
            return call.Action == S3Action.PutObjectLegalHold
                ? entry with
                {
                    LegalHold = S3Xml.Child(wanted, "Status"),
                }
                : WithRetention(entry, wanted, Bypasses(call.Access, bucket, entry), time.Judge());
        }

        await changes.RewriteAsync(bucket, key, VersionId.Checked(call.Version), Change, call.Cancellation);
    }

    /// <summary>What the headers of a request that makes an object say, or else the retention that its bucket
    /// gives.</summary>
    /// <exception cref="S3Exception">The headers are wrong, or the bucket has no object lock.</exception>
    internal static (Retention? Retention, string? Hold) Of(S3Call call, BucketRecord bucket, DateTimeOffset now)
    {
        string mode = call.Header(ModeHeader);
        string until = call.Header(UntilHeader);
        string hold = call.Header(HoldHeader);
        if (mode.Length + until.Length + hold.Length > 0)
        {
            ExpectEnabled(bucket);
        }

        if (hold is not ("" or On or "OFF"))
        {
            throw new S3Exception(S3Error.InvalidArgument, "A legal hold is ON or OFF.");
        }

        Retention? retention = DefaultRetention.Of(bucket.Settings, now);
        if (mode.Length + until.Length > 0)
        {
            retention =
                mode is Governance or Compliance && Conditions.Date(until) is { } date
                    ? new Retention(mode, Future(date, now))
                    : throw new S3Exception(
                        S3Error.InvalidArgument,
                        $"{ModeHeader} is GOVERNANCE or COMPLIANCE, and goes with a time in {UntilHeader}."
                    );
        }

        return (retention, hold.Length > 0 ? hold : null);
    }

    /// <summary>Checks that a version may be removed.</summary>
    /// <exception cref="S3Exception">It is locked.</exception>
    internal static void ExpectRemovable(ObjectEntry entry, bool bypass, TimeProvider time)
    {
        if (entry.LegalHold == On)
        {
            throw new S3Exception(S3Error.AccessDenied, Protected);
        }

        if (entry.Retention is { } retention && !(bypass && retention.Mode == Governance))
        {
            ExpectEnded(retention, time.Judge());
        }
    }

    /// <summary>Tells in an answer's headers what is there of it, as far as the caller may know.</summary>
    internal static void Write(S3Call call, BucketRecord bucket, ObjectEntry entry)
    {
        foreach ((string name, string value) in HeadersOf(entry))
        {
            Permission needed = name == HoldHeader ? Permission.GetObjectLegalHold : Permission.GetObjectRetention;
            if (call.Access.Grants(needed, bucket, entry))
            {
                call.Response.Headers[name] = value;
            }
        }
    }

    /// <summary>The headers that lock a version as this one is.</summary>
    internal static IEnumerable<(string Name, string Value)> HeadersOf(ObjectEntry entry)
    {
        if (entry.Retention is { } retention)
        {
            yield return (ModeHeader, retention.Mode);
            yield return (UntilHeader, S3Xml.Time(retention.UntilUnixMilliseconds));
        }

        if (entry.LegalHold is { } hold)
        {
            yield return (HoldHeader, hold);
        }
    }

    private static S3Exception InvalidState(string message) => new(new S3Error("InvalidBucketState", 409, message));

    private static void ExpectEnded(Retention retention, TimeVerdict time)
    {
        if (retention.UntilUnixMilliseconds > time.Now.ToUnixTimeMilliseconds())
        {
            throw new S3Exception(S3Error.AccessDenied, Protected);
        }

        if (time.Doubt is { } doubt)
        {
            throw new S3Exception(S3Error.AccessDenied, $"{Protected} No retention ends now, because {doubt}.");
        }
    }

    private static void ExpectEnabled(BucketRecord bucket)
    {
        if (!bucket.Settings.Documents.ContainsKey(Setting))
        {
            throw new S3Exception(S3Error.InvalidRequest, "Bucket is missing Object Lock Configuration");
        }
    }

    private static long Future(DateTimeOffset date, DateTimeOffset now) =>
        date > now
            ? date.ToUnixTimeMilliseconds()
            : throw new S3Exception(S3Error.InvalidArgument, "The retain until date must be in the future!");

    private static XElement? RetentionIn(ObjectEntry entry) =>
        entry.Retention is { } retention
            ? S3Xml.Element(
                "Retention",
                S3Xml.Element("Mode", retention.Mode),
                S3Xml.Element("RetainUntilDate", S3Xml.Time(retention.UntilUnixMilliseconds))
            )
            : null;

    private static XElement? HoldIn(ObjectEntry entry) =>
        entry.LegalHold is { } hold ? S3Xml.Element("LegalHold", S3Xml.Element("Status", hold)) : null;

    private static async ValueTask<XElement> ReadBodyAsync(S3Call call) =>
        (call.Action == S3Action.PutObjectLegalHold ? s_hold : s_retention).Check(
            S3Xml.Parse(await call.Body.ReadAllAsync(64 << 10, call.Cancellation))
        );

    private static string Normalized(string date) =>
        Conditions.Date(date) is { } time ? S3Xml.Time(time.ToUnixTimeMilliseconds()) : "";

    private static ObjectEntry WithRetention(ObjectEntry entry, XElement document, bool bypass, TimeVerdict time)
    {
        string? mode = S3Xml.Child(document, "Mode");
        string? until = S3Xml.Child(document, "RetainUntilDate");
        if (mode is null != until is null)
        {
            throw new S3Exception(S3Error.MalformedXml);
        }

        Retention? wanted = mode is null ? null : new Retention(mode, Future(Conditions.Date(until!)!.Value, time.Now));
        if (entry.Retention is { } old)
        {
            bool prolongs = wanted?.Mode == old.Mode && wanted.UntilUnixMilliseconds >= old.UntilUnixMilliseconds;
            if (!prolongs && !(bypass && old.Mode == Governance))
            {
                ExpectEnded(old, time);
            }
        }

        return entry with
        {
            Retention = wanted,
        };
    }
}
