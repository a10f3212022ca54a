using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Runs the later steps of a client's read of many steps, a few at a time. A step of two bytes may take a
/// whole stripe to decode, so thousands of them at once would take gigabytes.</summary>
/// <param name="spares">The OSD's.</param>
/// <param name="store">Of the primary of an erasure-coded PG.</param>
/// <param name="owner">Hears of each step once.</param>
/// <param name="id">The object, which does not change until the last step has ended.</param>
internal sealed class QueuedReads(Spares<ContentRead> spares, GroupStore store, IReadOwner owner, ObjectId id)
    : IReadOwner
{
    /// <summary>So many steps of a read begin at once, and so many of the later ones are under way.</summary>
    public const int MostAtOnce = 32;

    private readonly Queue<(int Index, long Offset, int Length)> _waiting = new();
    private readonly ShardReader _reader = store.Erasure!.Reader;
    private readonly PgVersion _version = store.VersionOf(id);
    private int _running;
    private bool _isStarting;
    private bool _hasFailed;

    public bool LeavesHeat => owner.LeavesHeat;

    public void Add(int index, long offset, int length) => _waiting.Enqueue((index, offset, length));

    /// <summary>All steps have been added.</summary>
    public void Start()
    {
        _reader.Hold(id);
        StartMore();
    }

    public void OnRead(int index, ReadStatus status, BufferSegment data)
    {
        _running--;
        _hasFailed |= status != ReadStatus.Ok;
        owner.OnRead(index, status, data);
        if (!_isStarting)
        {
            StartMore();
        }
    }

    private void StartMore()
    {
        _isStarting = true;
        while (_running < MostAtOnce && _waiting.TryDequeue(out (int Index, long Offset, int Length) step))
        {
            // An object that is given up for lost goes although it is held.
            if (_hasFailed || store.VersionOf(id) != _version)
            {
                owner.OnRead(step.Index, ReadStatus.NotFound, default);
                continue;
            }

            _running++;
            ContentRead.For(spares, this, step.Index).ReadContent(_reader, id, step.Offset, step.Length);
        }

        _isStarting = false;
        if (_running == 0)
        {
            _reader.Release(id);
        }
    }
}
