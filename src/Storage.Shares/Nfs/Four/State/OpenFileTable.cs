using Storage.Invariants;

namespace Storage.Nfs;

/// <summary>The opens and lock owners of all clients. It holds each open file, so that a removal leaves its data.
/// </summary>
/// <param name="files">The share.</param>
/// <param name="waits">Is woken when locks are freed.</param>
/// <param name="account">Says whether the gateway has memory for more.</param>
/// <param name="server">Tells this server's states from those of its predecessors; neither 0 nor all ones.</param>
internal sealed class OpenFileTable(ExportedFiles files, StateWaits waits, StateAccount account, uint server)
{
    // The most opens and lock owners of one client, and the most ranges that it may lock.
    private const int MostOfClient = 100_000;

    // The most opens, and the most locked ranges, of one file. Each request for another one looks at all of them.
    private const int MostOfFile = 10_000;

    private const int BytesOfState = 400; // without the name of its owner

    private readonly Dictionary<FileHandle, OpenFile> _open = [];
    private readonly Dictionary<ulong, int> _openInSnapshots = [];
    private ulong _lastNumber;

    /// <summary>An estimate of the states' memory, without their ranges.</summary>
    public long Bytes { get; private set; }

    /// <summary>What <see cref="StateId.Server"/> is for its states.</summary>
    public uint Server => server;

    /// <summary>The clients that have used up a file's opens, or its locked ranges; none while it has room.</summary>
    public static IEnumerable<Nfs4Client> CrowdOf(OpenFile? file, bool ofRanges) =>
        file is null || (ofRanges ? file.LockedRanges : file.Opens.Count) < MostOfFile ? []
        : ofRanges ? file.Lockers
        : file.Opens.Select(open => open.Client);

    public OpenFile? Find(FileHandle handle) => _open.GetValueOrDefault(handle);

    public OpenState? Find(FileHandle handle, Nfs4Client client, string owner) =>
        Find(handle)?.Opens.Find(open => open.Client == client && open.Owner == owner);

    /// <param name="client">Wants another open or lock owner.</param>
    /// <param name="siblings">The opens of that file, or the lock owners of that open.</param>
    public bool HasRoomFor(Nfs4Client client, int siblings) =>
        client.States.Count < MostOfClient && siblings < MostOfFile && HasMemoryFor(client);

    public bool HasRoomForRange(HeldState held) =>
        held.Client.Ranges < MostOfClient && held.File.LockedRanges < MostOfFile && HasMemoryFor(held.Client);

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
            CountOpenFile(handle, 1);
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
        OpenFile file = open.File;
        Remove(open, file.Opens);
        if (file.Opens.Count == 0)
        {
            Invariant.Holds(file.LockedRanges == 0); // no lock outlives its open
            _open.Remove(file.Handle);
            CountOpenFile(file.Handle, -1);
            files.Release(file.Handle);
        }
    }

    public void Free(LockState locks)
    {
        locks.File.UnlockAll(locks);
        Remove(locks, locks.Open.Locks);
        waits.Wake();
    }

    public void CloseAll(Nfs4Client client)
    {
        Invariant.Holds(client.IsGone);
        client.States.Values.OfType<OpenState>().ToList().ForEach(Close);
        Invariant.Holds(client.States.Count == 0);
        Invariant.Holds(client.Ranges == 0);
    }

    /// <summary>Ends the opens in snapshots that were removed. Linux asks for a file's attributes before it closes it,
    /// and gives up when the handle is stale. Those opens would keep the share in use.</summary>
    public void CloseInRemovedSnapshots()
    {
        if (_openInSnapshots.Count > 0 && files.FindRemoved(_openInSnapshots.Keys) is { Count: > 0 } removed)
        {
            _open
                .Values.Where(file => removed.Contains(file.Handle.Snapshot))
                .SelectMany(file => file.Opens)
                .ToList()
                .ForEach(Close);
        }
    }

    private void CountOpenFile(FileHandle handle, int change)
    {
        if (
            handle.Snapshot != 0
            && (_openInSnapshots[handle.Snapshot] = _openInSnapshots.GetValueOrDefault(handle.Snapshot) + change) == 0
        )
        {
            _openInSnapshots.Remove(handle.Snapshot);
        }
    }

    // A client gets no new state before it has said that it has reclaimed all.
    private bool HasMemoryFor(Nfs4Client client) =>
        account.HasRoomFor(client.HasReclaimed ? StateNeed.Request : StateNeed.Reclaim);

    private T Add<T>(T state, List<T> to)
        where T : HeldState
    {
        Invariant.Holds(!state.Client.IsGone); // nobody would ever free it
        state.Id = new StateId(0, server, ++_lastNumber);
        state.Client.States.Add(state.Id.Number, state);
        to.Add(state);
        Bytes += BytesOfState + (2 * state.Owner.Length);
        return state;
    }

    private void Remove<T>(T state, List<T> from)
        where T : HeldState
    {
        bool wasHeld = state.Client.States.Remove(state.Id.Number) & from.Remove(state);
        Invariant.Holds(wasHeld);
        Bytes -= BytesOfState + (2 * state.Owner.Length);
        Invariant.Holds(Bytes >= 0);
    }
}
