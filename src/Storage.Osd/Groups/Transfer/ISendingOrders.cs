using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Who has objects sent to other OSDs, and learns what became of that.</summary>
internal interface ISendingOrders
{
    /// <summary>A target has an object, or has not taken it.</summary>
    void OnSent(OsdId target, ObjectId id, bool isTaken);

    /// <summary>The version in which a target has an object, as far as that is known; else Zero.</summary>
    PgVersion VersionAt(OsdId target, ObjectId id);

    /// <summary>A target has no room for an object; <see cref="OnSent"/> follows.</summary>
    void OnNoRoom(ObjectId id);

    /// <summary>This OSD's copy cannot be read.</summary>
    void OnSourceDamaged(ObjectId id);
}
