using Storage.Consensus;

namespace Storage.Monitor.Quorum;

/// <summary>Reads that wait for Raft's ReadIndex. A read first waits until a majority has confirmed the leader, and
/// then until the entries that were committed by then are applied.</summary>
internal sealed class LinearizableReads
{
    private readonly Dictionary<ulong, Action<bool>> _unconfirmed = [];
    private readonly List<(ulong Index, Action<bool> Done)> _confirmed = [];
    private ulong _lastToken;

    /// <summary>Asks Raft to confirm a read. If Raft refuses, calls back at once and returns false.</summary>
    public bool TryBegin(RaftNode raft, Action<bool> done)
    {
        ulong token = ++_lastToken;
        if (raft.ReadIndex(token) != ProposeResult.Accepted)
        {
            done(false);
            return false;
        }

        _unconfirmed[token] = done;
        return true;
    }

    /// <summary>Notes the reads that Raft has confirmed, and fails those that it has given up.</summary>
    public void TakeResults(Ready ready)
    {
        foreach (ReadState read in ready.ReadStates)
        {
            if (_unconfirmed.Remove(read.Token, out Action<bool>? done))
            {
                _confirmed.Add((read.Index, done));
            }
        }

        foreach (ulong token in ready.FailedReads)
        {
            if (_unconfirmed.Remove(token, out Action<bool>? done))
            {
                done(false);
            }
        }
    }

    /// <summary>Completes the reads that wait for a majority; for a leader that is the only voter.</summary>
    public void CompleteUnconfirmed()
    {
        Action<bool>[] waiting = [.. _unconfirmed.OrderBy(read => read.Key).Select(read => read.Value)];
        _unconfirmed.Clear();
        Array.ForEach(waiting, done => done(true));
    }

    /// <summary>Completes the confirmed reads that need no entry after an index.</summary>
    public void CompleteUpTo(ulong appliedIndex)
    {
        for (int i = 0; i < _confirmed.Count; )
        {
            if (_confirmed[i].Index <= appliedIndex)
            {
                Action<bool> done = _confirmed[i].Done;
                _confirmed.RemoveAt(i);
                done(true);
            }
            else
            {
                i++;
            }
        }
    }
}
