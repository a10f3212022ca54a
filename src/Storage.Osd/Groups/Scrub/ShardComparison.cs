using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Compares the shards of objects of an erasure-coded pool. Pure. All members have an object's metadata, so that is
/// compared as between copies. The data of the members that pass is checked by the parity equations. A finding is
/// certain only if each row has k shards left that nothing speaks against, because the bad ones are rebuilt from
/// those.
/// </summary>
/// <param name="layout">The pool's.</param>
/// <param name="copies">Each member's map of the same range, in order of OSD.</param>
/// <param name="shards">Each member's shard, in the same order.</param>
/// <param name="primary">Whom differences are told against where no shard is certain.</param>
/// <param name="deep">Whether data and omap were read.</param>
internal sealed class ShardComparison(
    StripeLayout layout,
    IReadOnlyList<(OsdId Osd, ScrubMap Map)> copies,
    int[] shards,
    OsdId primary,
    bool deep
) : IObjectComparison
{
    private readonly ReplicaComparison _metadata = new(copies, primary, deep);

    public ScrubFinding? Judge(ObjectId id, ScrubEntry?[] row, PgVersion? log, OsdId trusted)
    {
        ScrubFinding? finding = JudgeTrusting(id, row, log, trusted);
        if (finding is not { IsCertain: false })
        {
            return finding;
        }

        IEnumerable<OsdId> members = copies.Select(copy => copy.Osd);
        return finding with { Trustable = [.. members.Where(osd => JudgeTrusting(id, row, log, osd)!.IsCertain)] };
    }

    private ScrubFinding? JudgeTrusting(ObjectId id, ScrubEntry?[] row, PgVersion? log, OsdId trusted)
    {
        // A member that cannot read its data still has a say on the metadata.
        ScrubEntry?[] metadata = Array.ConvertAll(row, static entry =>
            entry is { } one ? one with { Flags = one.Flags & ~ScrubEntryFlags.ReadError } : entry
        );
        ScrubFinding? byMetadata = _metadata.Judge(id, metadata, log, trusted);
        if (byMetadata is { IsCertain: true } && byMetadata.Version == PgVersion.Zero)
        {
            return byMetadata; // the object should not exist
        }

        var errors = new ScrubErrors[row.Length];
        for (int i = 0; i < row.Length; i++)
        {
            OsdId osd = copies[i].Osd;
            errors[i] = byMetadata?.Bad.FirstOrDefault(bad => bad.Osd == osd).Errors ?? ScrubErrors.None;
            errors[i] |= row[i] is { HasReadError: true } ? ScrubErrors.ReadError : 0;
        }

        bool isCertain = byMetadata is not { IsCertain: false } && CheckParity(row, errors, trusted);
        List<BadCopy> bad =
        [
            .. Enumerable
                .Range(0, row.Length)
                .Where(i => errors[i] != ScrubErrors.None)
                .Select(i => new BadCopy(copies[i].Osd, errors[i])),
        ];
        if (bad.Count == 0)
        {
            return null;
        }

        // Where all shards are damaged, one of them still has the right metadata.
        int good = isCertain ? Array.IndexOf(errors, ScrubErrors.None) : -1;
        good = isCertain && good < 0 ? Array.IndexOf(errors, ScrubErrors.ReadError) : good;
        return new ScrubFinding(
            id,
            good >= 0 ? copies[good].Osd : OsdId.None,
            good >= 0 ? row[good]!.Value.Version : PgVersion.Zero,
            isCertain,
            deep && ScrubFinding.NeedsDeep(bad),
            bad
        );
    }

    // Adds errors for the members whose data does not fit. Returns whether the bad shards can be rebuilt.
    private bool CheckParity(ScrubEntry?[] row, ScrubErrors[] errors, OsdId trusted)
    {
        var digests = new UInt128[layout.Shards];
        uint sound = 0;
        bool trustsData = false;
        for (int i = 0; i < row.Length; i++)
        {
            if (errors[i] == ScrubErrors.None)
            {
                digests[shards[i]] = row[i]!.Value.ShardData;
                sound |= 1u << shards[i];
                trustsData |= copies[i].Osd == trusted && shards[i] < layout.DataShards;
            }
        }

        bool areEnough = uint.PopCount(sound) >= layout.DataShards;
        if (!areEnough || !deep)
        {
            return areEnough || CanDecodeEachRow(row, errors);
        }

        var parity = new ParityCheck(layout.DataShards, digests);
        if (!parity.TryLocate(sound, out uint wrong))
        {
            // One trusted shard does not tell which other one is wrong. The operator can only decide for the data
            // shards as a whole, which are what clients read.
            uint data = (1u << layout.DataShards) - 1;
            if (!trustsData || (sound & data) != data)
            {
                Blame(errors, sound, ScrubErrors.Parity);
                return false;
            }

            wrong = parity.Misfits(sound);
        }

        Blame(errors, wrong, ScrubErrors.Data);
        return true;
    }

    // A shard that only fails some checksums keeps its version when it is marked, and stays a source for its other
    // rows.
    private bool CanDecodeEachRow(ScrubEntry?[] row, ScrubErrors[] errors)
    {
        UInt128[] readable =
        [
            .. errors.Select(
                (error, i) =>
                    error switch
                    {
                        ScrubErrors.None => UInt128.MaxValue,
                        ScrubErrors.ReadError => row[i]!.Value.ReadableRows,
                        _ => UInt128.Zero,
                    }
            ),
        ];
        return Enumerable
            .Range(0, ScrubEntry.RowBits)
            .All(bit => readable.Count(rows => (rows >> bit & 1) != 0) >= layout.DataShards);
    }

    private void Blame(ScrubErrors[] errors, uint blamed, ScrubErrors error)
    {
        for (int i = 0; i < errors.Length; i++)
        {
            errors[i] |= (blamed & (1u << shards[i])) != 0 ? error : 0;
        }
    }
}
