using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What recovery and backfill do differently for whole copies and for shards. The primary <em>pushes</em> an
/// object to a member that lacks it, and <em>pulls</em> one that it lacks itself.</summary>
internal abstract class TransferRules
{
    /// <summary>Whether the <see cref="Mender"/> puts an object together that nobody can send. If not, the
    /// <see cref="Salvager"/> puts blocks back while it surveys the object.</summary>
    public abstract bool UsesMender { get; }

    /// <summary>The rules for a PG's kind of pool.</summary>
    public static TransferRules For(IGroupEnvironment host, GroupState state, GroupStore store, StoreReads reads) =>
        store.Erasure is { } erasure
            ? new ShardTransferRules(host, state, store, erasure.Reader)
            : new CopyTransferRules(host, state, reads);

    // ---- On the primary.

    /// <summary>Whether it is of any use to begin the recovery of an object.</summary>
    public abstract bool MayRecover(ObjectId id);

    /// <summary>What a push sends to a member.</summary>
    public abstract ITransferSource SourceOfPush(ObjectId id, OsdId target);

    /// <summary>Whether an OSD that holds objects of the PG may be able to answer the pull of this one.</summary>
    public abstract bool MayPullFrom(PeerState peer, ObjectId id);

    /// <summary>Adds to a pull what <see cref="SourceOfPull"/> reads.</summary>
    public abstract void EncodePull(ObjectId id, WireWriter body);

    // ---- On the other OSDs.

    /// <summary>What is sent in answer to a pull.</summary>
    /// <exception cref="MalformedDataException">The pull does not fit the pool.</exception>
    public abstract ITransferSource SourceOfPull(ObjectId id, ref WireReader reader);

    /// <summary>Whether this OSD can send an object of which it has the version that is pulled.</summary>
    /// <param name="id">The object.</param>
    /// <param name="isLeftOver">The primary asks for an older version than the log names.</param>
    public abstract bool CanAnswerPull(ObjectId id, bool isLeftOver);

    /// <summary>Whether the refusal of a pull tells the primary that the object is damaged here.</summary>
    public abstract bool RefusesAsDamaged(ObjectId id);

    /// <summary>Whether the push of a version that this member does not miss is refused, so that the primary tries
    /// again. If not, it is ignored.</summary>
    public abstract bool RefusesUnexpectedPush(PgVersion version);
}
