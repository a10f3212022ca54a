using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text.Json;

namespace Storage.Backup;

/// <summary>
/// Somebody who writes to a repository. Its sign stands in the bucket before it looks at what is there, and until its
/// backup stands: so garbage collection knows that it has to wait, or the session knows what is about to go
/// (<see cref="GarbageCollector"/>).
/// </summary>
public sealed class BackupSession : IAsyncDisposable
{
    private static readonly ConcurrentDictionary<uint, bool> s_ofThisProcess = new();

    // Well below the time for which collections keep what a session that they took for dead has left.
    private static readonly TimeSpan s_longestAbsence = TimeSpan.FromDays(3);

    private readonly Repository _repository;
    private readonly SessionMark _mark;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _renewing;
    private long _lookedAtTicks; // by the wall clock, which also counts the time in which the machine sleeps
    private volatile bool _wasEnded;
    private bool _isDone;

    private BackupSession(Repository repository, uint id, SessionMark mark)
    {
        _repository = repository;
        Id = id;
        _mark = mark;
        _lookedAtTicks = mark.Began.UtcTicks;
        _renewing = RenewAsync();
    }

    /// <summary>Drawn at random.</summary>
    public uint Id { get; }

    /// <summary>The chunks that were on garbage lists when the session began. It must not use them.</summary>
    internal IReadOnlySet<ChunkName> Garbage { get; private set; } = new HashSet<ChunkName>();

    private bool WasAbsentTooLong =>
        _repository.Time.GetUtcNow().UtcTicks - Volatile.Read(ref _lookedAtTicks) > s_longestAbsence.Ticks;

    /// <summary>Begins to back a volume up.</summary>
    /// <param name="repository">Where to.</param>
    /// <param name="volume">Its name.</param>
    /// <param name="volumeId">Its id.</param>
    /// <param name="notice">Told whom the session waits for; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="BackupRunningException">Somebody else backs it up at the moment.</exception>
    public static async Task<BackupSession> BeginAsync(
        Repository repository,
        string volume,
        string volumeId,
        Action<string>? notice,
        CancellationToken cancellation
    )
    {
        uint id = BitConverter.ToUInt32(RandomNumberGenerator.GetBytes(sizeof(uint)));
        var mark = new SessionMark
        {
            Volume = volume,
            VolumeId = volumeId,
            Host = Environment.MachineName,
            Machine = repository.Sessions.Machine,
            Process = Environment.ProcessId,
            OutlivesSession = repository.Sessions.IsDaemon ? true : null,
            Began = repository.Time.GetUtcNow(),
        };
        s_ofThisProcess[id] = true;
        try
        {
            await WriteAsync(repository, id, mark, cancellation);
        }
        catch
        {
            s_ofThisProcess.TryRemove(id, out _);
            throw;
        }

        var session = new BackupSession(repository, id, mark);
        try
        {
            SessionList known = await SessionList.ReadAsync(repository.Bucket, cancellation);
            foreach (uint other in known.Open.Where(other => other != id))
            {
                if (
                    await ReadAsync(repository, other, cancellation) is { } rival
                    && rival.VolumeId == volumeId
                    && !await TryEndAsync(repository, other, notice, cancellation)
                )
                {
                    throw new BackupRunningException(
                        $"{volume} is being backed up by process {rival.Process} on {rival.Host} since "
                            + $"{rival.Began:yyyy-MM-ddTHH:mm:ss}Z: try again when that is done"
                    );
                }
            }

            // The lists are read after the sign was written, so a later list waits for this session. They are read
            // before the previous backup is: that backup, its listed chunks and their list could all go in between,
            // and the new backup would inherit chunks that no longer exist.
            session.Garbage = (await GarbageList.ReadAllAsync(repository, cancellation))
                .Values.SelectMany(list => list.Names())
                .ToHashSet();
            return session;
        }
        catch
        {
            await session.DisposeAsync();
            throw;
        }
    }

    /// <summary>Puts the finished backup into the list.</summary>
    /// <exception cref="BackupException">The session was taken for dead meanwhile: the backup does not
    /// count.</exception>
    public async Task FinishAsync(BackupName name, VolumeBackup backup, CancellationToken cancellation)
    {
        IBucket bucket = _repository.Bucket;
        await _repository.ExpectSameKeyAsync(cancellation);

        // A backup is safe only if it stood before its session was marked as ended, and only the session can know that.
        // Otherwise this could happen: collection A marks the session, finds no backup, and begins to remove chunks.
        // The session wakes and writes its backup. Collection B finds all chunks still there, and takes the mark away.
        // The session finds no mark and reports success. A removes the chunks.
        await bucket.WriteAsync(SessionList.FinishingKey(Id), [], cancellation);
        await bucket.WriteAsync(name.Key, backup.Seal(_repository.Vault, name), cancellation);
        bool counts = !await WasEndedAsync(cancellation);
        if (counts)
        {
            await bucket.RemoveAsync(SessionList.FinishingKey(Id), cancellation);
        }

        if (!counts || WasAbsentTooLong)
        {
            await bucket.RemoveAsync(name.Key, cancellation);
            throw new BackupException(
                "the bucket could not be reached for so long that others took this backup for dead: repeat it"
            );
        }

        // A mark that has come since does no harm to the chunks, but would hide the backup until the next collection.
        if (await bucket.TryReadAsync(SessionList.EndedKey(Id), cancellation) is not null)
        {
            await bucket.RemoveAsync(SessionList.EndedKey(Id), cancellation);
        }

        _isDone = true;
    }

    /// <summary>Ends it. What it wrote without finishing stays for a week, so that its successor need not write it
    /// again.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _renewing;
        _stop.Dispose();
        try
        {
            if (!_isDone)
            {
                await EndAsync(_repository, Id, CancellationToken.None);
            }

            await _repository.Bucket.RemoveAsync(SessionList.Key(Id), CancellationToken.None);
        }
        catch (BackupException)
        {
            // The bucket cannot be reached: others find out that the session is dead.
        }
        finally
        {
            s_ofThisProcess.TryRemove(Id, out _);
        }
    }

    /// <summary>Ends a session of others if it is dead; that takes a while to see.</summary>
    /// <returns>False if it lives.</returns>
    internal static async Task<bool> TryEndAsync(
        Repository repository,
        uint session,
        Action<string>? notice,
        CancellationToken cancellation
    )
    {
        string key = SessionList.Key(session);
        byte[]? first = await repository.Bucket.TryReadAsync(key, cancellation);
        if (first is null)
        {
            return true; // it is done
        }

        SessionMark mark = Open(repository, key, first);
        bool? Lives() => mark.Machine == repository.Sessions.Machine ? LivesHere(session, mark) : null;
        bool? lives = Lives();
        if (lives is true)
        {
            return false;
        }

        if (lives is null)
        {
            notice?.Invoke(
                $"waiting up to {repository.Sessions.Patience.TotalSeconds:0} s for a sign of life of the backup of "
                    + $"{mark.Volume} by {mark.Host}"
            );
            long began = repository.Time.GetTimestamp();
            while (repository.Time.GetElapsedTime(began) < repository.Sessions.Patience && Lives() is not false)
            {
                await Task.Delay(repository.Sessions.Renewal / 4, repository.Time, cancellation);
                byte[]? now = await repository.Bucket.TryReadAsync(key, cancellation);
                if (now is null || !now.AsSpan().SequenceEqual(first))
                {
                    return now is null;
                }
            }
        }

        // A session that has confirmed its backup is not marked as ended: the mark would hide that backup.
        async Task<bool> HasBackupAsync() =>
            (await repository.ListAllAsync(cancellation)).Find(backup => backup.Session == session) is { } left
            && await IsConfirmedAsync(repository, left, cancellation);
        if (!await HasBackupAsync())
        {
            await EndAsync(repository, session, cancellation);
            if (await HasBackupAsync())
            {
                // It may have finished just before the mark was written, and then counts.
                await repository.Bucket.RemoveAsync(SessionList.EndedKey(session), cancellation);
            }
        }

        await repository.Bucket.RemoveAsync(key, cancellation);
        return true;
    }

    /// <summary>Whether the session of a backup that was listed has confirmed that the backup stood in time.</summary>
    internal static async Task<bool> IsConfirmedAsync(
        Repository repository,
        BackupName backup,
        CancellationToken cancellation
    ) => await repository.Bucket.TryReadAsync(SessionList.FinishingKey(backup.Session), cancellation) is null;

    // Marks expire, so the session looks for its own with each sign of life, and remembers it.
    private async Task<bool> WasEndedAsync(CancellationToken cancellation)
    {
        long began = _repository.Time.GetUtcNow().UtcTicks;
        if (
            await _repository.Bucket.TryReadAsync(SessionList.EndedKey(Id), cancellation) is not null
            || WasAbsentTooLong
        )
        {
            _wasEnded = true;
        }

        Volatile.Write(ref _lookedAtTicks, began);
        return _wasEnded;
    }

    private static Task EndAsync(Repository repository, uint session, CancellationToken cancellation)
    {
        string key = SessionList.EndedKey(session);
        byte[] time = JsonSerializer.SerializeToUtf8Bytes(
            repository.Time.GetUtcNow(),
            BackupJson.Default.DateTimeOffset
        );
        return repository.Bucket.WriteAsync(key, repository.Vault.Seal(key, time), cancellation);
    }

    // A sign that cannot be written is no reason to stop: whether the session still counts is seen in the end.
    private async Task RenewAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                await Task.Delay(_repository.Sessions.Renewal, _repository.Time, _stop.Token);
                await WriteAsync(_repository, Id, _mark, _stop.Token);
                await WasEndedAsync(_stop.Token);
            }
            catch (Exception e) when (e is BackupException or OperationCanceledException)
            {
                // The bucket is away for a moment, or the session ends.
            }
        }
    }

    private static Task WriteAsync(Repository repository, uint id, SessionMark mark, CancellationToken cancellation)
    {
        string key = SessionList.Key(id);
        byte[] json = JsonSerializer.SerializeToUtf8Bytes(mark, BackupJson.Default.SessionMark);
        return repository.Bucket.WriteAsync(key, repository.Vault.Seal(key, json), cancellation);
    }

    private static async Task<SessionMark?> ReadAsync(Repository repository, uint id, CancellationToken cancellation)
    {
        string key = SessionList.Key(id);
        return await repository.Bucket.TryReadAsync(key, cancellation) is { } bytes
            ? Open(repository, key, bytes)
            : null;
    }

    private static SessionMark Open(Repository repository, string key, byte[] bytes) =>
        BackupJson.Read(repository.Vault.Open(key, bytes, 1 << 16), BackupJson.Default.SessionMark, key);

    // Null if only signs of life tell: a gateway goes on running after a session whose sign it could not remove.
    private static bool? LivesHere(uint session, SessionMark mark) =>
        mark.OutlivesSession is not true ? SessionOptions.IsRunning(mark.Process)
        : mark.Process == Environment.ProcessId ? s_ofThisProcess.ContainsKey(session)
        : SessionOptions.IsRunning(mark.Process) ? null
        : false;
}
