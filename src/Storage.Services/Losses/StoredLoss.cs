using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3.Buckets;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A range of a stored object that cannot be read, as its PG reports it, and what users call it.</summary>
/// <param name="Pg">The PG.</param>
/// <param name="Pool">The pool that users see.</param>
/// <param name="Name">The object.</param>
/// <param name="IsGivenUp">Whether the range is lost, and not only unfound.</param>
/// <param name="Snapshots">The snapshots that show this version: after one id, and up to another.</param>
/// <param name="From">The first byte.</param>
/// <param name="To">The byte behind the last one; <see cref="long.MaxValue"/> if the length is not known.</param>
internal sealed record StoredLoss(
    string Pg,
    PoolInfo Pool,
    string Name,
    bool IsGivenUp,
    (ulong After, ulong UpTo) Snapshots,
    long From,
    long To
)
{
    /// <summary>Whether it is the live object, and no clone.</summary>
    public bool IsLive => Snapshots.UpTo == ObjectId.NoSnapshot;

    /// <summary>Whether the bytes can be read, but lack acknowledged writes.</summary>
    public bool IsOutdated { get; init; }

    /// <summary>Reads the answer of <c>pg list-inconsistent</c>. Older OSDs list nothing.</summary>
    public static IEnumerable<StoredLoss> Parse(string pg, PoolInfo pool, JsonNode answer) =>
        from entry in answer["lost"]?.AsArray() ?? []
        from range in entry["ranges"]!.AsArray()
        let offset = (long)range["offset"]!
        select new StoredLoss(
            pg,
            pool,
            (string)entry["object"]!,
            (bool)entry["given_up"]!,
            ((ulong)entry["after_snapshot"]!, (ulong?)entry["snapshot"] ?? ObjectId.NoSnapshot),
            offset,
            offset + (long?)range["length"] ?? long.MaxValue
        )
        {
            IsOutdated = (bool?)entry["outdated"] == true,
        };

    public Loss AsObject() => Describe("object", "", From, To);

    /// <summary>For a volume that has lost its header, without which none of it can be read.</summary>
    public Loss AsWholeVolume(VolumeName name) => Describe("volume", name.ToString(), 0, long.MaxValue);

    /// <summary>A row for the volume and for each snapshot that has these bytes.</summary>
    public List<Loss> InVolume(VolumeInfo volume)
    {
        if (LostRangeRepair.IndexOf(Name, volume) is not { } index)
        {
            return [Describe("object_map", volume.Name.ToString(), From, To)];
        }

        var losses = new List<Loss>();
        IEnumerable<(VolumeName Name, long Size)> images = volume
            .Snapshots.All.Where(snapshot => snapshot.Id > Snapshots.After && snapshot.Id <= Snapshots.UpTo)
            .Select(snapshot => (volume.Name with { Snapshot = snapshot.FormerName }, snapshot.Size));
        foreach ((VolumeName name, long size) in IsLive ? images.Prepend((volume.Name, volume.Size)) : images)
        {
            long start = index * volume.ObjectSize;
            (long from, long to) = (start + From, Math.Min(size, start + Math.Min(To, volume.ObjectSize)));
            losses.AddRange(VolumeLosses.RowsOf(this, new RangeReader(name, false, volume.DataOffset, from, to)));
        }

        return losses.Count > 0 ? losses : [Describe("outside_volume", volume.Name.ToString(), From, To)];
    }

    public Loss InBucket(ChunkOwner owner)
    {
        // Behind the data lie the tags without which none of an encrypted chunk can be trusted.
        (long from, long to) = To > owner.Length ? (0, owner.Length) : (From, To);
        Loss loss = Describe("bucket", "", owner.Offset + from, owner.Offset + to);
        (loss.Bucket, loss.Key, loss.VersionId) = (owner.Bucket, owner.Key, owner.VersionId ?? "");
        return loss;
    }

    private Loss Describe(string kind, string volume, long from, long to)
    {
        var loss = new Loss
        {
            Kind = kind,
            State =
                IsOutdated ? "outdated"
                : IsGivenUp ? "lost"
                : "unfound",
            Volume = volume,
            Offset = from,
            Pool = Pool.Name,
            Pg = Pg,
            Object = Name,
        };
        if (to != long.MaxValue)
        {
            loss.Length = to - from;
        }

        return loss;
    }
}
