using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// A PG's newest receipts, and what has come into doubt since. A member writes down that there is a doubt before it
/// takes a copy of an object, and tells each new primary; only a receipt ends that. Which objects it is about is kept
/// in memory: after a restart it is about all.
/// </summary>
internal sealed class ReceiptBook(IPlacementGroupHost host, GroupState state)
{
    private const int Kept = 32;
    private const int ShortestReceipt = 60;

    // An attribute, because a copy that is filled anew loses its omap.
    private const string DoubtAttribute = "doubt";

    private readonly Doubts _doubts = new();
    private readonly Arrivals _arrivals = new(host, state);
    private Receipt[] _receipts = [];
    private bool _isDoubtOnDisk;

    /// <summary>The oldest first.</summary>
    public IReadOnlyList<Receipt> All => _receipts;

    /// <summary>See <see cref="Doubts.Changes"/>.</summary>
    public long Changes => _doubts.Changes;

    /// <summary>Whether anything but objects from another tier has come into doubt since the newest receipt.</summary>
    public bool HasDoubts => _doubts.AreAny && _doubts.Cause != ReceiptCause.Move;

    /// <summary>Whether a comparison is due as soon as the PG is clean. What is known to be unequal is repaired
    /// first.</summary>
    public bool WantsComparison =>
        (_doubts.AreAny || (Last is not null && !CoversMembers)) && state.Info.ScrubErrors == 0;

    /// <summary>Whether that comparison should wait for the objects that a mover is still bringing.</summary>
    public bool AwaitsArrivals => _arrivals.AreGoingOn;

    /// <summary>What that comparison has to look at; null for everything.</summary>
    public Queue<uint>? Places => CoversMembers && _doubts.Places is { } places ? new Queue<uint>(places) : null;

    /// <summary>What the primary can say now.</summary>
    public PgProof Proof =>
        new(
            state.Info.ScrubErrors > 0 ? ProofState.Unequal
                : !state.IsClean || state.HasMissing ? ProofState.CopiesMissing
                : WantsComparison ? ProofState.Comparing
                : Last is null ? ProofState.NeverCompared
                : ProofState.Verified,
            Last?.Since ?? 0,
            Last?.Time ?? 0,
            Last?.Epoch ?? Epoch.None
        );

    private Receipt? Last => _receipts.Length > 0 ? _receipts[^1] : null;

    private bool IsKept => state.Map.Level >= FormatLevel.Receipts;

    private bool CoversMembers => Last is { } last && Array.TrueForAll(state.Acting, last.Copies.Contains);

    /// <summary>An object, or with null any, is about to be copied, or its copies differ.</summary>
    public void Doubt(ObjectId? id, ReceiptCause cause)
    {
        if (IsKept)
        {
            _doubts.Add(id?.SortHash, cause);
            Persist(_receipts);
        }
    }

    /// <summary>A write is about to be applied here. If it moves an object in, or gives one up, then the receipts do
    /// not cover that object any more.</summary>
    public void BeforeWrite(in PgLogEntry entry, Transaction steps)
    {
        if (entry.IsLost)
        {
            Doubt(entry.Object, ReceiptCause.Repair);
        }
        else if (_arrivals.IsPartOfMove(entry.Object, steps))
        {
            // It does not void a comparison that runs, or a busy tier would never get a receipt.
            ReceiptCause cause = state.Map.Level >= FormatLevel.SickDisks ? ReceiptCause.Move : ReceiptCause.Recovery;
            _doubts.Include(entry.Object.SortHash, cause);
            _arrivals.Add(entry.Object, cause);
            Persist(_receipts);
        }
    }

    /// <summary>A scrub begins.</summary>
    public void OnComparing() => _arrivals.OnComparisonBegun();

    /// <summary>Copies of a PG that was never written to are equal without being read.</summary>
    public void OnClean()
    {
        if (state.Info.LastUpdate == PgVersion.Zero && !CoversMembers)
        {
            Issue(ReceiptCause.Creation, 0, 0, host.UnixMilliseconds);
        }
    }

    /// <summary>A scrub has ended.</summary>
    /// <returns>Whether it has proved anything.</returns>
    public bool OnCompared(Scrub scrub)
    {
        if (!scrub.Deep)
        {
            return false;
        }

        if (
            scrub.Found + scrub.Uncertain + state.Info.ScrubErrors > 0
            || scrub.DoubtsBefore != Changes
            || state.HasMissing
        )
        {
            if (scrub.Places is null)
            {
                Doubt(null, ReceiptCause.Repair);
            }

            return false;
        }

        Issue(
            _doubts.Cause,
            scrub.ComparedObjects,
            scrub.ComparedBytes,
            scrub.Places is null ? scrub.Began : Last!.Since
        );
        return true;
    }

    /// <summary>Writes all of it at the end of a message.</summary>
    public void Tell(WireWriter writer)
    {
        if (IsKept)
        {
            Encode(writer, _receipts);
            _doubts.Encode(writer);
        }
    }

    /// <summary>A new primary learns what a member has told.</summary>
    public void Learn(ref WireReader reader)
    {
        if (reader.Remaining > 0)
        {
            Receipt[] told = Decode(ref reader);
            _doubts.Merge(ref reader);
            Persist(AgeOf(told).CompareTo(AgeOf(_receipts)) > 0 ? told : _receipts);
        }
    }

    /// <summary>A member takes the word of its primary, who has learned all that it knew.</summary>
    public void Follow(ref WireReader reader)
    {
        if (reader.Remaining > 0)
        {
            Receipt[] told = Decode(ref reader);
            _doubts.Clear();
            _doubts.Merge(ref reader);
            Persist(told);
        }
    }

    /// <summary>A PG that is split off begins with what is known of its parent.</summary>
    public void Inherit(ReceiptBook parent, Transaction creation)
    {
        if (parent._doubts.AreAny)
        {
            _doubts.Add(null, parent._doubts.Cause);
        }

        Write(creation, parent._receipts);
    }

    public void LoadReceipts(ref WireReader reader) => _receipts = Decode(ref reader);

    public void LoadDoubt()
    {
        _isDoubtOnDisk = host.Store.TryGetAttribute(
            state.Collection,
            GroupStore.MetaObject,
            DoubtAttribute,
            out ReadOnlyMemory<byte> cause
        );
        if (_isDoubtOnDisk)
        {
            _doubts.Add(null, (ReceiptCause)cause.Span[0]);
        }
    }

    // A primary may die with a receipt that nobody else has; the next one's is of a later epoch.
    private static (uint Epoch, long Number) AgeOf(Receipt[] chain) =>
        chain is [.., var last] ? (last.Epoch.Value, last.Number) : default;

    private static void Encode(WireWriter writer, Receipt[] receipts)
    {
        writer.WriteInt32(receipts.Length);
        Array.ForEach(receipts, receipt => receipt.Encode(writer));
    }

    private static Receipt[] Decode(ref WireReader reader)
    {
        var receipts = new Receipt[reader.ReadCount(ShortestReceipt)];
        for (int i = 0; i < receipts.Length; i++)
        {
            receipts[i] = Receipt.Decode(ref reader);
        }

        return receipts;
    }

    private void Issue(ReceiptCause cause, long objects, long bytes, long since)
    {
        if (IsKept)
        {
            var receipt = new Receipt(
                state.Id,
                (Last?.Number ?? 0) + 1,
                cause,
                objects,
                bytes,
                [.. state.Acting.Order()],
                state.Map.Epoch,
                since,
                host.UnixMilliseconds,
                Last?.Hash ?? ""
            )
            {
                Code = state.Pool.Layout?.ToString() ?? "",
            };
            _doubts.Clear();
            _doubts.Include(_arrivals.Fresh);
            Persist([.. _receipts.TakeLast(Kept - 1), receipt]);
        }
    }

    // In a transaction of its own, which is on the disk before whatever follows it.
    private void Persist(Receipt[] receipts)
    {
        if (_isDoubtOnDisk != _doubts.AreAny || AgeOf(receipts) != AgeOf(_receipts))
        {
            var transaction = new Transaction();
            Write(transaction, receipts);
            if (!host.Submit(null, transaction, 0))
            {
                throw new StoreFullException($"pg {state.Id}: no room for the group's receipts");
            }
        }
    }

    private void Write(Transaction transaction, Receipt[] receipts)
    {
        if (AgeOf(receipts) != AgeOf(_receipts))
        {
            var writer = new WireWriter();
            Encode(writer, _receipts = receipts);
            transaction.SetOmap(state.Collection, GroupStore.MetaObject, "R"u8.ToArray(), writer.ToArray());
        }

        if (_doubts.AreAny)
        {
            transaction.SetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                DoubtAttribute,
                new[] { (byte)_doubts.Cause }
            );
        }
        else if (_isDoubtOnDisk)
        {
            transaction.RemoveAttribute(state.Collection, GroupStore.MetaObject, DoubtAttribute);
        }

        _isDoubtOnDisk = _doubts.AreAny;
    }
}
