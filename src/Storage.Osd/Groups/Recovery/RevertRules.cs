using Storage.Cluster;

namespace Storage.Osd;

/// <summary>How an unfound object goes back to an older version, which differs for whole copies and for shards. Only
/// the primary asks, for <see cref="UnfoundObjects"/>.</summary>
internal abstract class RevertRules
{
    /// <summary>The rules for a PG's kind of pool.</summary>
    public static RevertRules For(IGroupEnvironment host, GroupState state, ObjectFaults faults) =>
        state.Layout is { } layout
            ? new ShardRevertRules(host, state, faults, layout)
            : new CopyRevertRules(state, faults);

    /// <summary>An operator has ordered that all unfound objects go back.</summary>
    public virtual void OnOrdered() { }

    /// <summary>Whether members have enough of an older version to go back to it.</summary>
    public abstract bool HasOlderVersion(ObjectId id);

    /// <summary>The version to go back to, and an OSD to pull it from; null if there is none, or if this OSD has
    /// it.</summary>
    public abstract (PgVersion Version, OsdId Source)? FindLeftOver(ObjectId id);

    /// <summary>Whether all members can be brought to the older version that this OSD has.</summary>
    public abstract bool CanSpread(ObjectId id, PgVersion own);

    /// <summary>Adds steps to the write that keeps a live object, where lost writes have made newer clones.</summary>
    /// <param name="head">The live object.</param>
    /// <param name="write">Gives the lost writes up.</param>
    /// <param name="sequence">The object's snapshot sequence from now on.</param>
    public virtual void KeepBesideNewerClones(ObjectId head, InFlightWrite write, ulong sequence) { }

    /// <summary>Those that get only the log entry of the write that gives an object up, and recover the
    /// object.</summary>
    /// <param name="head">The live object.</param>
    /// <param name="older">The version that it goes back to; null if it does not go back.</param>
    public abstract IEnumerable<PeerState> ListEntryOnly(ObjectId head, PgVersion? older);
}
