using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// What one member does to have the salvaged version of an object. A member that has the damaged version replaces only
/// the blocks that it cannot read and the parity of rows that lose a block, so its snapshots go on sharing the rest.
/// Any other member gets the whole object with the log entry, or recovers it afterwards if it is too large for that.
/// </summary>
internal sealed class SalvageSteps
{
    private const int MostDataBytes = 12 << 20;

    private readonly CollectionId _collection;
    private readonly DamageSurvey _survey;
    private readonly ObjectId _id;
    private readonly bool _hasVersion;
    private long _journaledBytes;

    public SalvageSteps(CollectionId collection, DamageSurvey survey, OsdId member, int shard)
    {
        (_collection, _survey, _id, Member, Shard) = (collection, survey, survey.Object, member, shard);
        _hasVersion = survey.Sources.Exists(held => (held.Osd, held.Shard) == (member, shard) && survey.IsHolder(held));
        Fits = _hasVersion || survey.Description!.Omap is not null;
        if (!_hasVersion)
        {
            Steps.Remove(collection, _id);
            Steps.Touch(collection, _id);
        }

        // The last block is replaced whole, so that nothing is merged with its damaged bytes.
        Steps.Truncate(
            collection,
            _id,
            (long)StripeLayout.BlocksOf(survey.Geometry!.LengthOf(shard)) * StripeLayout.BlockBytes
        );
    }

    private enum Change
    {
        Keep,
        Write,
        Punch,
    }

    public OsdId Member { get; }

    /// <summary>The member's shard; 0 for a whole copy.</summary>
    public int Shard { get; }

    /// <summary>Holds references on its data until it is cleared.</summary>
    public Transaction Steps { get; } = new();

    /// <summary>Whether the steps fit a message and a journal. If not, the member has to recover the object.</summary>
    public bool Fits { get; private set; }

    public void Add(SolvedRows solved, List<HeldRows> answers)
    {
        HeldRows? own = _hasVersion ? answers.Find(held => held.Osd == Member) : null;
        for (int first = solved.Rows.First, end; first < solved.Rows.End && Fits; first = end)
        {
            Change change = ChangeOf(solved, own, first);
            for (end = first + 1; end < solved.Rows.End && ChangeOf(solved, own, end) == change; end++) { }

            var run = new RowRange(first, end);
            if (change == Change.Write)
            {
                Steps.Write(_collection, _id, run.Offset, solved.BlocksOf(Shard, run));
                _journaledBytes += OperationLimits.JournaledBytesOf(in Steps.Steps[^1]);
            }
            else if (change == Change.Punch)
            {
                Steps.Zero(_collection, _id, run.Offset, run.Bytes);
            }

            Fits = Steps.DataLength <= MostDataBytes && _journaledBytes <= StoreLimits.LargestInlineData;
        }
    }

    /// <summary>Adds the metadata but for the version, once all rows have come.</summary>
    /// <param name="map">The new <see cref="BlockMap"/>; null for whole copies.</param>
    public void Finish(byte[]? map)
    {
        ObjectDescription description = _survey.Description!;
        Steps.Truncate(_collection, _id, _survey.Geometry!.LengthOf(Shard));
        if (!_hasVersion)
        {
            foreach ((string name, byte[] value) in description.Attributes)
            {
                Steps.SetAttribute(_collection, _id, name, value);
            }

            description.Omap?.ForEach(entry => Steps.SetOmap(_collection, _id, entry.Key, entry.Value));
        }

        if (map is not null)
        {
            map[BlockMap.ShardAt] = (byte)Shard;
            Steps.SetAttribute(_collection, _id, BlockMap.Attribute, map);
        }

        if (description.Lost.With(_survey.Unreadable.Ranges) is { IsEmpty: false } lost)
        {
            Steps.SetAttribute(_collection, _id, LostRanges.Attribute, lost.Encode());
        }
        else
        {
            Steps.RemoveAttribute(_collection, _id, LostRanges.Attribute);
        }

        long bytes = 0;
        foreach (ref readonly TransactionStep step in Steps.Steps)
        {
            bytes += OperationLimits.SizeOf(in step);
        }

        Fits &= bytes <= OperationLimits.MostChanged;
    }

    private Change ChangeOf(SolvedRows solved, HeldRows? own, int row)
    {
        RowGeometry geometry = _survey.Geometry!;
        bool isNewParity = Shard >= geometry.DataShards && solved.LostIn(row) != 0;
        if (own?.IsSound(row - solved.Rows.First) == true && _survey.IsCurrent(own, row) && !isNewParity)
        {
            return Change.Keep;
        }

        return geometry.Stores(Shard, geometry.DataIn(row) & ~solved.LostIn(row)) ? Change.Write
            : own is null ? Change.Keep
            : Change.Punch;
    }
}
