using System.Runtime.InteropServices;

namespace Storage.Files;

/// <summary>Orders the operations that use the same blocks of a file across an <c>await</c>. So two writes do not both
/// fill one hole, and blocks are not freed under a read or a write. Operations get their turns in the order in which
/// they came.</summary>
internal sealed class BlockRangeLocks
{
    private readonly Dictionary<ulong, List<Turn>> _byFile = [];

    /// <summary>Queues for the blocks that hold some bytes. The caller waits for <see cref="Turn.Ready"/>.</summary>
    public Turn Enter(ulong file, long offset, long end, bool isExclusive)
    {
        List<Turn> turns = CollectionsMarshal.GetValueRefOrAddDefault(_byFile, file, out _) ??= [];
        var turn = new Turn(this, file, offset / FileLimits.BlockBytes, FileExtent.BlocksFor(end), isExclusive);
        turns.ForEach(turn.WaitFor);
        turns.Add(turn);
        return turn;
    }

    private void Leave(ulong file, Turn turn)
    {
        List<Turn> turns = _byFile[file];
        turns.Remove(turn);
        if (turns.Count == 0)
        {
            _byFile.Remove(file);
        }
    }

    /// <summary>One operation's place in the queue.</summary>
    internal sealed class Turn(BlockRangeLocks locks, ulong file, long block, long endBlock, bool isExclusive)
        : IDisposable
    {
        private readonly (long First, long End, bool IsExclusive) _wanted = (block, endBlock, isExclusive);
        private List<Turn>? _followers;
        private TaskCompletionSource? _ready;
        private int _ahead;

        public Task Ready => _ready?.Task ?? Task.CompletedTask;

        public void WaitFor(Turn earlier)
        {
            (long first, long end, bool excludes) = earlier._wanted;
            if ((excludes || _wanted.IsExclusive) && first < _wanted.End && _wanted.First < end)
            {
                _ready ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                _ahead++;
                (earlier._followers ??= []).Add(this);
            }
        }

        public void Dispose()
        {
            locks.Leave(file, this);
            _followers?.ForEach(static follower =>
            {
                if (--follower._ahead == 0)
                {
                    follower._ready!.SetResult();
                }
            });
        }
    }
}
