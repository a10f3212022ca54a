using System.Buffers.Binary;
using Storage.Reactor;

namespace Storage.Vhost;

/// <summary>What the disk tells its guest (virtio 1.2, §5.2). A running guest keeps these limits and features through
/// restarts and migrations, so a later release must not take any of them back.</summary>
internal static class VirtioBlock
{
    public const int SectorSize = 512;

    /// <summary>A message has eight bits for a queue's number.</summary>
    public const int MostQueues = 256;

    /// <summary>The bytes of a read or a write. The limits on segments keep a guest below that.</summary>
    public const int LongestTransfer = BufferPool.LargestBuffer;

    /// <summary>The bytes that one request may discard or zero.</summary>
    public const int LongestRange = 1 << 30;

    /// <summary>The most bytes of configuration that a hypervisor may ask for.</summary>
    public const int ConfigLength = 256;

    private const int MostSegments = 126; // with header and status they fill QEMU's default ring
    private const int LongestSegment = 128 << 10;
    private const int SectorsPerBlock = 8;

    public static VirtioFeatures FeaturesOf(bool isReadOnly) =>
        VirtioFeatures.SizeMax
        | VirtioFeatures.SegMax
        | VirtioFeatures.BlockSize
        | VirtioFeatures.Flush
        | VirtioFeatures.Topology
        | VirtioFeatures.MultiQueue
        | VirtioFeatures.LogAll
        | VirtioFeatures.IndirectDescriptors
        | VirtioFeatures.EventIndex
        | VirtioFeatures.ProtocolFeatures
        | VirtioFeatures.Version1
        | (isReadOnly ? VirtioFeatures.ReadOnly : VirtioFeatures.Discard | VirtioFeatures.WriteZeroes);

    /// <summary>Makes <c>struct virtio_blk_config</c> for a disk of so many bytes, with zeroes behind it.</summary>
    public static byte[] ConfigOf(long size)
    {
        byte[] config = new byte[ConfigLength];
        BinaryPrimitives.WriteInt64LittleEndian(config, size / SectorSize); // capacity
        Put(8, LongestSegment); // size_max
        Put(12, MostSegments); // seg_max
        Put(20, SectorSize); // blk_size
        config[24] = (byte)int.Log2(SectorsPerBlock); // physical_block_exp
        config[26] = SectorsPerBlock; // min_io_size
        config[32] = 1; // writeback: the volume may get a cache at any time
        BinaryPrimitives.WriteUInt16LittleEndian(config.AsSpan(34), MostQueues); // num_queues
        Put(36, LongestRange / SectorSize); // max_discard_sectors
        Put(40, 1); // max_discard_seg
        Put(44, SectorsPerBlock); // discard_sector_alignment
        Put(48, LongestRange / SectorSize); // max_write_zeroes_sectors
        Put(52, 1); // max_write_zeroes_seg
        config[56] = 1; // write_zeroes_may_unmap
        return config;

        void Put(int offset, int value) => BinaryPrimitives.WriteInt32LittleEndian(config.AsSpan(offset), value);
    }
}

[Flags]
internal enum VirtioFeatures : ulong
{
    SizeMax = 1 << 1, // VIRTIO_BLK_F_SIZE_MAX
    SegMax = 1 << 2, // VIRTIO_BLK_F_SEG_MAX
    ReadOnly = 1 << 5, // VIRTIO_BLK_F_RO
    BlockSize = 1 << 6, // VIRTIO_BLK_F_BLK_SIZE
    Flush = 1 << 9, // VIRTIO_BLK_F_FLUSH
    Topology = 1 << 10, // VIRTIO_BLK_F_TOPOLOGY
    MultiQueue = 1 << 12, // VIRTIO_BLK_F_MQ
    Discard = 1 << 13, // VIRTIO_BLK_F_DISCARD
    WriteZeroes = 1 << 14, // VIRTIO_BLK_F_WRITE_ZEROES
    LogAll = 1 << 26, // VHOST_F_LOG_ALL
    IndirectDescriptors = 1 << 28, // VIRTIO_F_INDIRECT_DESC
    EventIndex = 1 << 29, // VIRTIO_F_EVENT_IDX
    ProtocolFeatures = 1 << 30, // VHOST_USER_F_PROTOCOL_FEATURES
    Version1 = 1UL << 32, // VIRTIO_F_VERSION_1
    AccessPlatform = 1UL << 33, // VIRTIO_F_ACCESS_PLATFORM
    PackedRing = 1UL << 34, // VIRTIO_F_RING_PACKED
}

internal enum VirtioCommand : uint
{
    Read = 0, // VIRTIO_BLK_T_IN
    Write = 1, // VIRTIO_BLK_T_OUT
    Flush = 4, // VIRTIO_BLK_T_FLUSH
    GetId = 8, // VIRTIO_BLK_T_GET_ID
    Discard = 11, // VIRTIO_BLK_T_DISCARD
    WriteZeroes = 13, // VIRTIO_BLK_T_WRITE_ZEROES
}

internal enum VirtioStatus : byte
{
    Ok = 0, // VIRTIO_BLK_S_OK
    IoError = 1, // VIRTIO_BLK_S_IOERR
    Unsupported = 2, // VIRTIO_BLK_S_UNSUPP
}
