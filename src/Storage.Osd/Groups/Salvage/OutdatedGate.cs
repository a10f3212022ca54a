using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Marks the index shards and records of S3 among the <see cref="OutdatedObjects"/>, before any client uses them. They
/// would otherwise deny keys that were acknowledged. S3 answers errors for a marked object until an operator accepts
/// the loss, and names it by its bucket. So the PG stops naming an object when its mark is acknowledged.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="snapshots">Tells which objects are removed.</param>
/// <param name="changes">Writes the marks.</param>
/// <param name="activation">Tells the members what is still named.</param>
internal sealed class OutdatedGate(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    SnapshotClones snapshots,
    MarkWriter changes,
    Activation activation
)
{
    private static readonly Verdict s_error = new Verdict.Refuse(ResultCode.IoError);

    private readonly LossMarks _marks = new(host, state);

    /// <summary>Whether the PG still names an object that has to get a mark.</summary>
    public bool HasWork => Outdated.IsOpen && Outdated.Heads.Any(GetsMark);

    private OutdatedObjects Outdated => state.History.Outdated;

    /// <summary>Whether the primary is to carry an operation out now. As with a lost log, only a write brings the mark
    /// about, and S3 sends one when a read is refused.</summary>
    /// <returns>Null if so.</returns>
    public Verdict? Judge(ClientOperation operation)
    {
        ObjectId id = operation.Object;
        bool lacksMark = GetsMark(id) && Outdated.Includes(id) && LacksMark(id);
        return !lacksMark || ((operation.IsWrite || operation.IsMover) && TryMark(id)) ? null : s_error;
    }

    /// <summary>Marks the objects that no client has asked for, and stops naming those that are done.</summary>
    public void Tick()
    {
        if (!state.CanWrite || !HasWork)
        {
            return;
        }

        var done = new List<ObjectId>();
        foreach (ObjectId id in Outdated.Heads.Where(id => GetsMark(id) && !state.Missing.ContainsKey(id)))
        {
            if (LacksMark(id))
            {
                TryMark(id); // or at a later tick
            }
            else if (store.VersionOf(id) <= state.Info.Acknowledged)
            {
                done.Add(id); // no peering undoes the mark any more
            }
        }

        if (done.Count > 0)
        {
            state.History.Outdated = Outdated.Without(done);
            activation.ShareHistory();
            host.StateChanged();
        }
    }

    private bool GetsMark(ObjectId id) => _marks.IsMarkedIfOlder(id) && state.Holds(id.Hash);

    // The mark is the first write since the finding.
    private bool LacksMark(ObjectId id) =>
        state.Missing.GetValueOrDefault(id, store.VersionOf(id)) is var version
        && version != PgVersion.Zero
        && version.Epoch < Outdated.Found
        && !snapshots.Peek(id).IsTombstone;

    private bool TryMark(ObjectId id) => changes.TryChange(id, _marks.MarkOutdated);
}
