using System.Globalization;
using Microsoft.AspNetCore.Http;
using Storage.S3.Backend;

namespace Storage.S3.Protocol;

/// <summary>Conditions on reads and on the sources of copies (RFC 9110 §13), as S3 applies them.</summary>
internal static class Conditions
{
    /// <summary>Evaluates the conditions of a read.</summary>
    /// <returns>304 or 412 if the request must not be carried out, else null.</returns>
    internal static int? Evaluate(HttpRequest request, string etag, DateTimeOffset modified)
    {
        string ifMatch = request.Headers.IfMatch.ToString();
        string ifNoneMatch = request.Headers.IfNoneMatch.ToString();
        if (ifMatch.Length > 0)
        {
            if (!EntityTags.MatchStrongly(ifMatch, etag))
            {
                return 412;
            }
        }
        else if (Date(request.Headers.IfUnmodifiedSince.ToString()) is { } unmodified && Whole(modified) > unmodified)
        {
            return 412;
        }

        if (ifNoneMatch.Length > 0)
        {
            return EntityTags.MatchWeakly(ifNoneMatch, etag) ? 304 : null;
        }

        return Date(request.Headers.IfModifiedSince.ToString()) is { } since && Whole(modified) <= since ? 304 : null;
    }

    /// <summary>Whether If-Range lets the Range header count: it is missing, or names this very content.</summary>
    internal static bool AllowsRange(HttpRequest request, string etag, DateTimeOffset modified)
    {
        string ifRange = request.Headers.IfRange.ToString();
        return ifRange.Length == 0
            || (Date(ifRange) is { } date ? Whole(modified) == date : EntityTags.MatchStrongly(ifRange, etag));
    }

    /// <summary>Evaluates the x-amz-copy-source-if- conditions.</summary>
    internal static bool EvaluateCopySource(HttpRequest request, string etag, DateTimeOffset modified)
    {
        string ifMatch = request.Headers["x-amz-copy-source-if-match"].ToString();
        string ifNoneMatch = request.Headers["x-amz-copy-source-if-none-match"].ToString();
        string ifModifiedSince = request.Headers["x-amz-copy-source-if-modified-since"].ToString();
        string ifUnmodifiedSince = request.Headers["x-amz-copy-source-if-unmodified-since"].ToString();
        if (
            ifMatch.Length > 0
                ? !EntityTags.MatchStrongly(ifMatch, etag)
                : Date(ifUnmodifiedSince) is { } unmodified && Whole(modified) > unmodified
        )
        {
            return false;
        }

        return ifNoneMatch.Length > 0
            ? !EntityTags.MatchWeakly(ifNoneMatch, etag)
            : !(Date(ifModifiedSince) is { } since && Whole(modified) <= since);
    }

    internal static DateTimeOffset? Date(string text) =>
        DateTimeOffset.TryParse(
            text,
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out DateTimeOffset date
        )
            ? date
            : null;

    // HTTP dates have whole seconds.
    private static DateTimeOffset Whole(DateTimeOffset time) =>
        DateTimeOffset.FromUnixTimeSeconds(time.ToUnixTimeSeconds());
}

/// <summary>What a write or a removal asks of the object that stands under its key. Judged before the body is read, and
/// again in the commit.</summary>
/// <param name="IfMatch">Entity tags of which the object must have one; <c>*</c> for any object; empty for no such
/// condition.</param>
/// <param name="IfNoneMatch">Entity tags of which the object may have none; <c>*</c> if there may be no object; empty
/// for no such condition.</param>
internal readonly record struct WriteCondition(string IfMatch, string IfNoneMatch)
{
    internal static readonly WriteCondition None = new("", "");

    internal bool IsNone => IfMatch.Length == 0 && IfNoneMatch.Length == 0;

    internal static WriteCondition Of(HttpRequest request) =>
        new(request.Headers.IfMatch.ToString(), request.Headers.IfNoneMatch.ToString());

    /// <summary>Judges the object that is there.</summary>
    /// <param name="current">Its entity tag, or null if there is none.</param>
    /// <exception cref="S3Exception">The condition does not hold.</exception>
    internal void Judge(string? current)
    {
        if (IfMatch.Length > 0)
        {
            if (current is null)
            {
                throw new S3Exception(S3Error.NoSuchKey);
            }

            if (!EntityTags.MatchStrongly(IfMatch, current))
            {
                throw Failed("If-Match");
            }
        }

        if (IfNoneMatch.Length > 0 && current is not null && EntityTags.MatchWeakly(IfNoneMatch, current))
        {
            throw Failed("If-None-Match");
        }
    }

    internal static S3Exception Failed(string condition) =>
        new(S3Error.PreconditionFailed) { Details = [("Condition", condition)] };
}

/// <summary>What a removal asks of what it removes.</summary>
/// <param name="IfMatch">Entity tags of which it must have one; <c>*</c> for any; empty for no such condition.</param>
/// <param name="IfModified">When it must have been changed last, to the second; or null.</param>
/// <param name="IfSize">Bytes it must have; or null.</param>
internal readonly record struct RemovalCondition(string IfMatch, DateTimeOffset? IfModified, long? IfSize)
{
    internal static readonly RemovalCondition None = new("", null, null);

    /// <summary>Reads a condition as it stands in headers or in a document.</summary>
    /// <exception cref="S3Exception">The time is none, or the size no number.</exception>
    internal static RemovalCondition Of(string ifMatch, string modified, string size)
    {
        DateTimeOffset? time = Conditions.Date(modified);
        bool hasSize = long.TryParse(size, NumberStyles.None, CultureInfo.InvariantCulture, out long bytes);
        return (modified.Length > 0 && time is null) || (size.Length > 0 && !hasSize)
            ? throw new S3Exception(
                S3Error.InvalidArgument,
                "A condition on the last change is a time, and one on the size a number."
            )
            : new RemovalCondition(ifMatch, time, hasSize ? bytes : null);
    }

    /// <summary>Judges what is there.</summary>
    /// <exception cref="S3Exception">The condition does not hold.</exception>
    internal void Judge(ObjectEntry? current)
    {
        if (current is null)
        {
            // Of several clients that remove one object by its tag, only one may hear of a success. Clients of Ceph
            // expect a success for a star, and for a word that no object could have as its tag.
            if (EntityTags.NamesAnObject(IfMatch))
            {
                throw new S3Exception(S3Error.NoSuchKey);
            }

            return;
        }

        if (IfMatch.Length > 0 && !EntityTags.MatchStrongly(IfMatch, current.ETag))
        {
            throw WriteCondition.Failed("If-Match");
        }

        if (IfModified is { } time && time.ToUnixTimeSeconds() != current.ModifiedUnixMilliseconds / 1000)
        {
            throw WriteCondition.Failed("x-amz-if-match-last-modified-time");
        }

        if (IfSize is { } size && size != current.Size)
        {
            throw WriteCondition.Failed("x-amz-if-match-size");
        }
    }
}

/// <summary>Compares a header's entity tags with an object's (RFC 9110 §8.8.3.2). Tags without quotes are taken too, as
/// S3 does.</summary>
internal static class EntityTags
{
    private const int Md5Digits = 32;

    internal static bool MatchStrongly(string header, string etag) => Match(header, etag, weakly: false);

    internal static bool MatchWeakly(string header, string etag) => Match(header, etag, weakly: true);

    /// <summary>Whether a header has a tag in quotes, or one that begins with an MD5 as ours do.</summary>
    internal static bool NamesAnObject(string header) =>
        header.Contains('"', StringComparison.Ordinal)
        || (header.Length >= Md5Digits && header[..Md5Digits].All(char.IsAsciiHexDigit));

    private static bool Match(string header, string etag, bool weakly)
    {
        foreach (string part in header.Split(','))
        {
            string tag = part.Trim();
            if (tag.StartsWith("W/", StringComparison.Ordinal))
            {
                if (!weakly)
                {
                    continue;
                }

                tag = tag[2..];
            }

            if (tag == "*" || tag.Trim('"') == etag)
            {
                return true;
            }
        }

        return false;
    }
}
