namespace Storage.Nfs;

/// <summary>The opens and lock owners of all clients. It holds each open file, so that a removal leaves its data.
/// </summary>
/// <param name="files">The share.</param>
/// <param name="waits">Is woken when locks are freed.</param>
/// <param name="server">Tells this server's states from those of its predecessors; neither 0 nor all ones.</param>
internal sealed class OpenFileTable(ExportedFiles files, StateWaits waits, uint server)
{
    /// <summary>The most opens and lock owners of one client, and the most ranges that it may lock.</summary>
    public const int MostOfClient = 100_000;

    /// <summary>The most locked ranges of one file. Each request for a lock looks at all of them.</summary>
    public const int MostRangesOfFile = 10_000;

    private const int MostOfShare = 500_000;

    private readonly Dictionary<FileHandle, OpenFile> _open = [];
    private ulong _lastNumber;
    private int _states;

    public OpenFile? Find(FileHandle handle) => _open.GetValueOrDefault(handle);

    public OpenState? Find(FileHandle handle, Nfs4Client client, string owner) =>
        Find(handle)?.Opens.Find(open => open.Client == client && open.Owner == owner);

    public bool HasRoomFor(Nfs4Client client) => client.States.Count < MostOfClient && _states < MostOfShare;

    /// <summary>Finds an owner's open, or adds one without any access. It takes over the caller's hold of the file.
    /// </summary>
    public OpenState Open(FileHandle handle, Nfs4Client client, string owner)
    {
        if (_open.TryGetValue(handle, out OpenFile? file))
        {
            files.Release(handle);
        }
        else
        {
            _open.Add(handle, file = new OpenFile(handle));
        }

        return Find(handle, client, owner) ?? Add(new OpenState(client, file, owner), file.Opens);
    }

    /// <summary>Finds the state of a lock owner under an open, or adds one without locks.</summary>
    public LockState LocksOf(OpenState open, string owner) =>
        open.Locks.Find(locks => locks.Owner == owner) ?? Add(new LockState(open, owner), open.Locks);

    /// <summary>Ends an open, and with it the locks that were taken under it.</summary>
    public void Close(OpenState open)
    {
        open.Locks.ToList().ForEach(Free);
        Remove(open, open.File.Opens);
        if (open.File.Opens.Count == 0)
        {
            _open.Remove(open.File.Handle);
            files.Release(open.File.Handle);
        }
    }

    public void Free(LockState locks)
    {
        locks.File.UnlockAll(locks);
        Remove(locks, locks.Open.Locks);
        waits.Wake();
    }

    public void CloseAll(Nfs4Client client) => client.States.Values.OfType<OpenState>().ToList().ForEach(Close);

    private T Add<T>(T state, List<T> to)
        where T : HeldState
    {
        state.Id = new StateId(0, server, ++_lastNumber);
        state.Client.States.Add(state.Id.Number, state);
        to.Add(state);
        _states++;
        return state;
    }

    private void Remove<T>(T state, List<T> from)
        where T : HeldState
    {
        state.Client.States.Remove(state.Id.Number);
        from.Remove(state);
        _states--;
    }
}
