using Storage.S3.Access;
using Storage.S3.Backend;

namespace Storage.S3.Protocol;

/// <summary>What a request's path names.</summary>
internal enum S3Scope
{
    Service,
    Bucket,
    Key,
}

/// <summary>What has to be known before a request can be judged.</summary>
internal enum JudgedBy
{
    /// <summary>The bucket's record.</summary>
    Bucket,

    /// <summary>The caller alone: there is no bucket yet.</summary>
    Account,

    /// <summary>The object's entry, whose owner, list and tags count.</summary>
    Object,

    /// <summary>The upload that the request continues.</summary>
    Upload,

    /// <summary>The request's document: each key in it is judged as a request of its own.</summary>
    EachKey,

    /// <summary>The bucket's record, which the handler opens itself as its first step.</summary>
    Handler,
}

/// <summary>Serves a request that was allowed.</summary>
/// <param name="handlers">The gateway's parts.</param>
/// <param name="call">The request.</param>
/// <param name="bucket">Its bucket; null for the operations that are judged by the account or by their handler.</param>
/// <param name="key">Its key, or empty.</param>
internal delegate Task Handler(OperationHandlers handlers, S3Call call, BucketRecord bucket, string key);

/// <summary>Reads what conditions of policies may ask of a request and its headers do not say plainly.</summary>
/// <returns>Values by condition keys in lower case.</returns>
internal delegate ValueTask<Dictionary<string, string>> FactReader(S3Call call);

/// <summary>All about one operation: how it is recognised, what it may carry, who may use it and what serves
/// it.</summary>
/// <param name="Action">The operation.</param>
/// <param name="Method">HTTP method.</param>
/// <param name="Scope">What the path names.</param>
/// <param name="Selectors">Query parameters, <c>name=value</c> or headers that must be there and tell it from others of
/// the same method.</param>
/// <param name="Needs">Permissions without which it is refused.</param>
/// <param name="Serve">Serves it.</param>
internal sealed record ServedOperation(
    S3Action Action,
    string Method,
    S3Scope Scope,
    string[] Selectors,
    Need[] Needs,
    Handler Serve
)
{
    /// <summary>Query parameters that it may have besides.</summary>
    internal string[] Parameters { get; init; } = [];

    /// <summary>Headers that ask something of it, and are served; <c>*</c> at the end stands for any rest.</summary>
    internal string[] Headers { get; init; } = [];

    /// <summary>Permissions that it needs on the source of a copy.</summary>
    internal Need[] SourceNeeds { get; init; } = [];

    /// <summary>Permissions with which it shows or does more: <see cref="BucketAccess.Grants"/>.</summary>
    internal Permission[] Optional { get; init; } = [];

    /// <summary>What has to be known before it can be judged.</summary>
    internal JudgedBy JudgedBy { get; init; }

    /// <summary>Reads further facts for conditions before it is judged; or null.</summary>
    internal FactReader? Facts { get; init; }

    /// <summary>It works on the bucket's index, which tells if the gateway's copy of the bucket's record is too old.
    /// Other operations read the record anew.</summary>
    internal bool UsesIndex { get; init; }

    /// <summary>The value of <c>s3:ObjectCreationOperation</c>: true if it puts an object in place, false if it only
    /// prepares that; null for operations that do neither.</summary>
    internal bool? CreatesObject { get; init; }
}
