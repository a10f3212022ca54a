using System.Collections.Concurrent;
using System.Text;
using System.Text.Json.Serialization;
using System.Xml.Linq;
using Storage.S3.Buckets;

namespace Storage.S3.Settings;

/// <summary>Whether a bucket keeps the versions of its objects.</summary>
internal enum VersioningState
{
    /// <summary>It never did: each object has the version <c>null</c>.</summary>
    Never,

    /// <summary>Each write makes a version.</summary>
    Enabled,

    /// <summary>It did: writes replace the version <c>null</c>, and others stay.</summary>
    Suspended,
}

/// <summary>
/// What was set on a bucket. It is kept with the bucket's record and never changed in place: a change makes a new
/// revision, which the bucket's index shards name too, so every gateway notices (<see cref="BucketShards"/>).
/// A setting is the document that a client sent, checked; <see cref="SettingTable"/> has the list.
/// </summary>
internal sealed class BucketSettings
{
    /// <summary>Of a bucket on which nothing was ever set.</summary>
    internal static readonly BucketSettings None = new();

    private readonly ConcurrentDictionary<string, object> _read = new(StringComparer.Ordinal);
    private VersioningState? _versioning;

    /// <summary>Occurs once; empty if nothing was changed since the bucket was made.</summary>
    public string Revision { get; init; } = "";

    /// <summary>Documents by the name of the sub-resource that they are set by (<c>tagging</c>, <c>policy</c>,
    /// …).</summary>
    public IReadOnlyDictionary<string, string> Documents { get; init; } = new Dictionary<string, string>();

    /// <summary>Whether changes of keys are noted in their shards, since those are being copied
    /// (<see cref="Resharder"/>).</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool LogsChanges { get; init; }

    /// <summary>The generations of the ranges that are being copied; null if all are, or none.</summary>
    public int[]? CopiedRanges { get; init; }

    /// <summary>The revision that shards name unless they are being copied; null for <see cref="Revision"/>. With it,
    /// resharding one range changes no shard of another range.</summary>
    public string? ShardRevision { get; init; }

    /// <summary>The ranges that were cut (<see cref="Resharder"/>): their generations, each with the number of entries
    /// that it had then. Null if there never was one.</summary>
    public IReadOnlyDictionary<int, long>? CutRanges { get; init; }

    /// <summary>Whether the counters of the shards say what the bucket stores (<see cref="ShardCounters"/>).</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsCounted { get; init; }

    /// <summary>Names the count of the index that is under way (<see cref="BucketRecount"/>); else null.</summary>
    public string? CountId { get; init; }

    /// <summary>Whether each change adds to the counters of its shard.</summary>
    internal bool KeepsCounters => IsCounted || CountId is not null;

    /// <summary>Whether the bucket keeps versions.</summary>
    internal VersioningState Versioning =>
        _versioning ??= Document("versioning")?.Element(Protocol.S3Xml.Namespace + "Status")?.Value switch
        {
            "Enabled" => VersioningState.Enabled,
            "Suspended" => VersioningState.Suspended,
            _ => VersioningState.Never,
        };

    /// <summary>What a shard of a bucket with these settings says while it takes objects. A shard of a cut range
    /// says so for good, which makes it refuse every gateway that still takes its range for longer.</summary>
    internal byte[] StateOf(string shard)
    {
        string revision = ShardRevision is null || IsCopied(shard) ? Revision : ShardRevision;
        string state = revision.Length == 0 ? "open" : "open " + revision;
        bool isCut = CutRanges?.ContainsKey(IndexLayout.GenerationOf(shard)) == true;
        return Encoding.UTF8.GetBytes(isCut ? state + ", cut" : state);
    }

    /// <summary>Whether a shard is being copied, so that each change has to leave a note in it.</summary>
    internal bool IsCopied(string shard) =>
        LogsChanges && (CopiedRanges is null || CopiedRanges.Contains(IndexLayout.GenerationOf(shard)));

    /// <summary>The same settings with one document replaced, or removed if it is null.</summary>
    internal BucketSettings With(string name, string? document)
    {
        var documents = new Dictionary<string, string>(Documents);
        documents.Remove(name);
        if (document is not null)
        {
            documents.Add(name, document);
        }

        return Copy(Revision, ShardRevision, documents, IsCounted, CountId);
    }

    /// <summary>The same settings as another revision, which all shards have to name.</summary>
    internal BucketSettings As(string revision) => Copy(revision, null, Documents, IsCounted, CountId);

    /// <summary>The same as another revision, in which a count of the index begins or has ended.</summary>
    /// <param name="revision">The revision.</param>
    /// <param name="countId">The count that begins; null if the counters are right from now on.</param>
    internal BucketSettings WithCount(string revision, string? countId) =>
        Copy(revision, null, Documents, IsCounted || countId is null, countId);

    /// <summary>The same as another revision, in which copying of the index begins or has ended.</summary>
    /// <param name="revision">The revision.</param>
    /// <param name="copied">The generations of the ranges that are copied from now on; null for none.</param>
    /// <param name="cut">The new <see cref="CutRanges"/>; null if they stay.</param>
    internal BucketSettings WithCopy(string revision, int[]? copied, IReadOnlyDictionary<int, long>? cut = null) =>
        new()
        {
            Revision = revision,
            Documents = Documents,
            LogsChanges = copied is not null,

            // Gateways of release 1.3 know neither of these two, and serve no bucket with counters.
            CopiedRanges = KeepsCounters ? copied : null,
            ShardRevision = KeepsCounters ? ShardRevision ?? Revision : null,
            CutRanges = cut ?? CutRanges,
            IsCounted = IsCounted,
            CountId = CountId,
        };

    /// <summary>A setting's XML, or null if it is not set.</summary>
    internal XElement? Document(string name) =>
        Documents.TryGetValue(name, out string? text) ? StoredXml.Parse(text) : null;

    /// <summary>What a setting means, worked out once.</summary>
    /// <param name="name">The setting.</param>
    /// <param name="read">Reads its text.</param>
    /// <returns>Null if it is not set.</returns>
    internal T? Read<T>(string name, Func<string, T> read)
        where T : class =>
        Documents.TryGetValue(name, out string? text) ? (T)_read.GetOrAdd(name, _ => read(text)) : null;

    private BucketSettings Copy(
        string revision,
        string? shardRevision,
        IReadOnlyDictionary<string, string> documents,
        bool isCounted,
        string? countId
    ) =>
        new()
        {
            Revision = revision,
            ShardRevision = shardRevision,
            Documents = documents,
            LogsChanges = LogsChanges,
            CopiedRanges = CopiedRanges,
            CutRanges = CutRanges,
            IsCounted = isCounted,
            CountId = countId,
        };
}
