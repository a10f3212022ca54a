using System.Runtime.InteropServices;
using Storage.ObjectStore.Compression;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Makes a write's blocks those of its compressed form, if nothing happened to them meanwhile.</summary>
/// <param name="job">The write.</param>
/// <param name="runs">Gets where its parts lie from now on.</param>
/// <param name="checksums">Gets those of the blocks that stay plain.</param>
/// <returns>False if it stays what it is.</returns>
internal delegate bool PackInstaller(PackJob job, List<DirectRun> runs, List<uint> checksums);

/// <summary>
/// Writes on their way through compression. The transaction is applied at once, with the write as plain blocks in units
/// of their own, and its batch waits for the threads. When they are done, the write becomes blobs in the first of its
/// units and the rest is free again, in the map and in the batch alike; unless something happened to the blocks
/// meanwhile, or a checkpoint wrote them down: then it stays what it is. Either way the order of transactions is that
/// of their submission. Loop only.
/// </summary>
internal sealed class PackQueue
{
    private readonly IEventLoop _loop;
    private readonly BufferPool _pool;
    private readonly DataWriter _writer;
    private readonly StoreHealth _health;
    private readonly Packer? _inline;
    private readonly PackInstaller _install;
    private readonly List<PackJob> _jobs = [];
    private readonly List<DirectRun> _runs = [];
    private readonly List<uint> _checksums = [];
    private readonly WireWriter _meta = new(1024);
    private readonly Action<object?> _packed;
    private readonly Action<object?> _packInline;

    /// <summary>An empty queue.</summary>
    /// <param name="loop">The store's loop.</param>
    /// <param name="pool">Memory for compressed data.</param>
    /// <param name="writer">Writes what became of it.</param>
    /// <param name="health">Ends it all.</param>
    /// <param name="inline">Compresses on the loop, a part in each pass; null to leave it to the threads.</param>
    /// <param name="install">Puts the compressed form into the block maps.</param>
    public PackQueue(
        IEventLoop loop,
        BufferPool pool,
        DataWriter writer,
        StoreHealth health,
        Packer? inline,
        PackInstaller install
    )
    {
        (_loop, _pool, _writer, _health) = (loop, pool, writer, health);
        (_inline, _install) = (inline, install);
        _packed = job => End((PackJob)job!);
        _packInline = job => PackInline((PackJob)job!);
    }

    /// <summary>Writes under way.</summary>
    public int Count => _jobs.Count;

    /// <summary>Encodes a write with room for what may have to be said of it once it is compressed.</summary>
    /// <param name="meta">Where it is encoded.</param>
    /// <param name="settings">How to compress it.</param>
    /// <param name="pool">The pool that it counts for.</param>
    /// <param name="first">Its first block.</param>
    /// <param name="runs">The units it was given.</param>
    /// <param name="checksums">Of its blocks.</param>
    /// <returns>The job, to be started once the transaction is applied.</returns>
    public PackJob Plan(
        WireWriter meta,
        CompressionSettings settings,
        long pool,
        long first,
        ReadOnlySpan<DirectRun> runs,
        ReadOnlySpan<uint> checksums
    )
    {
        var job = new PackJob(_loop, _packed, settings, pool)
        {
            FirstBlock = first,
            IsWide = DirectFormat.IsWide(runs),
        };
        job.MetaLength = DirectFormat.PackedLength(checksums.Length, runs.Length, job.IsWide);
        meta.WriteInt32(
            checksums.Length
                | DirectFormat.HasBlobs
                | DirectFormat.HasRoom
                | (job.IsWide ? DirectFormat.HasWideUnits : 0)
        );
        meta.WriteInt32(job.MetaLength);
        job.MetaAt = meta.Length;
        DirectFormat.WriteRuns(meta, first, runs, checksums, mayBeBlobs: true, job.IsWide);
        meta.Reserve(job.MetaAt + job.MetaLength - meta.Length).Clear();
        return job;
    }

    /// <summary>The job for a staged write, whose record has the plain data and stays as it is.</summary>
    public PackJob PlanStaged(CompressionSettings settings, long pool, long first) =>
        new(_loop, _packed, settings, pool) { FirstBlock = first };

    /// <summary>Sends a write that was applied to be compressed.</summary>
    /// <param name="job">The write.</param>
    /// <param name="waiter">The batch of its transaction, or the staged write.</param>
    /// <param name="metaAt">Where in the batch the transaction's steps begin.</param>
    /// <param name="data">Its blocks, page-aligned; a reference is taken.</param>
    /// <param name="runs">The units it was given.</param>
    /// <param name="checksums">Of its blocks.</param>
    public void Start(
        PackJob job,
        IDataWaiter waiter,
        int metaAt,
        BufferSegment data,
        ReadOnlySpan<DirectRun> runs,
        ReadOnlySpan<uint> checksums
    )
    {
        job.MetaAt += metaAt;
        data.Buffer!.Retain();
        job.Prepare(waiter, data, runs, checksums, _pool.Rent(data.Length));
        _jobs.Add(job);
        waiter.BeginData(isSideWrite: false);
        if (_inline is not null)
        {
            _loop.Post(_packInline, job);
        }
        else
        {
            job.Start(PackThreads.Shared);
        }
    }

    /// <summary>Before a snapshot: what is not compressed yet is written down as it is, and stays so.</summary>
    public void Fix()
    {
        foreach (PackJob job in _jobs)
        {
            job.Fix();
        }
    }

    /// <summary>The plain data of a write under way, from a unit on; empty if none has that unit.</summary>
    public ReadOnlySpan<byte> Find(long unit)
    {
        foreach (PackJob job in _jobs)
        {
            if (DirectRun.Find(job.Runs, job.Data.Span, unit) is { IsEmpty: false } found)
            {
                return found;
            }
        }

        return default;
    }

    private void PackInline(PackJob job)
    {
        if (job.RunPiece(_inline!, 1))
        {
            _loop.Post(_packInline, job);
        }
    }

    private void End(PackJob job)
    {
        _jobs.Remove(job);
        if (!_health.IsRunning)
        {
            job.Release();
            return;
        }

        IDataWaiter waiter = job.Waiter!;
        _runs.Clear();
        _checksums.Clear();
        if (!job.IsFixed && _install(job, _runs, _checksums))
        {
            if (waiter is JournalBatch batch)
            {
                RewriteRecord(job, batch);
            }

            _writer.Write(waiter, CollectionsMarshal.AsSpan(_runs), job.Data, job.Packed);
        }
        else
        {
            _writer.Write(waiter, job.Runs, job.Data, null);
        }

        job.Release();
        waiter.EndData(isSideWrite: false); // its writes are counted by now
    }

    private void RewriteRecord(PackJob job, JournalBatch batch)
    {
        _meta.Clear();
        DirectFormat.WriteRuns(
            _meta,
            job.FirstBlock,
            CollectionsMarshal.AsSpan(_runs),
            CollectionsMarshal.AsSpan(_checksums),
            mayBeBlobs: true,
            job.IsWide
        );
        Span<byte> room = batch.Span.Slice(job.MetaAt, job.MetaLength);
        _meta.WrittenSpan.CopyTo(room);
        room[_meta.Length..].Clear();
    }
}
