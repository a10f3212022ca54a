using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the reading of shards means for the group's other duties.</summary>
internal interface IShardEvents
{
    /// <summary>No rows of an object are being gathered any more, so it may change.</summary>
    void OnReleased(ObjectId id);

    /// <summary>As the primary: an OSD, perhaps this one, could not read its shard of an object.</summary>
    void OnDamaged(OsdId osd, ObjectId id);

    /// <summary>As the primary: everybody was asked, and fewer than k shards of an object are at hand.</summary>
    void OnUndecodable(ObjectId id, bool isDamaged);
}
