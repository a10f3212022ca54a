using Storage.Cluster;

namespace Storage.Osd;

/// <summary>How full disks are.</summary>
internal interface IDiskRoom
{
    /// <summary>The bytes that background work may still add to an OSD's disk, as far as is known.</summary>
    long BackgroundRoomOf(OsdId osd);

    /// <summary>What an OSD's disk still takes, as far as is known.</summary>
    DiskRoom RoomOf(OsdId osd);

    /// <summary>A write was sent to an OSD that takes so much more of its disk than it has told of.</summary>
    void Spend(OsdId osd, long bytes);
}
