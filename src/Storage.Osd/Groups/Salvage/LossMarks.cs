using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>What stays of the data of a volume or a bucket whose newest version is given up as a whole. A missing
/// object or a hole would read as zeroes, or as the data of a clone's parent.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
internal sealed class LossMarks(IGroupEnvironment host, GroupState state)
{
    private const string Own = MetadataReads.UserPrefix + OwnBlocks.Attribute;
    private const string Vouched = MetadataReads.UserPrefix + SecondPlace.VouchedAttribute;

    /// <summary>Whether an object is such data. Whoever reads any other is told that it is missing.</summary>
    public bool AreKeptFor(ObjectId id) =>
        state.Map.Level >= FormatLevel.LostRanges
        && (
            VolumeObjects.TryParse(id.Name, out _)
            || id.Name.StartsWith(TierWishes.BucketDataPrefix, StringComparison.Ordinal)
        );

    /// <summary>Whether an object is one of S3's whose older version has to say that it is one.</summary>
    public bool IsMarkedIfOlder(ObjectId id) =>
        state.Map.Level >= FormatLevel.S3SecondPlaces
        && BucketObjects.IsMarkedIfOlder(id.Name)
        && ProtectedPools.IsOfS3(state.Map.FindPool(state.Pool.OwnerId) ?? state.Pool);

    /// <summary>Says so in such an object.</summary>
    public void MarkOlder(Transaction transaction, ObjectId id) => SetState(transaction, id, BucketObjects.OlderCopy);

    /// <summary>Says in such an object that it is one of the <see cref="OutdatedObjects"/>.</summary>
    public void MarkOutdated(Transaction transaction, ObjectId id) =>
        SetState(transaction, id, BucketObjects.IsRecord(id.Name) ? BucketObjects.Outdated : BucketObjects.OlderCopy);

    /// <summary>Whether an object is a record that says it is whole and up to date.</summary>
    public bool IsVouched(ObjectId id) =>
        state.Map.Level >= FormatLevel.SecondPlaces
        && VolumeObjects.Contains(id.Name)
        && host.Store.TryGetAttribute(state.Collection, id, Vouched, out _);

    /// <summary>An older version of such a record stays. Its next user restores it from its other place.</summary>
    public void StopVouching(Transaction transaction, ObjectId id) =>
        transaction.RemoveAttribute(state.Collection, id, Vouched);

    /// <summary>Puts an empty object whose bytes are all lost in an object's place.</summary>
    public void Replace(Transaction transaction, ObjectId id)
    {
        transaction.Remove(state.Collection, id);
        transaction.Touch(state.Collection, id);
        transaction.SetAttribute(state.Collection, id, LostRanges.Attribute, LostRanges.All.Encode());
    }

    /// <summary>The record of an object that was replaced so. The one that this OSD has is older, if any.</summary>
    public TierRecord RecordOf(SnapSet set) =>
        state.Pool.Tiering is { HasSeveral: true } && Array.TrueForAll(set.Clones, clone => clone.Size == 0)
            ? TierRecord.Placeholder
        : set.Record.Generation != 0 ? set.Record
        : default;

    /// <summary>Marks the bytes that the lost writes have changed in an object that goes back.</summary>
    /// <param name="transaction">Takes the steps.</param>
    /// <param name="id">The object, which is missing here.</param>
    /// <param name="held">The older version that is here.</param>
    /// <param name="showsOlderData">The operator prefers a volume's older data to errors, where there is any.</param>
    public void MarkWrittenSince(Transaction transaction, ObjectId id, PgVersion held, bool showsOlderData)
    {
        LostRanges lost = LostRanges.None.With(
            new ObjectChanges(state).List(id, held, state.Missing[id]) ?? [TouchedRange.Everything]
        );
        if (showsOlderData && VolumeObjects.TryParseData(id.Name, out _))
        {
            var extents = new List<DataExtent>();
            state.Content.ListExtents(state.Collection, id, 0, long.MaxValue, extents);
            lost = lost.Without(
                LostRanges.None.With(extents.Select(one => new TouchedRange(one.Offset, one.Offset + one.Length)))
            );
        }

        if (lost.IsEmpty)
        {
            return;
        }

        if (host.Store.TryGetAttribute(state.Collection, id, Own, out ReadOnlyMemory<byte> own))
        {
            // A copy-up would fill these blocks from the parent. So they become the clone's own, and are lost whole.
            foreach (DataExtent range in lost.ExtentsWithin(0, StripeLayout.LargestObjectBytes))
            {
                (long first, long end) = (
                    range.Offset / OwnBlocks.BlockSize,
                    StripeLayout.BlocksOf(range.Offset + range.Length)
                );
                own = OwnBlocks.Add(own.Span, first, end) ?? own.ToArray();
                lost = lost.With([new TouchedRange(first * OwnBlocks.BlockSize, end * OwnBlocks.BlockSize)]);
            }

            transaction.SetAttribute(state.Collection, id, Own, own.Span);
        }

        lost = lost.With(LostRanges.Of(host.Store, state.Collection, id).Ranges);
        transaction.SetAttribute(state.Collection, id, LostRanges.Attribute, lost.Encode());
    }

    private void SetState(Transaction transaction, ObjectId id, string value) =>
        transaction.SetAttribute(
            state.Collection,
            id,
            MetadataReads.UserPrefix + BucketObjects.StateAttribute,
            System.Text.Encoding.UTF8.GetBytes(value)
        );
}
