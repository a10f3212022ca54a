using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>What an <see cref="IObjectBackend"/> is made for: one copy of one PG.</summary>
/// <param name="Group">The PG.</param>
/// <param name="Self">The OSD that holds the copy.</param>
/// <param name="Reads">Reads what the copy stores.</param>
public readonly record struct BackendContext(PgId Group, OsdId Self, IStoreReads Reads);

/// <summary>
/// How a group keeps its objects: what each member stores of their content. All duties deal with content as clients
/// know it, and ask here what that is on a disk. Versions, attributes and omap are the same on every member.
/// </summary>
public interface IObjectBackend
{
    /// <summary>Whether all members store the same, so that a write is packed once for all of them.</summary>
    bool IsSameForAll { get; }

    /// <summary>Begins to read an object's content; it may end within this call.</summary>
    /// <param name="owner">Gets the content, and a reference on it.</param>
    /// <param name="index">Tells this read from the owner's others.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    void Read(IReadOwner owner, int index, ObjectId id, long offset, int length);

    /// <summary>Adds what a member does for a write to its transaction.</summary>
    /// <param name="write">The write, with content; stays as it is.</param>
    /// <param name="member">Who carries it out.</param>
    /// <param name="to">The member's transaction.</param>
    void Write(Transaction write, OsdId member, Transaction to);

    /// <summary>What a member stores in place of content, to bring an object back there.</summary>
    /// <param name="content">The content; its reference passes to the result.</param>
    /// <param name="member">Who gets it.</param>
    /// <returns>The bytes, with one reference.</returns>
    BufferSegment Recover(BufferSegment content, OsdId member);

    /// <summary>Describes what this member stores, for a scrub: members that are sound come to the same.</summary>
    /// <param name="stored">The next bytes of an object, as they are on the disk.</param>
    /// <param name="digest">Of the bytes before, or 0.</param>
    /// <returns>The digest with these bytes.</returns>
    uint Describe(BufferSegment stored, uint digest);

    /// <summary>Takes an object here back to the version that the authoritative log says, if what that needs was
    /// kept.</summary>
    /// <param name="id">The object; the copy is whole.</param>
    /// <param name="to">An older version than it has.</param>
    /// <param name="steps">Where the steps go.</param>
    /// <returns>False if another member has to send the object.</returns>
    bool TryRollBack(ObjectId id, PgVersion to, Transaction steps);
}
