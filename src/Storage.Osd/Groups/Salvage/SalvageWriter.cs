using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Gives up the unreadable bytes of a live object or a clone. One log entry makes a new version of it, in
/// which these bytes are <see cref="LostRanges"/>. So a copy of the old version that turns up later is replaced, and is
/// never decoded together with the new parity.</summary>
/// <param name="host">For room and pools.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Knows what is missing here.</param>
/// <param name="recoveries">Knows which objects are being copied.</param>
/// <param name="gate">Knows which objects are being gathered.</param>
/// <param name="writer">Replicates the entry.</param>
internal sealed class SalvageWriter(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    RecoveryOperations recoveries,
    WriteGate gate,
    IEntryWriter writer
)
{
    /// <summary>Whether some member may not have got the object's last write yet.</summary>
    public bool IsBeingWritten(ObjectId id) => writer.BeingWritten.Any(written => StoredIds.IsOf(id, written));

    /// <summary>Begins the steps of each member, this OSD's first.</summary>
    public List<SalvageSteps> Begin(DamageSurvey survey) =>
        [
            .. state
                .Peers.Values.Where(peer => peer.IsActivated)
                .Select(peer => (peer.Osd, peer.Info.Shard))
                .Prepend((Osd: state.Self, state.Info.Shard))
                .Select(one => new SalvageSteps(
                    state.Collection,
                    survey,
                    one.Osd,
                    state.Layout is null ? 0 : one.Shard
                )),
        ];

    /// <summary>Completes the steps, and notes in the survey whether enough members can take theirs.</summary>
    public void Finish(DamageSurvey survey, List<SalvageSteps> members)
    {
        byte[]? map = state.Layout is null ? null : MapWithHoles(survey);
        members.ForEach(member => member.Finish(map));
        survey.CanBeWritten =
            members
                .Where(member => member.Fits && state.IsActing(member.Member))
                .DistinctBy(member => member.Shard)
                .Count() >= survey.Geometry!.DataShards;
    }

    /// <returns>False if that is not possible now; nothing has changed then.</returns>
    public bool TryCommit(DamageSurvey survey, List<SalvageSteps> members)
    {
        ObjectId id = survey.Object;
        Invariant.Holds(state.Map.Level >= FormatLevel.LostRanges, "bytes are given up that older OSDs would serve");
        Invariant.Holds(state.UnaskedHolders().Count == 0, "bytes are given up that an absent OSD may have");
        Invariant.Holds(
            state.Missing[id] == survey.Version,
            "another version is salvaged than the one that is missing"
        );
        if (
            recoveries.Operations.Keys.Any(other => StoredIds.IsOf(id, other))
            || gate.IsGathered(id)
            || members.Exists(member => member.Steps.DataLength > Math.Max(0, host.RoomOf(member.Member).Reserve))
        )
        {
            return false;
        }

        InFlightWrite write = Compose(survey, members);
        bool wasDamaged = state.Damaged.Contains(id);
        faults.ClearMissing(id);
        recoveries.Receiver.Forget(id);
        if (!members[0].Fits)
        {
            faults.SetMissing(id, write.Entry.Version);
        }

        if (!writer.TryCommit(write, 0, 0, null))
        {
            faults.RestoreMissing(id, survey.Version, wasDamaged);
            state.Unfound.Add(id);
            writer.Recycle(write);
            return false;
        }

        UnfoundObjects.NoteGivenUp(state, id, write.Entry.Version, [.. write.EntryOnly]);

        return true;
    }

    private InFlightWrite Compose(DamageSurvey survey, List<SalvageSteps> members)
    {
        InFlightWrite write = writer.Rent();
        write.Entry = new PgLogEntry(
            state.NextVersion,
            survey.Version,
            survey.Object,
            LogEntryKind.Modify,
            default,
            [],
            []
        )
        {
            IsLost = true,
            Touched = TouchedRange.Nothing, // of the bytes that can be read
        };
        write.StepsByMember = [];
        foreach (SalvageSteps member in members)
        {
            bool isSelf = member.Member == state.Self;
            Transaction steps = write.StepsByMember[member.Member] = isSelf ? write.Transaction : new Transaction();
            if (member.Fits && (isSelf || state.Peers[member.Member].Info.Covers(survey.Object)))
            {
                steps.Append(member.Steps);
                steps.SetAttribute(
                    state.Collection,
                    survey.Object,
                    SalvageOrigin.Attribute,
                    SalvageOrigin.Encode(write.Entry.Version, survey.Origin)
                );
                store.SetVersion(steps, survey.Object, write.Entry.Version);
            }
            else
            {
                write.EntryOnly.Add(member.Member);
            }
        }

        return write;
    }

    private byte[] MapWithHoles(DamageSurvey survey)
    {
        BlockEdits edits = host.Pools.Shards.Edits;
        BlockMap old = survey.Description!.Map;
        edits.Begin(in old);
        foreach (TouchedRange lost in survey.Unreadable.Ranges)
        {
            edits.Add(
                in old,
                new TransactionStep
                {
                    Code = TransactionCode.Zero,
                    Offset = lost.From,
                    Length = lost.To - lost.From,
                }
            );
        }

        byte[] map = old.Apply(edits, BlockMap.TagAfter(0), host.Scratch()).ToArray();
        edits.Clear();
        return map;
    }
}
