using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Pools;

/// <summary>The limits of a pool's name, size and number of PGs. Each <c>Judge</c> throws a
/// <see cref="RefusedException"/> for a value beyond them.</summary>
internal static class PoolLimits
{
    public const int DefaultGroups = 32;
    public const int MostGroups = 1 << 20;
    public const int MostCopies = 16;
    public const int LargestSplit = 16;

    public static long CopiesOf(IEnumerable<PoolInfo> pools) => pools.Sum(pool => (long)pool.PgCount * pool.Size);

    // The trash does not count, because it is purged to make way.
    public static string? TooManyGroups(MapDraft draft, long more) =>
        TooManyGroups(draft.Osds.Count(), CopiesOf(draft.PoolsInUse) + more);

    // Every PG costs its OSDs memory and work, also while it is idle; a typing error would take a cluster down.
    public static string? TooManyGroups(int osds, long copies) =>
        osds > 0 && copies > (long)osds * KnownSettings.MostGroupsPerOsd
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"each of {osds} OSDs would have {copies / osds} PG copies, more than {KnownSettings.MostGroupsPerOsd}"
            )
            : null;

    public static void JudgeName(string name)
    {
        if (name.Length is 0 or > 128 || name.Any(c => !char.IsAsciiLetterOrDigit(c) && c is not ('.' or '-' or '_')))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"'{name}' is no pool name: 1 to 128 of A-Z a-z 0-9 . - _"
            );
        }

        if (name.StartsWith(TrashMark.AliasPrefix, StringComparison.Ordinal))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"names that begin with '{TrashMark.AliasPrefix}' stand for removed pools: choose another one"
            );
        }
    }

    public static void JudgeApplication(string application)
    {
        if (application.Length > 128 || application.Any(char.IsControl))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                "what a pool is for is said in at most 128 characters on one line"
            );
        }
    }

    public static void JudgeSizes(int size, int minSize, int groups, int largest)
    {
        if (size < 1 || size > largest)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, $"size is from 1 to {largest}, not {size}");
        }

        if (minSize < 1 || minSize > size)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"min_size is from 1 to size ({size}), not {minSize}"
            );
        }

        if (groups is < 1 or > MostGroups)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, $"pg_num is from 1 to {MostGroups}, not {groups}");
        }
    }
}
