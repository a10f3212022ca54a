using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Objects that are not as they should be: missing here, unreadable here, or found different by a scrub. Each is known
/// again after a restart. Nobody else changes the sets of <see cref="GroupState.Missing"/> and
/// <see cref="GroupState.Damaged"/>.
/// </summary>
/// <param name="host">For counters.</param>
/// <param name="state">The group's, with the missing and the damaged objects.</param>
/// <param name="store">Whose transaction the records go into.</param>
internal sealed class ObjectFaults(IGroupEnvironment host, GroupState state, GroupStore store)
{
    public const int MostFindings = 1000;

    private readonly SortedDictionary<ObjectId, ScrubFinding> _findings = [];

    /// <summary>Objects with differences that are not repaired (yet). Persisted, and shared with the members.</summary>
    public IReadOnlyDictionary<ObjectId, ScrubFinding> Findings => _findings;

    /// <summary>The version of this OSD's copy that a newer one may be built on; Zero if there is none, or if it is
    /// wrong or cannot be read.</summary>
    public PgVersion BaseVersionOf(ObjectId id) =>
        state.Damaged.Contains(id) || IsBlamed(state.Self, id) ? PgVersion.Zero : store.OwnVersionOf(id);

    /// <summary>In an erasure-coded PG: the newest version that the log names and that this copy has never had. Zero
    /// if there is none, and for whole copies.</summary>
    public PgVersion NewestLacking()
    {
        PgVersion newest = PgVersion.Zero;
        foreach ((ObjectId id, PgVersion need) in state.Layout is null ? [] : state.Missing)
        {
            newest = need > newest && store.VersionOf(id) != need ? need : newest;
        }

        return newest;
    }

    /// <summary>This copy lacks the version that an object should have. Submitted by the caller.</summary>
    public void SetMissing(ObjectId id, PgVersion need)
    {
        if (state.Missing.TryGetValue(id, out PgVersion known) && known == need)
        {
            return;
        }

        state.Missing[id] = need;
        byte[] key = store.ObjectKey('M', id);
        WireWriter writer = host.Scratch();
        writer.WriteVersion(need);
        store.Transaction.SetOmap(state.Collection, GroupStore.MetaObject, key, writer.ToArray());
    }

    /// <summary>This copy lacks nothing of an object any more. Submitted by the caller.</summary>
    public void ClearMissing(ObjectId id)
    {
        if (state.Missing.Remove(id))
        {
            state.Unfound.Remove(id);
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('M', id));
            ClearDamaged(id);
        }
    }

    /// <summary>The store has refused the transaction with which an object was to stop being missing.</summary>
    public void RestoreMissing(ObjectId id, PgVersion need, bool isDamaged)
    {
        state.Missing[id] = need;
        if (isDamaged)
        {
            TakeBackRepair(id);
        }
    }

    /// <summary>Whether a scrub has proven that an OSD has wrong content under valid checksums.</summary>
    public bool IsBlamed(OsdId osd, ObjectId id) =>
        _findings.Count > 0 && _findings.TryGetValue(id, out ScrubFinding? finding) && finding.Blames(osd);

    /// <summary>Whether a scrub has found anything wrong with an object. Only the primary answers for it then, so that
    /// all clients see the same.</summary>
    public bool IsSuspected(ObjectId id) => _findings.Count > 0 && _findings.ContainsKey(id);

    /// <summary>Makes this OSD's copy count as missing if a scrub has proven it wrong and has left its repair to the
    /// operator. Otherwise a primary would serve it until then, and send it to others.</summary>
    /// <returns>Whether it does so from now on.</returns>
    public bool MarkIfBlamed(ObjectId id) =>
        IsBlamed(state.Self, id) && !state.Missing.ContainsKey(id) && TryMarkBlamed(id);

    /// <summary>This OSD's copy has been replaced, so what a scrub found wrong with it holds no longer.</summary>
    /// <returns>Whether anything has changed, which the caller submits.</returns>
    public bool TryAcquit(ObjectId id)
    {
        if (!IsBlamed(state.Self, id))
        {
            return false;
        }

        ScrubFinding finding = _findings[id];
        RemoveFinding(id);
        if (finding.Bad.Count > 1)
        {
            SetFinding(finding with { Bad = [.. finding.Bad.Where(bad => bad.Osd != state.Self)] });
        }

        UpdateScrubErrors();
        return true;
    }

    private bool TryMarkBlamed(ObjectId id)
    {
        // The object may have been written or removed since the scrub, while this OSD was not the primary.
        ScrubFinding finding = _findings[id];
        PgVersion own = store.VersionOf(id);
        bool hadNone = finding.Bad.Any(bad =>
            bad.Osd == state.Self && (bad.Errors & (ScrubErrors.Missing | ScrubErrors.NoVersion)) != 0
        );
        if (finding.Version == PgVersion.Zero || own > state.Info.LastUpdate || (own == PgVersion.Zero && !hadNone))
        {
            return false;
        }

        // The finding may be older than a repair, so the copy is dropped only if others can replace it. Otherwise it
        // stays as it is, for an operator who finds no better one.
        PgVersion need = own > finding.Version ? own : finding.Version;
        int sound = state.Acting.Count(osd =>
            finding.Bad.All(bad => bad.Osd != osd) && !state.Peers[osd].Missing.ContainsKey(id)
        );
        if (sound >= state.DataShards && TryAcquit(id))
        {
            Mark([new ScrubMark(id, need, IsDamaged: false)]);
        }
        else
        {
            SetMissing(id, need);
        }

        store.SubmitMeta();
        host.StateChanged();
        return true;
    }

    /// <summary>An object is here now; its record went with the transaction that brought it.</summary>
    public void OnFilled(ObjectId id) => state.Missing.Remove(id);

    /// <summary>This copy of an object cannot be read: it counts as missing until another one has replaced
    /// it.</summary>
    public void MarkDamaged(ObjectId id)
    {
        // What backfill has not reached counts for nothing yet, and is compared when the PG is clean.
        if (!state.Info.Covers(id) || state.Missing.ContainsKey(id) || !host.Store.TryStat(state.Collection, id, out _))
        {
            return;
        }

        SetMissing(id, store.VersionOf(id));
        NoteDamaged(id);
        store.PersistInfo();
        store.SubmitMeta();
        host.StateChanged();
    }

    /// <summary>Makes a shard count as missing if its <see cref="BlockMap"/> is garbled, so that it is rebuilt from the
    /// others.</summary>
    /// <returns>Whether it is garbled.</returns>
    public bool MarkIfGarbled(ObjectId id)
    {
        if (!store.HasGarbledMap(id) || store.VersionOf(id) == PgVersion.Zero)
        {
            return false;
        }

        // Without its map no block of the shard can be used, so it is not mended in place as a damaged one is.
        NoteDamaged(id);
        Mark([new ScrubMark(id, store.VersionOf(id), IsDamaged: false)]);
        store.SubmitMeta();
        host.StateChanged();
        return true;
    }

    /// <summary>Our copy cannot be read; known also after a restart, so that nobody waits for it. Persisted by the
    /// caller.</summary>
    public void NoteDamaged(ObjectId id)
    {
        if (state.Damaged.Add(id))
        {
            host.Reached(RarePath.DamageFound);
            host.Counters.ReadErrors++;
            store.Transaction.SetOmap(
                state.Collection,
                GroupStore.MetaObject,
                store.ObjectKey('B', id),
                ReadOnlyMemory<byte>.Empty
            );
            UpdateScrubErrors();
        }
    }

    private void ClearDamaged(ObjectId id)
    {
        if (ForgetDamaged(id))
        {
            CountRepaired();
        }
    }

    /// <summary>A damaged copy is about to be replaced. Submitted by the caller.</summary>
    /// <returns>Whether it was damaged.</returns>
    public bool ForgetDamaged(ObjectId id)
    {
        if (!state.Damaged.Remove(id))
        {
            return false;
        }

        store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('B', id));
        store.Unshared.Add(id, store.Transaction); // each version that had a bad block gets a new one of its own
        UpdateScrubErrors();
        return true;
    }

    /// <summary>What would have replaced a damaged copy was not taken by the disk.</summary>
    public void TakeBackRepair(ObjectId id)
    {
        state.Damaged.Add(id);
        UpdateScrubErrors();
    }

    public void CountRepaired()
    {
        host.Reached(RarePath.DamageRepaired);
        host.Counters.RepairedErrors++;
    }

    public void SetFinding(ScrubFinding finding)
    {
        if (_findings.Count < MostFindings || _findings.ContainsKey(finding.Object))
        {
            _findings[finding.Object] = finding;
            byte[] key = store.ObjectKey('S', finding.Object);
            WireWriter writer = host.Scratch();
            finding.Encode(writer);
            store.Transaction.SetOmap(state.Collection, GroupStore.MetaObject, key, writer.ToArray());
        }
    }

    public void RemoveFinding(ObjectId id)
    {
        if (_findings.Remove(id))
        {
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('S', id));
        }
    }

    /// <summary>Forgets all that scrubs found. Submitted by the caller.</summary>
    public void ClearFindings()
    {
        _findings.Clear();
        store.Transaction.RemoveOmapRange(state.Collection, GroupStore.MetaObject, "S"u8.ToArray(), "T"u8.ToArray());
    }

    public void UpdateScrubErrors()
    {
        long errors = _findings.Count;
        foreach (ObjectId id in state.Damaged)
        {
            errors += _findings.ContainsKey(id) ? 0 : 1;
        }

        state.Info.NoteScrubErrors(errors);
    }

    /// <summary>Copies that a scrub found bad go, or count as missing until they are replaced. Submitted by the
    /// caller.</summary>
    public void Mark(List<ScrubMark> marks)
    {
        foreach (ScrubMark mark in marks)
        {
            if (mark.Need == PgVersion.Zero)
            {
                ClearMissing(mark.Object);
                store.RemoveObject(mark.Object);
            }
            else if (!state.Missing.ContainsKey(mark.Object))
            {
                SetMissing(mark.Object, mark.Need);
                if (mark.IsDamaged)
                {
                    NoteDamaged(mark.Object);
                }
                else if (host.Store.TryStat(state.Collection, mark.Object, out _))
                {
                    // It is not what its version says: nothing may be built on it, also once a later write has made it
                    // miss a newer version.
                    store.Transaction.RemoveAttribute(state.Collection, mark.Object, GroupStore.VersionAttribute);
                }
            }
        }

        store.PersistInfo();
    }

    /// <summary>The disk has a record of it.</summary>
    public void LoadMissing(ObjectId id, PgVersion need) => state.Missing[id] = need;

    /// <summary>The disk has a record of it.</summary>
    public void LoadDamaged(ObjectId id)
    {
        state.Damaged.Add(id);
        host.Counters.ReadErrors++; // as good as met now
    }

    /// <summary>The disk has a record of it.</summary>
    public void LoadFinding(ScrubFinding finding) => _findings[finding.Object] = finding;

    /// <summary>The copy counts as empty. Submitted by the caller.</summary>
    public void Reset()
    {
        state.Missing.Clear();
        host.Counters.RepairedErrors += state.Damaged.Count; // what was damaged counts no longer
        state.Damaged.Clear();
        _findings.Clear();
        UpdateScrubErrors();
        store.Transaction.ClearOmap(state.Collection, GroupStore.MetaObject);
    }

    /// <summary>After a split: a copy that was damaged belongs to this group now. Submitted by the caller.</summary>
    public void Inherit(ObjectId damaged)
    {
        state.Damaged.Add(damaged);
        store.Transaction.SetOmap(
            state.Collection,
            GroupStore.MetaObject,
            store.ObjectKey('B', damaged),
            ReadOnlyMemory<byte>.Empty
        );
    }

    /// <summary>After a split: forgets what belongs to other groups. Submitted by the caller.</summary>
    public void KeepOwn()
    {
        foreach (ObjectId id in state.Missing.Keys.Where(id => !state.Holds(id.Hash)).ToArray())
        {
            ClearMissing(id);
        }

        foreach (ObjectId id in state.Damaged.Where(id => !state.Holds(id.Hash)).ToArray())
        {
            state.Damaged.Remove(id);
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('B', id));
        }

        foreach (ObjectId id in _findings.Keys.Where(id => !state.Holds(id.Hash)).ToArray())
        {
            RemoveFinding(id);
        }

        UpdateScrubErrors();
    }
}
