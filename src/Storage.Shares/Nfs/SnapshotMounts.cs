using Storage.Block;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>Mounts a share's snapshots for as long as clients use them. Each holds the pages that its log changes, so
/// only a few are kept.</summary>
internal sealed class SnapshotMounts(INfsHost host, MountOptions options, StateAccount account) : IDisposable
{
    private const int MostIdle = 8;
    private const int MostMounted = 32;

    private static readonly TimeSpan s_idle = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_longestIdle = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_freshList = TimeSpan.FromSeconds(1);

    private readonly List<Mounted> _mounted = []; // the one that was used last comes last
    private Task _refresh = Task.CompletedTask;
    private Task _lastMount = Task.CompletedTask;
    private long? _refreshedAt;
    private bool _isDisposed;

    /// <summary>The bytes of the pages that the mounted snapshots hold.</summary>
    public long Bytes =>
        _mounted.Sum(one => one.HasFailed ? 0L : one.Files.Result.Value.Parts.Store.Tree.DirtyPages) * TreePage.Bytes;

    /// <summary>Lists the snapshots as they were a second ago at most.</summary>
    public async ValueTask<IReadOnlyList<VolumeSnapshot>> ListAsync()
    {
        if (_refresh.IsCompleted && !(_refreshedAt is { } last && options.Time.GetElapsedTime(last) < s_freshList))
        {
            _refreshedAt = options.Time.GetTimestamp();
            _refresh = host.RefreshSnapshotsAsync();
        }

        await _refresh;
        return host.Snapshots;
    }

    public async ValueTask<FileResult<ShareFileSystem>> GetAsync(ulong id)
    {
        if (!(await ListAsync()).Any(snapshot => snapshot.Id == id))
        {
            return FileError.Stale;
        }

        if (_mounted.Find(one => one.Id == id) is not { } mounted)
        {
            mounted = new Mounted(id, MountAsync(id, _lastMount));
            _lastMount = mounted.Files;
        }

        mounted.UsedAt = options.Time.GetTimestamp();
        _mounted.Remove(mounted);
        _mounted.Add(mounted);
        if (_mounted.Count > MostMounted)
        {
            await Task.WhenAny(_mounted[0].Files);
            Close(one => _mounted.IndexOf(one) < _mounted.Count - MostMounted);
        }

        return await mounted.Files;
    }

    public void Tick() =>
        Close(one =>
            one.HasFailed
            || options.Time.GetElapsedTime(one.UsedAt)
                > (_mounted.IndexOf(one) < _mounted.Count - MostIdle ? s_idle : s_longestIdle)
        );

    public void Dispose()
    {
        _isDisposed = true;
        Close(_ => true);
    }

    // A request that still uses a closed snapshot gets no answer, and its client sends it again.
    private void Close(Predicate<Mounted> which)
    {
        foreach (Mounted one in _mounted.FindAll(one => one.Files.IsCompleted && which(one)))
        {
            _mounted.Remove(one);
            (one.HasFailed ? null : one.Files.Result.Value)?.Dispose();
        }
    }

    private bool TryMakeRoom()
    {
        account.Update();
        if (!account.HasRoomFor(StateNeed.Speed))
        {
            Close(one => one != _mounted.FindLast(other => !other.HasFailed));
            account.Update();
        }

        return account.HasRoomFor(StateNeed.Request);
    }

    // What a snapshot takes is known only after its mount, so they are mounted one at a time.
    private async Task<FileResult<ShareFileSystem>> MountAsync(ulong id, Task before)
    {
        await Task.WhenAny(before);
        if (!TryMakeRoom())
        {
            return FileError.Io;
        }

        try
        {
            if (await host.OpenSnapshotAsync(id) is not { } disk)
            {
                return FileError.Stale;
            }

            // A snapshot that is removed while it is read looks damaged, so that is no news for the operator.
            ShareFileSystem files = await ShareFileSystem.MountAsync(
                disk,
                new(options.Time, options.Random, options.Cache) { IsReadOnly = true }
            );
            if (_isDisposed)
            {
                files.Dispose();
            }

            return files;
        }
        catch (ShareDamagedException)
        {
            return FileError.Io;
        }
    }

    private sealed class Mounted(ulong id, Task<FileResult<ShareFileSystem>> files)
    {
        public ulong Id => id;

        public Task<FileResult<ShareFileSystem>> Files => files;

        public long UsedAt { get; set; }

        public bool HasFailed => files is not { IsCompletedSuccessfully: true, Result.IsOk: true };
    }
}
