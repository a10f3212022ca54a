using System.Text;
using Storage.Nfs;

namespace Storage.Simulation.Shares;

/// <summary>A file that an <see cref="Nfs4Mount"/> has open.</summary>
public sealed class MountedFile
{
    /// <summary>Its handle.</summary>
    public required byte[] Handle { get; init; }

    /// <summary>A server has refused to give the open or its lock back. Nothing can be done with it any more.</summary>
    public bool IsLost { get; internal set; }

    /// <summary>It <see cref="IsLost"/> because the file itself no longer exists.</summary>
    public bool IsStale { get; internal set; }

    /// <summary>The state under which it is read and written.</summary>
    public StateId State => Lock ?? Open;

    internal (int Access, int Denies, byte[] Owner) Wanted { get; init; }

    internal StateId Open { get; set; }

    /// <summary>The state of its lock on all bytes; null if it has none.</summary>
    internal StateId? Lock { get; set; }
}

/// <summary>A small client of NFS 4.2, for the simulator and for benchmarks. It caches nothing, and reclaims its opens
/// and locks after a failover. Directories are named by their handles, and null is the root. Each method throws
/// <see cref="Nfs4Exception"/> if the server refuses.</summary>
public sealed class Nfs4Mount
{
    private const int WaitingWriteLock = 4;

    private readonly List<MountedFile> _open = [];
    private int _owners;
    private byte[]? _root;

    /// <summary>Uses a session.</summary>
    public Nfs4Mount(Nfs4Connection connection)
    {
        Connection = connection;
        Func<Task>? ofOthers = connection.Reclaim; // a machine has one session for all that it mounts from a server
        connection.Reclaim = async () =>
        {
            await (ofOthers?.Invoke() ?? Task.CompletedTask);
            await ReclaimAsync();
        };
    }

    /// <summary>Its session, for other operations.</summary>
    public Nfs4Connection Connection { get; }

    /// <summary>The path of its root on the server, as in <c>pool/team</c>; empty for the server's root.</summary>
    public string Path { get; init; } = "";

    /// <summary>Opens a file under an owner of its own.</summary>
    /// <param name="directory">Its directory.</param>
    /// <param name="name">Its name.</param>
    /// <param name="creates">Creates it if it is missing.</param>
    /// <param name="access">1 to read, 2 to write, 3 for both.</param>
    /// <param name="denies">The same for what others may not do; 0 for nothing.</param>
    public async Task<MountedFile> OpenAsync(
        byte[]? directory,
        string name,
        bool creates = true,
        int access = 3,
        int denies = 0
    )
    {
        directory ??= await FindRootAsync();
        (int, int, byte[]) wanted = (access, denies, BitConverter.GetBytes(++_owners));
        using Nfs4Reply reply = await Connection.RunAsync(request =>
        {
            XdrWriter to = AddOpen(request.Put(directory), wanted).Write(creates);
            (creates ? WriteMode(to.Write(0), 0b110_110_110) : to).Write(0).WriteOpaque(Encoding.UTF8.GetBytes(name));
            request.Add(Nfs4Operation.GetHandle);
        });
        StateId state = ReadOpen(reply);
        if (reply.IsOfLostSession)
        {
            // The reclaims may be over, and they have not known of this open.
            return await OpenAsync(directory, name, creates: false, access, denies);
        }

        _open.Add(
            new MountedFile
            {
                Handle = reply.Skip(Nfs4Operation.GetHandle).ReadBytes(),
                Wanted = wanted,
                Open = state,
            }
        );
        return _open[^1];
    }

    /// <summary>Closes a file, and so frees its lock.</summary>
    public async Task CloseAsync(MountedFile file)
    {
        try
        {
            await RunAsync(file.Handle, Nfs4Operation.Close, to => file.Open.Write(to.Write(0)));
        }
        finally
        {
            _open.Remove(file);
        }
    }

    /// <summary>Tries to lock all of a file for writing. The server may wait a little for the lock.</summary>
    public async Task<bool> TryLockAsync(MountedFile file)
    {
        using Nfs4Reply reply = await Connection.RunAsync(request => AddLock(request, file, isReclaim: false));
        file.Lock = reply.Status == NfsStatus.Denied ? null : StateId.Read(reply.Skip(Nfs4Operation.Lock));
        return file.Lock is not null;
    }

    /// <summary>Frees a file's lock.</summary>
    public async Task UnlockAsync(MountedFile file)
    {
        await RunAsync(file.Handle, Nfs4Operation.Unlock, to =>
            file.State.Write(to.Write(WaitingWriteLock).Write(0)).WriteHyper(0).WriteHyper(ulong.MaxValue)
        );
        file.Lock = null;
    }

    /// <summary>Writes at most a MiB.</summary>
    public Task WriteAsync(MountedFile file, long offset, ReadOnlyMemory<byte> data) =>
        RunAsync(file.Handle, Nfs4Operation.Write, to =>
            file.State.Write(to).WriteHyper(offset).Write(2).WriteOpaque(data.Span)
        );

    /// <summary>Reads at most a MiB, and returns the number of bytes; fewer come only at the file's end.</summary>
    public async Task<int> ReadAsync(MountedFile file, long offset, Memory<byte> into)
    {
        using Nfs4Reply reply = await Connection.RunAsync(
            request =>
                file.State.Write(request.Put(file.Handle).Add(Nfs4Operation.Read))
                    .WriteHyper(offset)
                    .Write(into.Length),
            isCached: false
        );
        reply.Skip(Nfs4Operation.Read).ReadBoolean();
        Span<byte> data = reply.Results.ReadOpaque().Span;
        data.CopyTo(into.Span);
        return data.Length;
    }

    /// <summary>Sets a file's size.</summary>
    public Task ResizeAsync(MountedFile file, long size) =>
        RunAsync(file.Handle, Nfs4Operation.SetAttributes, to =>
            file.State.Write(to).Write(1).Write(1 << (int)Nfs4Attribute.Size).Write(8).WriteHyper(size)
        );

    /// <summary>Makes a range read as zeroes.</summary>
    public Task PunchAsync(MountedFile file, long offset, long length) =>
        RunAsync(file.Handle, Nfs4Operation.Deallocate, to =>
            file.State.Write(to).WriteHyper(offset).WriteHyper(length)
        );

    /// <summary>Creates a directory that everybody may write, unless it exists, and returns its handle.</summary>
    public async Task<byte[]> MakeDirectoryAsync(byte[]? directory, string name)
    {
        directory ??= await FindRootAsync();
        using Nfs4Reply reply = await Connection.RunAsync(request =>
            WriteMode(
                request.Put(directory).Add(Nfs4Operation.Create).Write(2).WriteOpaque(Encoding.UTF8.GetBytes(name)),
                0b111_111_111
            )
        );
        _ = reply.Status == NfsStatus.Exists ? null : reply.Skip(Nfs4Operation.Create);
        return await LookUpAsync(directory, name);
    }

    /// <summary>Finds the handle of a name.</summary>
    public async Task<byte[]> LookUpAsync(byte[]? directory, string name) =>
        await WalkAsync(directory ?? await FindRootAsync(), name);

    /// <summary>Removes a name.</summary>
    public async Task RemoveAsync(byte[]? directory, string name) =>
        await RunAsync(directory ?? await FindRootAsync(), Nfs4Operation.Remove, to =>
            to.WriteOpaque(Encoding.UTF8.GetBytes(name))
        );

    /// <summary>Renames a file within its directory.</summary>
    public async Task RenameAsync(byte[]? directory, string name, string newName)
    {
        directory ??= await FindRootAsync();
        using Nfs4Reply reply = await Connection.RunAsync(request =>
        {
            request.Put(directory).Add(Nfs4Operation.SaveHandle);
            request.Add(Nfs4Operation.Rename, name).WriteOpaque(Encoding.UTF8.GetBytes(newName));
        });
        reply.Skip(Nfs4Operation.Rename);
    }

    /// <summary>Lists a directory with the attributes that <c>ls -l</c> needs, and returns names and sizes.</summary>
    public async Task<List<(string Name, long Size)>> ListAsync(byte[]? directory)
    {
        const uint SizeHandleAndId = (1 << 4) | (1 << 19) | (1 << 20);
        const uint ModeLinksOwnersAndTimes = 0b11_1010 | (1 << 15) | (1 << 20) | (1 << 21);
        directory ??= await FindRootAsync();
        var entries = new List<(string, long)>();
        for ((ulong cookie, bool isAtEnd) = (0, false); !isAtEnd; )
        {
            using Nfs4Reply reply = await Connection.RunAsync(
                request =>
                    request
                        .Put(directory)
                        .Add(Nfs4Operation.ReadDirectory)
                        .WriteHyper(cookie)
                        .WriteHyper(0)
                        .Write(0)
                        .Write(1 << 20)
                        .Write(2)
                        .Write(SizeHandleAndId)
                        .Write(ModeLinksOwnersAndTimes),
                isCached: false
            );
            XdrReader from = reply.Skip(Nfs4Operation.ReadDirectory);
            for (from.ReadUInt64(); from.ReadBoolean(); )
            {
                (cookie, string name) = (from.ReadUInt64(), Encoding.UTF8.GetString(from.ReadOpaque().Span));
                from.ReadFixed(sizeof(uint) * from.ReadAtMost(4));
                entries.Add((name, new XdrReader(from.ReadOpaque()).ReadOffset()));
            }

            isAtEnd = from.ReadBoolean();
        }

        return entries;
    }

    /// <summary>Renews the lease.</summary>
    public async Task RenewAsync() => (await Connection.RunAsync(_ => { })).Dispose();

    private static XdrWriter WriteMode(XdrWriter to, int mode) =>
        to.Write(2).Write(0).Write(1 << ((int)Nfs4Attribute.Mode - 32)).Write(4).Write(mode);

    private static XdrWriter AddOpen(Nfs4Request request, (int Access, int Denies, byte[] Owner) wanted) =>
        request
            .Add(Nfs4Operation.Open)
            .Write(0)
            .Write(wanted.Access)
            .Write(wanted.Denies)
            .WriteHyper(0)
            .WriteOpaque(wanted.Owner);

    private static StateId ReadOpen(Nfs4Reply reply)
    {
        XdrReader from = reply.Skip(Nfs4Operation.Open);
        var state = StateId.Read(from);
        from.ReadFixed(24);
        from.ReadFixed(sizeof(uint) * (from.ReadAtMost(4) + 1));
        return state;
    }

    private static void AddLock(Nfs4Request request, MountedFile file, bool isReclaim)
    {
        XdrWriter to = request.Put(file.Handle).Add(Nfs4Operation.Lock).Write(WaitingWriteLock).Write(isReclaim);
        file.Open.Write(to.WriteHyper(0).WriteHyper(ulong.MaxValue).Write(true).Write(0))
            .Write(0)
            .WriteHyper(0)
            .WriteOpaque(file.Wanted.Owner);
    }

    private async ValueTask<byte[]?> FindRootAsync() =>
        Path.Length == 0 ? null : _root ??= await WalkAsync(null, Path.Split('/'));

    private async Task<byte[]> WalkAsync(byte[]? directory, params string[] names)
    {
        using Nfs4Reply reply = await Connection.RunAsync(request =>
        {
            request.Put(directory);
            Array.ForEach(names, name => request.Add(Nfs4Operation.LookUp, name));
            request.Add(Nfs4Operation.GetHandle);
        });
        return reply.Skip(Nfs4Operation.GetHandle).ReadBytes();
    }

    private async Task RunAsync(byte[]? handle, Nfs4Operation operation, Action<XdrWriter> arguments)
    {
        using Nfs4Reply reply = await Connection.RunAsync(request => arguments(request.Put(handle).Add(operation)));
        reply.Skip(operation);
    }

    private async Task ReclaimAsync()
    {
        foreach (MountedFile file in _open.FindAll(file => !file.IsLost))
        {
            try
            {
                using Nfs4Reply opened = await Connection.ReclaimAsync(request =>
                    AddOpen(request.Put(file.Handle), file.Wanted).Write(false).Write(1).Write(0)
                );
                file.Open = ReadOpen(opened);
                using Nfs4Reply? locked = file.Lock is null
                    ? null
                    : await Connection.ReclaimAsync(request => AddLock(request, file, isReclaim: true));
                file.Lock = locked is null ? null : StateId.Read(locked.Skip(Nfs4Operation.Lock));
            }
            catch (Nfs4Exception e) when (e.Status != NfsStatus.BadSession)
            {
                (file.IsLost, file.Open, file.Lock) = (true, StateId.Invalid, null);
                file.IsStale = e.Status == NfsStatus.Stale;
            }
        }
    }
}
