using Storage.Cluster;

namespace Storage.Osd;

/// <summary>The primary's requests for objects that it lacks.</summary>
internal interface IPullOrders
{
    /// <summary>Whether an object in this version was asked of an OSD and is still wanted.</summary>
    bool IsExpected(OsdId from, ObjectId id, PgVersion version);

    /// <summary>Whether what comes is an older version that somebody has left: the object stays missing.</summary>
    bool IsLeftOver(ObjectId id);

    /// <summary>An OSD does not have the object in this version, or cannot read it.</summary>
    void OnRefused(OsdId from, ObjectId id, PgVersion version, bool isDamaged);

    /// <summary>All of the object is durable here.</summary>
    void OnReceived(ObjectId id);

    /// <summary>A piece builds on a version that this OSD no longer has.</summary>
    void OnOtherBase(ObjectId id);

    /// <summary>This OSD has no room for a piece; <see cref="OnNotTaken"/> follows.</summary>
    void OnNoRoom(ObjectId id);

    /// <summary>This OSD could not take a piece of it.</summary>
    void OnNotTaken(ObjectId id);
}
