using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A part of a pool with volumes' names of its own, and limits for all of them together. The pool's directory has it
/// under <c>.namespace/NAME</c>: version u8, changes u64, most bytes i64, most volumes i64 (-1: no limit),
/// <see cref="Limits"/> (bytes).
/// </summary>
/// <param name="Pool">The pool.</param>
/// <param name="Name">Its name.</param>
/// <param name="MostBytes">What its volumes may have together, by their sizes; null for no limit.</param>
/// <param name="MostVolumes">How many volumes it may have; null for no limit.</param>
public sealed record VolumeNamespace(string Pool, string Name, long? MostBytes, long? MostVolumes)
{
    /// <summary>How the keys of all namespaces begin.</summary>
    public const string Keys = ".namespace/";

    private const byte FormatVersion = 1;

    /// <summary>Rises with each volume that comes in or grows: so of two who both find room, one looks again. It
    /// begins at a random multiple of 2^32.</summary>
    public ulong Changes { get; init; }

    /// <summary>Tells it from earlier and later namespaces of its name; 0 if it was made before level 6.</summary>
    public uint Serial => (uint)(Changes >> 32);

    /// <summary>How fast clients of all its volumes together may be.</summary>
    public VolumeLimits Limits { get; init; } = VolumeLimits.None;

    /// <summary>Its key in the pool's directory.</summary>
    public string Key => Keys + Name;

    /// <summary>As users write it: POOL/NAMESPACE.</summary>
    public override string ToString() => $"{Pool}/{Name}";

    internal byte[] Encode()
    {
        var writer = new WireWriter(32);
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Changes);
        writer.WriteInt64(MostBytes ?? -1);
        writer.WriteInt64(MostVolumes ?? -1);
        writer.WriteBytes(Limits.Packed);
        return writer.ToArray();
    }

    /// <exception cref="MalformedDataException">It is damaged, or of a later release.</exception>
    public static VolumeNamespace Decode(string pool, string key, ReadOnlySpan<byte> entry)
    {
        var reader = new WireReader(entry);
        reader.ReadVersion(FormatVersion, $"namespace {key} of pool {pool}");
        ulong changes = reader.ReadUInt64();
        long bytes = reader.ReadInt64();
        long volumes = reader.ReadInt64();
        var limits = VolumeLimits.Decode(new VolumeName(pool, key), reader.ReadBytes().ToArray());
        reader.ExpectEnd();
        return new VolumeNamespace(pool, key[Keys.Length..], bytes < 0 ? null : bytes, volumes < 0 ? null : volumes)
        {
            Changes = changes,
            Limits = limits,
        };
    }
}

/// <summary>A namespace, and what is in it.</summary>
/// <param name="Namespace">The namespace.</param>
/// <param name="Volumes">Its volumes.</param>
/// <param name="Bytes">Their sizes together; what they take may be less.</param>
public sealed record NamespaceUsage(VolumeNamespace Namespace, int Volumes, long Bytes);
