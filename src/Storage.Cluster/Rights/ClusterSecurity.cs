using System.Collections.Immutable;
using Storage.Wire;

namespace Storage.Cluster;

/// <summary>How connections are protected. The numbers stand in maps.</summary>
public enum NetworkMode : byte
{
    /// <summary>Not at all: the cluster has no authority.</summary>
    Plain,

    /// <summary>On the way to being secure: TLS between those that have an identity, plain text with the
    /// rest.</summary>
    Mixed,

    /// <summary>Authenticated and encrypted.</summary>
    Secure,

    /// <summary>Authenticated and safe from changes, but readable.</summary>
    IntegrityOnly,
}

/// <summary>Network modes as operators write them.</summary>
public static class NetworkModes
{
    private static readonly string[] s_names = ["plain", "mixed", "secure", "signed"];

    /// <summary>Names a mode.</summary>
    /// <param name="mode">The mode.</param>
    /// <returns>One word.</returns>
    public static string NameOf(NetworkMode mode) => s_names[(int)mode];

    /// <summary>Finds a mode.</summary>
    /// <param name="name">Its name.</param>
    /// <returns>Null if there is none of that name.</returns>
    public static NetworkMode? Find(string name) =>
        Array.IndexOf(s_names, name) is >= 0 and var index ? (NetworkMode)index : null;
}

/// <summary>The part of the map that says who may do what. Immutable, and the same object in each map that leaves it as
/// it is. Holds no secret.</summary>
public sealed record ClusterSecurity
{
    /// <summary>Of a cluster without an authority.</summary>
    public static ClusterSecurity None { get; } = new();

    /// <summary>How connections are protected.</summary>
    public NetworkMode Mode { get; init; }

    /// <summary>Fingerprint of the certificate of the authority that signs; empty if there is none.</summary>
    public string Authority { get; init; } = "";

    /// <summary>Which authorities are trusted, once the first one has been replaced or is being replaced.</summary>
    public AuthorityReplacement Replacement { get; init; } = AuthorityReplacement.Never;

    /// <summary>Nodes and clients by name.</summary>
    public ImmutableSortedDictionary<string, Entity> Entities { get; init; } =
        ImmutableSortedDictionary.Create<string, Entity>(StringComparer.Ordinal);

    /// <summary>Tokens by the fingerprints of their secrets.</summary>
    public ImmutableSortedDictionary<string, TokenInfo> Tokens { get; init; } =
        ImmutableSortedDictionary.Create<string, TokenInfo>(StringComparer.Ordinal);

    /// <summary>Whether everybody has to prove who he is.</summary>
    public bool IsEnforced => Mode >= NetworkMode.Secure;

    /// <summary>Whether anybody has one. A cluster in plain text has only users of its dashboard.</summary>
    public bool HasCertificates => Entities.Values.Any(entity => !entity.HasPassword);

    /// <summary>Adds or replaces an entity.</summary>
    /// <param name="entity">Its record.</param>
    /// <returns>The changed copy.</returns>
    public ClusterSecurity With(Entity entity) => this with { Entities = Entities.SetItem(entity.Name, entity) };

    /// <summary>The identities of a node's OSDs and gateways.</summary>
    public IEnumerable<Entity> DaemonsOf(string node) => Entities.Values.Where(entity => entity.Node == node);

    /// <summary>Withdraws an entity, and with a node the identities of its daemons.</summary>
    public ClusterSecurity Without(string name) =>
        this with
        {
            Entities = Entities.Remove(name).RemoveRange(DaemonsOf(name).Select(daemon => daemon.Name)),
        };

    /// <summary>Lets capabilities follow a pool that is renamed, so that its clients go on.</summary>
    /// <param name="from">Its old name.</param>
    /// <param name="to">Its new one.</param>
    /// <returns>The changed copy.</returns>
    public ClusterSecurity WithPoolRenamed(string from, string to) =>
        from == to ? this : WithOtherPool(item => item.Pool == from, to);

    /// <summary>Lets the capabilities that name a namespace lead nowhere. They are not dropped, because an identity
    /// has at least one.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="name">The namespace.</param>
    /// <returns>The changed copy.</returns>
    public ClusterSecurity WithoutNamespace(string pool, string name) =>
        WithOtherPool(item => item.Pool == pool && item.Namespace == name, TrashMark.AliasOf(0));

    /// <summary>Packs what has changed.</summary>
    /// <param name="before">Since this; <see cref="None"/> for everything.</param>
    /// <returns>Mode u8, authority, then entities and tokens: count i32; name, whether it is there, its record. Empty
    /// if nothing has.</returns>
    public byte[] ChangesSince(ClusterSecurity before)
    {
        if (this == before)
        {
            return [];
        }

        var writer = new WireWriter();
        writer.WriteByte((byte)Mode);
        writer.WriteString(Authority);
        WriteChanges(writer, before.Entities, Entities, entity => entity.Encode(writer));
        WriteChanges(writer, before.Tokens, Tokens, token => token.Encode(writer));
        if (Replacement.Step != before.Replacement.Step)
        {
            Replacement.Encode(writer); // clients of release 1.3 stop reading before it
        }

        return writer.ToArray();
    }

    internal ClusterSecurity Apply(ReadOnlySpan<byte> changes)
    {
        if (changes.IsEmpty)
        {
            return this;
        }

        var reader = new WireReader(changes);
        var mode = (NetworkMode)reader.ReadByte();
        return new ClusterSecurity
        {
            Mode = Enum.IsDefined(mode)
                ? mode
                : throw new MalformedDataException($"network mode {mode} is not known to this program: update it"),
            Authority = reader.ReadString(),
            Entities = ReadChanges(ref reader, Entities, Entity.Decode),
            Tokens = ReadChanges(ref reader, Tokens, (string _, ref WireReader from) => TokenInfo.Decode(ref from)),
            Replacement = reader.Remaining > 0 ? AuthorityReplacement.Decode(ref reader) : Replacement,
        };
    }

    private delegate T RecordReader<T>(string name, ref WireReader reader);

    private ClusterSecurity WithOtherPool(Func<Capability, bool> applies, string pool)
    {
        ClusterSecurity changed = this;
        foreach (Entity entity in Entities.Values.Where(entity => entity.Rights.Items.Any(applies)))
        {
            IEnumerable<Capability> items = entity.Rights.Items.Select(item =>
                applies(item) ? item with { Pool = pool } : item
            );
            changed = changed.With(entity with { Rights = new Capabilities([.. items.Distinct()]) });
        }

        return changed;
    }

    private static void WriteChanges<T>(
        WireWriter writer,
        ImmutableSortedDictionary<string, T> before,
        ImmutableSortedDictionary<string, T> after,
        Action<T> write
    )
        where T : class
    {
        string[] changed =
        [
            .. after
                .Keys.Union(before.Keys)
                .Where(name => before.GetValueOrDefault(name) != after.GetValueOrDefault(name)),
        ];
        writer.WriteInt32(changed.Length);
        foreach (string name in changed)
        {
            writer.WriteString(name);
            writer.WriteBoolean(after.TryGetValue(name, out T? record));
            if (record is not null)
            {
                write(record);
            }
        }
    }

    private static ImmutableSortedDictionary<string, T> ReadChanges<T>(
        ref WireReader reader,
        ImmutableSortedDictionary<string, T> records,
        RecordReader<T> read
    )
    {
        for (int i = reader.ReadCount(5); i > 0; i--)
        {
            string name = reader.ReadString();
            records = reader.ReadBoolean() ? records.SetItem(name, read(name, ref reader)) : records.Remove(name);
        }

        return records;
    }
}
