using Storage.Simulation.Running;

namespace Storage.Simulation.Buckets;

/// <summary>A request that puts or deletes a key. Moments are those of <see cref="BucketModel.Now"/>; the highest
/// stands for "not yet", or for an answer that never came.</summary>
internal sealed class KeyWrite(long begun, string? digest)
{
    public long Begun => begun;

    /// <summary>MD5 of its content, which no other write has; null for a delete.</summary>
    public string? Digest => digest;

    /// <summary>What lists call its content.</summary>
    public string? ETag { get; init; }

    /// <summary>It was put under a legal hold.</summary>
    public bool IsHeld { get; init; }

    /// <summary>When it was acknowledged, or first seen.</summary>
    public long Ended { get; set; } = long.MaxValue;

    /// <summary>Its version, once that is known.</summary>
    public string? Version { get; set; }

    public long RemovalBegun { get; set; } = long.MaxValue;

    public long RemovalEnded { get; set; } = long.MaxValue;

    public override string ToString() =>
        $"{ETag ?? "delete"} {Version} [{Begun}, {Text(Ended)}], removed [{Text(RemovalBegun)}, {Text(RemovalEnded)}]";

    private static string Text(long moment) => moment == long.MaxValue ? "-" : $"{moment}";
}

/// <summary>All writes of one key, and what requests may therefore see of it.</summary>
internal sealed class KeyModel(string bucket, string name)
{
    public string Bucket => bucket;

    public string Name => name;

    public string Path => $"/{bucket}/{name}";

    /// <summary>Those that were not refused. The first stands for the time when there was nothing.</summary>
    public List<KeyWrite> Writes { get; } = [new(0, null) { Ended = 0 }];

    /// <summary>A request has found some content to be the object, or no object.</summary>
    /// <param name="content">Its digest or entity tag; null for no object.</param>
    /// <param name="from">When the request began.</param>
    /// <param name="until">When it ended: now.</param>
    /// <exception cref="SimulationFailedException">That was not so at any moment in between.</exception>
    public void SeeObject(string? content, long from, long until)
    {
        long newest = Writes.Where(write => Stands(write, from)).Max(write => write.Begun);
        KeyWrite[] possible =
        [
            .. Writes.Where(write =>
                (write.Digest == content || write.ETag == content) && write.Ended >= newest && write.RemovalEnded > from
            ),
        ];
        Expect(possible.Length > 0, $"is {content ?? "missing"} in [{from}, {until}]");
        if (possible is [{ } only])
        {
            only.Ended = Math.Min(only.Ended, until);
        }
    }

    /// <summary>A request has listed the versions, the newest first; a delete marker has no entity tag.</summary>
    /// <exception cref="SimulationFailedException">One is missing, too many, or out of order.</exception>
    public void SeeVersions(IReadOnlyList<(string Version, string? ETag)> listed, long from, long until)
    {
        string list = $"in [{from}, {until}]: {string.Join(", ", listed)}";
        var seen = new List<KeyWrite>();
        foreach ((string version, string? tag) in listed)
        {
            KeyWrite? write = Writes.Find(one => tag is null ? one.Version == version : one.ETag == tag);
            if (write is null)
            {
                bool mayBeUnanswered = tag is null && Writes.Skip(1).Any(one => one is { ETag: null, Version: null });
                Expect(mayBeUnanswered, $"has the version {version} that nobody wrote {list}");
                continue;
            }

            Expect(!seen.Contains(write) && (write.Version ??= version) == version, $"has {write} twice {list}");
            Expect(write.RemovalEnded > from, $"has the removed {write} {list}");
            Expect(seen.TrueForAll(newer => newer.Ended > write.Begun), $"has {write} behind an older one {list}");
            write.Ended = Math.Min(write.Ended, until);
            seen.Add(write);
        }

        foreach (KeyWrite write in Writes.Except(seen))
        {
            Expect(!Stands(write, from) || write is { ETag: null, Version: null }, $"lacks {write} {list}");
        }
    }

    /// <exception cref="SimulationFailedException">The condition does not hold.</exception>
    public void Expect(bool condition, string otherwise)
    {
        if (!condition)
        {
            throw new SimulationFailedException($"{Path} {otherwise}; its writes:\n{string.Join('\n', Writes)}");
        }
    }

    // It was there from that moment on, as the object or an older version.
    private static bool Stands(KeyWrite write, long from) => write.Ended < from && write.RemovalBegun == long.MaxValue;
}
