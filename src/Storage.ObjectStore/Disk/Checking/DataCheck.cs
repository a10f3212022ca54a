using System.Numerics;
using Storage.Coding;
using Storage.ObjectStore.Compression;
using Storage.ObjectStore.Device;
using Storage.ObjectStore.Offline;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>A block that lies plain in a unit, of the object with a number.</summary>
internal readonly record struct StoredBlock(long Unit, uint Checksum, ulong Number, long Block);

/// <summary>Blocks that lie compressed, of a chunk of the object with a number.</summary>
internal readonly record struct StoredBlob(ChunkBlob Slot, ulong Number, int Chunk);

/// <summary>The part of a check that reads every block and compares its checksum. It takes blocks in batches, and
/// reads each batch in the order of the disk. What snapshots share is read once, unless it is damaged.</summary>
internal sealed class DataCheck(IBlockDevice device, Superblock super, BufferPool pool)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int BatchBlocks = 1 << 20;
    private readonly List<StoredBlock> _blocks = [];
    private readonly List<StoredBlob> _blobs = [];
    private readonly ulong[]?[] _sound = new ulong[]?[SpaceMap.PagesOf(super.DataUnits)]; // a bit for each unit

    /// <summary>True if the batch should be read before more is added.</summary>
    public bool IsFull => _blocks.Count + (_blobs.Count * Blob.MostBlocks) >= BatchBlocks;

    public void Add(in StoredBlock block) => _blocks.Add(block);

    public void Add(in StoredBlob blob) => _blobs.Add(blob);

    /// <summary>Reads the batch, and begins a new one.</summary>
    /// <param name="objects">Whose the blocks are, by number.</param>
    /// <param name="report">Gets the sums.</param>
    /// <param name="problem">Told of each finding.</param>
    /// <returns>A task that completes on the loop.</returns>
    public async Task RunAsync(ObjectTable objects, StoreCheckReport report, Action<string> problem)
    {
        report.BlocksVerified += _blocks.RemoveAll(block => IsSound(block.Unit));
        await CheckBlocksAsync(_blocks, objects, report, problem);
        await CheckBlobsAsync(_blobs, objects, report, problem);
        _blocks.Clear();
        _blobs.Clear();
    }

    private bool IsSound(long unit) =>
        _sound[SpacePage.PageOf(unit)] is { } page && (page[SpacePage.StretchOf(unit)] >> (int)(unit % 64) & 1) != 0;

    private void SetSound(long unit) =>
        (_sound[SpacePage.PageOf(unit)] ??= new ulong[SpacePage.Stretches])[SpacePage.StretchOf(unit)] |=
            1UL << (int)(unit % 64);

    private async Task CheckBlocksAsync(
        List<StoredBlock> blocks,
        ObjectTable objects,
        StoreCheckReport report,
        Action<string> problem
    )
    {
        const int Window = 256;
        blocks.Sort(static (a, b) => a.Unit.CompareTo(b.Unit));
        PageBuffer buffer = pool.Rent(Window * BlockSize);
        try
        {
            for (int from = 0; from < blocks.Count; )
            {
                long first = blocks[from].Unit;
                int to = from;
                while (to < blocks.Count && blocks[to].Unit < first + Window)
                {
                    to++;
                }

                int length = (int)(blocks[to - 1].Unit - first + 1) * BlockSize;
                var io = new AwaitableCompletion();
                device.Read(super.UnitOffset(first), buffer.Slice(0, length), io);
                int got = await io.Task;
                for (int i = from; i < to; i++)
                {
                    int offset = (int)(blocks[i].Unit - first) * BlockSize;
                    if (
                        offset + BlockSize <= got
                        && Crc32C.Compute(buffer.Span.Slice(offset, BlockSize)) == blocks[i].Checksum
                    )
                    {
                        report.BlocksVerified++;
                        SetSound(blocks[i].Unit);
                        continue;
                    }

                    report.BlocksDamaged++;
                    string name = objects.NameOf(objects.Find(blocks[i].Number)!.Value);
                    problem(
                        $"{name}: bytes {blocks[i].Block * BlockSize} to "
                            + $"{(blocks[i].Block + 1) * BlockSize} "
                            + $"{(got < 0 ? $"cannot be read ({new IoError(-got)})" : "fail their checksum")}"
                    );
                }

                from = to;
            }
        }
        finally
        {
            buffer.Release();
        }
    }

    private async Task CheckBlobsAsync(
        List<StoredBlob> blobs,
        ObjectTable objects,
        StoreCheckReport report,
        Action<string> problem
    )
    {
        using var packer = new Packer();
        byte[] content = new byte[Blob.MostBlocks * BlockSize];
        blobs.Sort(static (a, b) => a.Slot.Blob.Unit.CompareTo(b.Slot.Blob.Unit));
        PageBuffer buffer = pool.Rent(Blob.MostBlocks * BlockSize);
        try
        {
            long last = 0;
            bool good = false;
            string why = "";
            foreach ((ChunkBlob slot, ulong number, int chunk) in blobs)
            {
                Blob blob = slot.Blob;
                if (IsSound(blob.Unit))
                {
                    good = true;
                }
                else if (blob.Unit != last)
                {
                    last = blob.Unit;
                    int length = blob.Units * BlockSize;
                    var io = new AwaitableCompletion();
                    device.Read(super.UnitOffset(blob.Unit), buffer.Slice(0, length), io);
                    int got = await io.Task;
                    bool matches = got == length && blob.HasChecksums(buffer.Span);
                    good =
                        matches
                        && packer.Unpack(
                            blob.Algorithm,
                            buffer.Span[..blob.Length],
                            content.AsSpan(0, blob.Blocks * BlockSize)
                        );
                    why =
                        got < 0 ? $"cannot be read ({new IoError(-got)})"
                        : matches ? "cannot be decompressed"
                        : "fail their checksum";
                    if (good)
                    {
                        SetSound(blob.Unit);
                    }
                }

                int blocks = BitOperations.PopCount(slot.Mask);
                report.BlocksVerified += good ? blocks : 0;
                report.BlocksDamaged += good ? 0 : blocks;
                if (!good)
                {
                    long from = ((long)chunk * Chunk.Blocks) + BitOperations.TrailingZeroCount(slot.Mask);
                    long to = ((long)chunk * Chunk.Blocks) + Chunk.Blocks - BitOperations.LeadingZeroCount(slot.Mask);
                    string name = objects.NameOf(objects.Find(number)!.Value);
                    problem($"{name}: bytes {from * BlockSize} to {to * BlockSize}, compressed, {why}");
                }
            }
        }
        finally
        {
            buffer.Release();
        }
    }
}
