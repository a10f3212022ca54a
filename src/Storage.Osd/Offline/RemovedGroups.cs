using System.Text;
using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The PGs that an operator has removed from this OSD's store: the omap keys of <c>osd_removed_groups</c>,
/// which older releases ignore. A PG whose copies were all removed would otherwise begin as a new one, and take what it
/// has lost for absent.</summary>
internal static class RemovedGroups
{
    private static readonly ObjectId s_object = new("osd_removed_groups", 0);

    public static void Note(Transaction transaction, PgId group)
    {
        transaction.Touch(CollectionId.Meta, s_object);
        transaction.SetOmap(CollectionId.Meta, s_object, KeyOf(group), ReadOnlyMemory<byte>.Empty);
    }

    public static bool Has(IObjectStore store, PgId group) =>
        store.TryGetOmap(CollectionId.Meta, s_object, KeyOf(group), out _);

    private static byte[] KeyOf(PgId group) => Encoding.UTF8.GetBytes(group.ToString());
}
