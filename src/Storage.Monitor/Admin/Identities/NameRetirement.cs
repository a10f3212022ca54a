using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Logins;

namespace Storage.Monitor.Admin;

/// <summary>Changes what the map says under the name of a pool or namespace, in the epoch in which that name is given
/// up. Whatever gets the name next then starts without the rights and the backups of its former holder.</summary>
internal static class NameRetirement
{
    private static readonly string[] s_classSettings =
    [
        "global/" + ProtectedPools.StorageClassesSetting,
        "s3/" + ProtectedPools.StorageClassesSetting,
    ];

    /// <summary>Closes the backups of a pool that is removed to the tenants of the next pool of its name.</summary>
    public static void OfRemovedPool(MapDraft draft, PoolInfo pool) =>
        Note(draft, RetiredNames.KeyOf(pool.Name, null), pool.Id);

    /// <summary>Lets capabilities and S3's storage classes follow a pool to its new name.</summary>
    public static void OfRenamedPool(MapDraft draft, PoolInfo pool, string newName)
    {
        MoveRights(draft, pool.Name, newName);
        Note(draft, RetiredNames.KeyOf(pool.Name, null), pool.Id);
        foreach (string key in s_classSettings)
        {
            if (draft.GetConfiguration(key) is { } classes && ProtectedPools.ClassPools(classes).Contains(pool.Name))
            {
                draft.SetConfiguration(key, string.Join(',', classes.Split(',').Select(Follow)));
            }
        }

        string Follow(string pair) =>
            pair.Split('=', StringSplitOptions.TrimEntries) is [string kind, string name] && name == pool.Name
                ? $"{kind}={newName}"
                : pair;
    }

    /// <summary>Lets the capabilities of identities and of mapped groups name a pool by another name.</summary>
    public static void MoveRights(MapDraft draft, string from, string to)
    {
        draft.Security = draft.Security.WithPoolRenamed(from, to);
        LoginRecords.Redirect(draft, item => item.Pool == from, to);
    }

    /// <summary>Takes a namespace that is removed out of all capabilities.</summary>
    public static void OfNamespace(MapDraft draft, PoolInfo pool, string name)
    {
        draft.Security = draft.Security.WithoutNamespace(pool.Name, name);
        LoginRecords.Redirect(draft, item => item.Pool == pool.Name && item.Namespace == name, TrashMark.AliasOf(0));
        Note(draft, RetiredNames.KeyOf(pool.Name, name), 0);
    }

    private static void Note(MapDraft draft, string key, long pool)
    {
        Epoch epoch = draft.Base.Level >= FormatLevel.BackupEpochs ? draft.Epoch : default;
        draft.SetConfiguration(
            key,
            RetiredNames.After(draft.GetConfiguration(key), pool, draft.UnixMilliseconds, epoch)
        );
        (string Key, long Time)[] all =
        [
            .. draft
                .Base.Configuration.Keys.Where(one => one.StartsWith(RetiredNames.Keys, StringComparison.Ordinal))
                .Select(one => (Key: one, Time: RetiredNames.TimeOf(draft.GetConfiguration(one))))
                .Where(one => one.Time > 0 && one.Key != RetiredNames.Keys),
        ];

        // Forgetting a name would open its backups. So the oldest time counts for all names from now on.
        if (all.Length >= RetiredNames.Most)
        {
            string oldest = all.MinBy(one => one.Time).Key;
            string merged = RetiredNames.Merge(
                draft.GetConfiguration(RetiredNames.Keys),
                draft.GetConfiguration(oldest)
            );
            draft.SetConfiguration(oldest, null);
            draft.SetConfiguration(RetiredNames.Keys, merged);
        }
    }
}
