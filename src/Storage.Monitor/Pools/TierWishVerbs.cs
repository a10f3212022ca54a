using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Pools;

/// <summary>Keeps the map's <see cref="TierWishes"/>. Monitors cannot see volumes and buckets, so the callers check
/// that a wish's subject exists.</summary>
/// <param name="leader">Changes the map.</param>
internal sealed class TierWishVerbs(MapLeader leader)
{
    private const int LongestName = 255;

    /// <summary>Adds the method.</summary>
    public void AddTo(AdminVerbs verbs) => verbs.Change<TierWishSetRequest>("TierWishSet", Set);

    /// <summary>Forgets the wishes of a pool that is being removed.</summary>
    public static void ForgetPool(MapDraft draft, long pool)
    {
        foreach (WishSubject subject in SubjectsOf(draft).Where(subject => subject.Pool == pool).ToArray())
        {
            draft.SetConfiguration(subject.Key, null);
        }
    }

    // Earlier requests may have changed the same draft.
    private static IEnumerable<WishSubject> SubjectsOf(MapDraft draft) =>
        draft
            .Base.TierWishes.Subjects.Union(draft.ChangedConfiguration.Select(WishSubject.Parse).OfType<WishSubject>())
            .Where(subject => draft.GetConfiguration(subject.Key) is not null);

    private static Dictionary<string, string?> Read(TierWishSetRequest request)
    {
        if (request.Wishes.Count > TierWishes.MostAtOnce)
        {
            throw Invalid($"a request has at most {TierWishes.MostAtOnce} tier preferences");
        }

        var entries = new Dictionary<string, string?>(StringComparer.Ordinal);
        foreach (TierWishEntry entry in request.Wishes)
        {
            WishKind kind = WishSubject.ParseKind(entry.Kind)
                ?? throw Invalid("a tier preference is of the kind volume, implied, namespace or bucket");
            TierWish wish = TierWishes.Parse(entry.Wish) ?? throw Invalid("a tier preference is auto, fast or slow");
            bool isWellFormed =
                (kind == WishKind.Namespace ? IsName(entry.Name) : VolumeObjects.TryParseId(entry.Name, out _))
                && (kind == WishKind.Bucket) == (request.PoolId == 0)
                && (kind == WishKind.Bucket ? IsName(entry.Label) : entry.Label.Length == 0);
            entries[new WishSubject(kind, request.PoolId, entry.Name).Key] = isWellFormed
                ? TierWishes.ValueOf(wish, entry.Label)
                : throw Invalid(
                    "a preference needs a pool with a volume's id or a namespace, or a bucket's id and name"
                );
        }

        return entries;
    }

    private static bool IsName(string text) =>
        text.Length is > 0 and <= LongestName && text.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_');

    private static RefusedException Invalid(string message) => new(RefusalReason.InvalidRequest, message);

    private static Verdict Draft(MapDraft draft, MapChange change, long pool, Dictionary<string, string?> entries)
    {
        KeyValuePair<string, string?>[] changed =
        [
            .. entries.Where(entry => draft.GetConfiguration(entry.Key) != entry.Value),
        ];
        if (changed.Length == 0)
        {
            return Verdict.NoChange;
        }

        if (draft.Base.Level < FormatLevel.Tiers)
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                "older OSDs would not obey this: run 'storage upgrade finish' first"
            );
        }

        if (pool != 0 && draft.FindPool(pool) is not { TierOf: 0, Trash: null })
        {
            return change.Refuse(RefusalReason.NotFound, $"there is no pool with id {pool}");
        }

        int added = changed.Sum(entry =>
            entry.Value is null ? -1
            : draft.GetConfiguration(entry.Key) is null ? 1
            : 0
        );
        if (added > 0 && SubjectsOf(draft).Count() + added > TierWishes.MostWishes)
        {
            return change.Refuse(
                RefusalReason.LimitReached,
                $"a cluster has at most {TierWishes.MostWishes} tier preferences: set some to 'auto', or give one "
                    + "to a namespace in place of its volumes"
            );
        }

        Array.ForEach(changed, entry => draft.SetConfiguration(entry.Key, entry.Value));
        return Verdict.Drafted;
    }

    private void Set(TierWishSetRequest request, AdminReplyTo reply)
    {
        Dictionary<string, string?> entries = Read(request);
        leader.Change((draft, change) => Draft(draft, change, request.PoolId, entries), reply);
    }
}
