using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Compares the members' maps of a range: with each other, with the log, and clones with their
/// objects.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="rules">Compares copies or shards.</param>
internal sealed class ScrubJudge(IGroupEnvironment host, GroupState state, ScrubRules rules)
{
    /// <summary>Finds what is wrong in the range, which ends where the shortest map does.</summary>
    public List<ScrubFinding> Compare(Scrub scrub)
    {
        ObjectId? end = scrub.End;
        foreach (ScrubMap map in scrub.Maps.Values)
        {
            end = map.End is not null && (end is null || map.End < end) ? map.End : end;
        }

        scrub.End = end;
        var copies = new List<(OsdId Osd, ScrubMap Map)>(scrub.Maps.Count);
        foreach ((OsdId osd, ScrubMap map) in scrub.Maps)
        {
            map.Entries.RemoveAll(entry => !scrub.InRange(entry.Object));
            // Not compared, and so not counted.
            scrub.Uncertain += map.Entries.RemoveAll(entry => state.IsMissedByAnyone(entry.Object));
            copies.Add((osd, map));
        }

        scrub.Uncertain += state.Missing.Keys.Count(scrub.InRange);

        var expected = new SortedDictionary<ObjectId, PgVersion>();
        foreach (PgLogEntry entry in state.Log.Entries)
        {
            if (entry.Kind == LogEntryKind.Elsewhere)
            {
                continue;
            }

            if (scrub.InRange(entry.Object) && !state.IsMissedByAnyone(entry.Object))
            {
                expected[entry.Object] = entry.VersionAfter;
            }

            foreach (CloneEffect effect in entry.Clones)
            {
                ObjectId clone = entry.Object.WithSnapshot(effect.Snapshot);
                if (scrub.InRange(clone) && !state.IsMissedByAnyone(clone))
                {
                    expected[clone] = effect.Kind == LogEntryKind.Delete ? PgVersion.Zero : entry.Version;
                }
            }
        }

        List<ScrubFinding> findings = ScrubComparison.Compare(
            copies,
            expected,
            scrub.Wish.Repair ? scrub.Wish.Trusted : OsdId.None,
            rules.BeginComparison(copies, scrub.Deep)
        );
        CountObjects(scrub, findings);
        CheckSnapshots(scrub, scrub.Maps[state.Self], findings);
        return findings;
    }

    private static void CountObjects(Scrub scrub, List<ScrubFinding> findings)
    {
        foreach (ScrubEntry entry in scrub.Maps.Values.First().Entries)
        {
            Count(in entry, 1);
        }

        foreach (ScrubFinding finding in findings)
        {
            // What the first copy says of it does not count, what the good one says does.
            Add(scrub.Maps.Values.First(), finding.Object, -1);
            if (finding.Good.IsSome)
            {
                Add(scrub.Maps[finding.Good], finding.Object, 1);
            }
        }

        void Add(ScrubMap map, ObjectId id, int sign)
        {
            int at = map.Entries.FindIndex(entry => entry.Object == id);
            if (at >= 0)
            {
                Count(map.Entries[at], sign);
            }
        }

        void Count(in ScrubEntry entry, int sign)
        {
            if ((entry.Flags & ScrubEntryFlags.Tombstone) == 0)
            {
                scrub.ComparedObjects += sign;
                scrub.ComparedBytes += sign * entry.Size;
                scrub.Objects += sign;
                scrub.Bytes += sign * entry.Size;
            }
        }
    }

    // What the live object says of its clones must be what is there. All copies were the same, so this one speaks for
    // them.
    private void CheckSnapshots(Scrub scrub, ScrubMap map, List<ScrubFinding> findings)
    {
        var clones = new List<ScrubEntry>();
        var judged = new HashSet<string>(findings.Select(finding => finding.Object.Name), StringComparer.Ordinal);
        for (int i = 0; i < map.Entries.Count; i++)
        {
            ScrubEntry entry = map.Entries[i];
            if (entry.Object.Snapshot != ObjectId.NoSnapshot)
            {
                clones.Add(entry);
                if (
                    i + 1 < map.Entries.Count
                    && map.Entries[i + 1].Object.Name == entry.Object.Name
                    && map.Entries[i + 1].Object.Hash == entry.Object.Hash
                )
                {
                    continue;
                }
            }

            bool isHead = entry.Object.Snapshot == ObjectId.NoSnapshot;
            ObjectId head = entry.Object.WithSnapshot(ObjectId.NoSnapshot);
            if (!judged.Contains(head.Name) && !HasMissingOfName(head) && !SnapshotsFit(head, isHead, clones))
            {
                findings.Add(
                    new ScrubFinding(
                        head,
                        OsdId.None,
                        PgVersion.Zero,
                        false,
                        false,
                        [.. state.Acting.Order().Select(osd => new BadCopy(osd, ScrubErrors.Snapshots))]
                    )
                );
            }

            clones.Clear();
        }
    }

    private bool HasMissingOfName(ObjectId head)
    {
        return Any(state.Missing) || state.Peers.Values.Any(peer => peer.IsActivated && Any(peer.Missing));

        bool Any(Dictionary<ObjectId, PgVersion> missing) =>
            missing.Count > 0 && missing.Keys.Any(id => id.Hash == head.Hash && id.Name == head.Name);
    }

    private bool SnapshotsFit(ObjectId head, bool isHead, List<ScrubEntry> clones)
    {
        if (
            !isHead
            || !host.Store.TryGetAttribute(state.Collection, head, SnapSet.Attribute, out ReadOnlyMemory<byte> packed)
        )
        {
            return clones.Count == 0;
        }

        SnapClone[] known;
        try
        {
            known = SnapSet.Decode(packed.Span).Clones;
        }
        catch (MalformedDataException)
        {
            return false;
        }

        // The clone of a removed snapshot may be dropped before its object is trimmed.
        if (known.Length > clones.Count)
        {
            known = Array.FindAll(known, clone =>
                !clone.Snapshots.All(state.Pool.RemovedSnapshots.Contains)
                || clones.Exists(entry => entry.Object.Snapshot == clone.Id)
            );
        }

        bool fit = known.Length == clones.Count;
        for (int i = 0; i < clones.Count && fit; i++)
        {
            fit = known[i].Id == clones[i].Object.Snapshot && known[i].Size == clones[i].Size;
        }

        return fit;
    }
}
