using Storage.S3.Backend;

namespace Storage.Simulation.Buckets;

/// <summary>What clients of all S3 gateways have asked for and were told. It outlives them.</summary>
internal sealed class BucketModel
{
    /// <summary>A bucket without versions, whose index grows.</summary>
    public const string Plain = "plain";

    /// <summary>A bucket with versions and locks, whose index grows.</summary>
    public const string Versioned = "versioned";

    /// <summary>A bucket that is removed and made again and again.</summary>
    public const string Brief = "brief";

    private long _moment;

    public static IReadOnlyList<string> Buckets { get; } = [Plain, Versioned, Brief];

    public IReadOnlyList<KeyModel> Keys { get; } =
    [
        .. Buckets.SelectMany(bucket =>
            Enumerable.Range(0, bucket == Brief ? 2 : 24).Select(number => new KeyModel(bucket, $"key{number}"))
        ),
    ];

    public Vault Vault { get; } = new();

    /// <summary>The keys of the buckets' owner; null before there is one.</summary>
    public AccessKeyPair? Credentials { get; set; }

    /// <summary>A moment that is later than all before.</summary>
    public long Now() => ++_moment;

    public KeyModel[] KeysOf(string bucket) => [.. Keys.Where(key => key.Bucket == bucket)];
}
