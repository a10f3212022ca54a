using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Osd;

/// <summary>
/// Compares whole copies of objects. Pure. A copy counts as right only where that is certain: a strict majority of the
/// copies agrees with it, or every copy that does not agree is proven bad by itself, by a checksum or by the PG log.
/// </summary>
/// <param name="copies">Each member's map of the same range, in order of OSD.</param>
/// <param name="primary">Whom differences are told against where no copy is certain.</param>
/// <param name="deep">Whether data and omap were read.</param>
internal sealed class ReplicaComparison(IReadOnlyList<(OsdId Osd, ScrubMap Map)> copies, OsdId primary, bool deep)
    : IObjectComparison
{
    public ScrubFinding? Judge(ObjectId id, ScrubEntry?[] row, PgVersion? log, OsdId trusted)
    {
        if (AllRight(row, log))
        {
            return null;
        }

        int good = ChooseGood(row, log, out bool certain);
        if (!certain && trusted.IsSome)
        {
            for (int i = 0; i < row.Length; i++)
            {
                // A copy that its checksums or the log prove wrong cannot be trusted.
                bool mayBeRight = row[i] is not { } copy || (copy.IsReadable && (log is null || copy.Version == log));
                if (copies[i].Osd == trusted && mayBeRight)
                {
                    (good, certain) = (row[i] is null ? -1 : i, true);
                }
            }
        }

        ScrubEntry? against = good >= 0 ? row[good] : null;
        if (!certain)
        {
            for (int i = 0; i < row.Length && against is null; i++)
            {
                against = copies[i].Osd == primary ? row[i] : null;
            }

            for (int i = 0; i < row.Length && against is null; i++)
            {
                against = row[i];
            }
        }

        var bad = new List<BadCopy>();
        for (int i = 0; i < row.Length; i++)
        {
            ScrubErrors errors = Differences(row[i], against, log);
            if (errors != ScrubErrors.None)
            {
                bad.Add(new BadCopy(copies[i].Osd, errors));
            }
        }

        Invariant.Holds(bad.Count > 0);
        Invariant.Holds(!certain || good < 0 || !bad.Exists(copy => copy.Osd == copies[good].Osd));
        return new ScrubFinding(
            id,
            good >= 0 ? copies[good].Osd : OsdId.None,
            certain && good >= 0 ? row[good]!.Value.Version : PgVersion.Zero,
            certain,
            deep && ScrubFinding.NeedsDeep(bad),
            bad
        );
    }

    private static bool AllRight(ScrubEntry?[] row, PgVersion? log)
    {
        if (row[0] is not { } first || !first.IsReadable || (log is { } version && first.Version != version))
        {
            return false;
        }

        for (int i = 1; i < row.Length; i++)
        {
            if (row[i] is not { } entry || !entry.Agrees(in first))
            {
                return false;
            }
        }

        return true;
    }

    // The index of a copy that is right; -1 with certain: the object should not exist; -1 without: nobody knows.
    private static int ChooseGood(ScrubEntry?[] row, PgVersion? log, out bool certain)
    {
        certain = false;
        if (log == PgVersion.Zero)
        {
            certain = true;
            return -1;
        }

        int best = -1,
            bestVotes = 0,
            groups = 0,
            absent = 0;
        PgVersion newestUnreadable = PgVersion.Zero;
        bool anyUnreadable = false;
        for (int i = 0; i < row.Length; i++)
        {
            if (row[i] is not { } entry)
            {
                absent += log is null ? 1 : 0; // else the log proves that it is lost
                continue;
            }

            if (!entry.IsReadable)
            {
                anyUnreadable = true;
                newestUnreadable = entry.Version > newestUnreadable ? entry.Version : newestUnreadable;
                continue;
            }

            if (log is { } version && entry.Version != version)
            {
                continue;
            }

            int votes = 0,
                first = -1;
            for (int j = 0; j < row.Length; j++)
            {
                if (row[j] is { } other && other.Agrees(in entry))
                {
                    first = first < 0 ? j : first;
                    votes++;
                }
            }

            groups += first == i ? 1 : 0;
            if (votes > bestVotes)
            {
                (best, bestVotes) = (i, votes);
            }
        }

        if (bestVotes * 2 > row.Length)
        {
            certain = true;
            return best;
        }

        // A damaged copy still proves that the object was there, and how new it was.
        if (absent * 2 > row.Length && !anyUnreadable)
        {
            certain = true;
            return -1;
        }

        certain = groups == 1 && absent == 0 && row[best]!.Value.Version >= newestUnreadable;
        return certain ? best : -1;
    }

    private static ScrubErrors Differences(ScrubEntry? copy, ScrubEntry? good, PgVersion? log)
    {
        if (copy is not { } have)
        {
            return good is null ? ScrubErrors.None : ScrubErrors.Missing;
        }

        ScrubErrors errors =
            ((have.Flags & ScrubEntryFlags.ReadError) != 0 ? ScrubErrors.ReadError : 0)
            | ((have.Flags & ScrubEntryFlags.NoVersion) != 0 ? ScrubErrors.NoVersion : 0)
            | ((have.Flags & ScrubEntryFlags.WrongShard) != 0 ? ScrubErrors.WrongShard : 0)
            | (log is { } version && have.Version != version ? ScrubErrors.Log : 0);
        if (good is not { } want)
        {
            return errors | ScrubErrors.Extra;
        }

        bool comparable =
            (have.Flags & ScrubEntryFlags.ReadError) == 0 && (want.Flags & ScrubEntryFlags.ReadError) == 0;
        return errors
            | (have.Version != want.Version ? ScrubErrors.Version : 0)
            | (have.Size != want.Size ? ScrubErrors.Size : 0)
            | (have.Attributes != want.Attributes ? ScrubErrors.Attributes : 0)
            | (have.Omap != want.Omap && comparable ? ScrubErrors.Omap : 0)
            | (have.Data != want.Data && comparable ? ScrubErrors.Data : 0);
    }
}
