using Storage.S3.Backend;

namespace Storage.Simulation.Buckets;

/// <summary>What clients of all S3 gateways have asked for and were told. It outlives them.</summary>
/// <param name="ascends">Whether clients work their way up through the keys.</param>
internal sealed class BucketModel(bool ascends)
{
    /// <summary>A bucket without versions, whose index grows.</summary>
    public const string Plain = "plain";

    /// <summary>A bucket with versions and locks, whose index grows.</summary>
    public const string Versioned = "versioned";

    /// <summary>A bucket that is removed and made again and again.</summary>
    public const string Brief = "brief";

    private long _moment;
    private readonly Dictionary<string, int> _reached = [];

    public static IReadOnlyList<string> Buckets { get; } = [Plain, Versioned, Brief];

    public IReadOnlyList<KeyModel> Keys { get; } =
    [
        .. Buckets.SelectMany(bucket =>
            Enumerable
                .Range(
                    0,
                    bucket == Brief ? 2
                        : ascends ? 150
                        : 24
                )
                .Select(number => new KeyModel(bucket, ascends ? $"key{number:d3}" : $"key{number}"))
        ),
    ];

    public bool Ascends => ascends;

    public Vault Vault { get; } = new();

    /// <summary>The keys of the buckets' owner; null before there is one.</summary>
    public AccessKeyPair? Credentials { get; set; }

    /// <summary>A moment that is later than all before.</summary>
    public long Now() => ++_moment;

    /// <summary>The last keys that clients have reached, after they went on by some.</summary>
    public KeyModel[] Advance(string bucket, int keys)
    {
        KeyModel[] all = KeysOf(bucket);
        int end = _reached[bucket] = Math.Min(all.Length, _reached.GetValueOrDefault(bucket, 1) + keys);
        return all[Math.Max(0, end - 4)..end];
    }

    public KeyModel[] KeysOf(string bucket) => [.. Keys.Where(key => key.Bucket == bucket)];
}
