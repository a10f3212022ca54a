using System.Globalization;

namespace Storage.Machine.Disks;

/// <summary>What a partition holds of an OSD.</summary>
public enum PartRole
{
    /// <summary>The store's <c>block</c>.</summary>
    Data,

    /// <summary>An ext4 file system with the store's <c>db</c>.</summary>
    Database,

    /// <summary>The store's <c>journal</c>, on a fast device.</summary>
    Journal,
}

/// <summary>An entry of a GPT. That of an OSD says all that is needed to find the OSD without mounting anything: its
/// type is the role, its name is <c>UUID.GENERATION</c>, and its own id begins like the cluster's.</summary>
/// <param name="Number">From 1.</param>
/// <param name="Start">Its first byte.</param>
/// <param name="Bytes">Its length.</param>
/// <param name="Type">The type's id.</param>
/// <param name="Id">Its own id.</param>
/// <param name="Name">At most 36 characters.</param>
public sealed record Partition(int Number, long Start, long Bytes, Guid Type, Guid Id, string Name)
{
    /// <summary>The generation of a copy that is not complete yet.</summary>
    public const int Unfinished = 0;

    /// <summary>The highest generation for which a name has room.</summary>
    public const int LastGeneration = 999;

    private const int ClusterPrefix = 8;
    private const string EncryptedFlag = "GUID:48";

    private static readonly Guid[] s_types =
    [
        new("e3b1c5a4-7d52-4c6e-9f08-5354d0da7a01"),
        new("e3b1c5a4-7d52-4c6e-9f08-5354d0da7a02"),
        new("e3b1c5a4-7d52-4c6e-9f08-5354d0da7a03"),
    ];

    /// <summary>Its flags, as sfdisk writes them; OSDs set only that of <see cref="IsEncrypted"/>.</summary>
    public string Attributes { get; init; } = "";

    /// <summary>Whether an OSD's partition is a LUKS2 container, which bit 48 of its flags says.</summary>
    public bool IsEncrypted => Role is not null && Attributes.Split(' ').Contains(EncryptedFlag);

    /// <summary>The bytes that the OSD can use.</summary>
    public long ContentBytes => Bytes - (IsEncrypted ? CryptDevices.HeaderBytes : 0);

    /// <summary>The offset of the first byte behind it.</summary>
    public long End => Start + Bytes;

    /// <summary>Null for a partition of another program.</summary>
    public PartRole? Role => Array.IndexOf(s_types, Type) is >= 0 and var role ? (PartRole)role : null;

    /// <summary>The OSD's uuid; null for a partition of another program.</summary>
    public Guid? Store => Role is null ? null : StoreIn(Name);

    /// <summary>Counts up when a database moves to another device, so that the newer of two copies is used.</summary>
    public int Generation => GenerationIn(Name);

    /// <summary>A new partition of an OSD, which has no number or place yet.</summary>
    public static Partition Of(Guid cluster, Guid store, PartRole role, long bytes, int generation = 1) =>
        new(
            0,
            0,
            bytes,
            s_types[(int)role],
            new Guid(cluster.ToString()[..ClusterPrefix] + Guid.NewGuid().ToString()[ClusterPrefix..]),
            NameOf(store, generation)
        );

    /// <summary>The same entry, for a container or for plain content.</summary>
    public Partition WithEncryption(bool isEncrypted) => this with { Attributes = isEncrypted ? EncryptedFlag : "" };

    /// <summary>Whether its id begins with the same 8 digits as the cluster's.</summary>
    public bool IsOfCluster(Guid cluster) => Id.ToString()[..ClusterPrefix] == cluster.ToString()[..ClusterPrefix];

    /// <summary>The same entry, named for another generation of its store. It must be an OSD's.</summary>
    public Partition WithGeneration(int generation) => this with { Name = NameOf(Store!.Value, generation) };

    internal static Guid? StoreIn(string name) => Guid.TryParseExact(name.Split('.')[0], "N", out Guid id) ? id : null;

    internal static int GenerationIn(string name) =>
        name.Split('.') is [_, var text] && int.TryParse(text, NumberStyles.None, null, out int number)
            ? number
            : Unfinished;

    private static string NameOf(Guid store, int generation) =>
        string.Create(CultureInfo.InvariantCulture, $"{store:N}.{generation}");
}
