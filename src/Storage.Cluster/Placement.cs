using System.Text;
using Storage.Crush;

namespace Storage.Cluster;

/// <summary>Where a PG lives at one epoch.</summary>
/// <param name="Up">OSDs that CRUSH and upmap choose, those that are up, the primary first.</param>
/// <param name="Acting">OSDs that serve: <see cref="Up"/>, unless pg_temp says otherwise.</param>
public sealed record PgMapping(OsdId[] Up, OsdId[] Acting)
{
    /// <summary>First of the up set, or none.</summary>
    public OsdId UpPrimary => Up.Length > 0 ? Up[0] : OsdId.None;

    /// <summary>First of the acting set, or none.</summary>
    public OsdId Primary => Acting.Length > 0 ? Acting[0] : OsdId.None;
}

/// <summary>Object name → PG → OSDs, bit-exact with Ceph for replicated pools with the flag
/// <c>hashpspool</c>.</summary>
public static class Placement
{
    internal const int MostCopies = 64;

    /// <summary>Makes the id of a live object from its name, with Ceph's object hash (rjenkins).</summary>
    /// <param name="name">The object's name.</param>
    /// <returns>The id.</returns>
    public static ObjectId ObjectOf(string name) => new(name, HashName(name));

    /// <summary>Whether an id is what <see cref="ObjectOf"/> makes of its name, as in all that this project's clients
    /// write.</summary>
    /// <param name="id">The id.</param>
    public static bool HasHashOfName(ObjectId id) => id.Hash == HashName(id.Name);

    /// <summary>Hash of an object's name.</summary>
    /// <param name="name">The name; at most <see cref="ObjectId.LongestName"/> bytes of UTF-8.</param>
    /// <returns>The hash that decides the PG.</returns>
    /// <exception cref="ArgumentException">The name is too long.</exception>
    public static uint HashName(string name)
    {
        if (name.Length > ObjectId.LongestName)
        {
            throw new ArgumentException(
                $"an object name of {name.Length} characters; the limit is {ObjectId.LongestName} bytes of UTF-8",
                nameof(name)
            );
        }

        Span<byte> utf8 = stackalloc byte[ObjectId.LongestName * 3];
        int length = Encoding.UTF8.GetBytes(name, utf8);
        if (length > ObjectId.LongestName)
        {
            throw new ArgumentException(
                $"an object name of {length} bytes of UTF-8; the limit is {ObjectId.LongestName}",
                nameof(name)
            );
        }

        return CrushHash.StringHash(utf8[..length]);
    }

    // Fills the beginning of a span of MostCopies, and returns that part.
    internal static Span<int> Assign(ClusterMap map, PoolInfo pool, PoolPlacement placement, PgId group, Span<int> raw)
    {
        ReadOnlySpan<int> chosen = placement.Choose(map, pool, group.Seed);
        raw = raw[..chosen.Length];
        chosen.CopyTo(raw);
        if (map.UpmapItems.TryGetValue(group, out (OsdId From, OsdId To)[]? items))
        {
            ApplyUpmap(map, raw, items);
        }

        return raw;
    }

    internal static PgMapping Compute(ClusterMap map, PoolInfo pool, PoolPlacement placement, PgId group)
    {
        OsdId[] up = KeepUp(map, pool.Id, Assign(map, pool, placement, group, stackalloc int[MostCopies]));
        if (map.UpmapPrimaries.TryGetValue(group, out OsdId primary) && Array.IndexOf(up, primary) is > 0 and var at)
        {
            Array.Copy(up, 0, up, 1, at);
            up[0] = primary;
        }

        if (!map.PgTemp.TryGetValue(group, out OsdId[]? temp))
        {
            return new PgMapping(up, up);
        }

        OsdId[] acting = Serving(map, pool.Id, temp);
        return new PgMapping(up, acting.Length > 0 ? acting : up);
    }

    /// <summary>The exceptions by which a client finds the acting sets, if it does not know that sick OSDs are left out
    /// of pools, nor that the map may name primaries.</summary>
    internal static IEnumerable<KeyValuePair<PgId, OsdId[]>> SpellOut(ClusterMap map) =>
        map
            .PgTemp.SetItems(
                from pool in map.SickMarks.Keys.Where(map.IsUp).SelectMany(map.PoolsWithout).Distinct()
                from seed in Enumerable.Range(0, map.FindPool(pool)?.PgCount ?? 0)
                let id = new PgId(pool, (uint)seed)
                where
                    map.AssignedTo(id)
                        .Concat(map.PgTemp.GetValueOrDefault(id) ?? [])
                        .Any(osd => map.IsLeftOut(osd, pool))
                select KeyValuePair.Create(id, map.Locate(id).Acting)
            )
            .SetItems(map.UpmapPrimaries.Keys.Select(id => KeyValuePair.Create(id, map.Locate(id).Acting)));

    private static OsdId[] Serving(ClusterMap map, long pool, OsdId[] osds) =>
        Array.FindAll(osds, osd => map.IsUp(osd) && !map.IsLeftOut(osd, pool));

    private static void ApplyUpmap(ClusterMap map, Span<int> raw, (OsdId From, OsdId To)[] items)
    {
        foreach ((OsdId from, OsdId to) in items)
        {
            // A pair is void when its target is already in the set or takes no data.
            if (!raw.Contains(to.Value) && map.FindOsd(to) is { IsIn: true })
            {
                int at = raw.IndexOf(from.Value);
                if (at >= 0)
                {
                    raw[at] = to.Value;
                }
            }
        }
    }

    private static OsdId[] KeepUp(ClusterMap map, long pool, ReadOnlySpan<int> raw)
    {
        var up = new List<OsdId>(raw.Length);
        foreach (int osd in raw)
        {
            if (osd != CrushMap.ItemNone && map.IsUp(new OsdId(osd)) && !map.IsLeftOut(new OsdId(osd), pool))
            {
                up.Add(new OsdId(osd));
            }
        }

        return [.. up];
    }
}
