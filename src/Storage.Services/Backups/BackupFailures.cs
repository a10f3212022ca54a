using Storage.Backup;
using Storage.S3Client;

namespace Storage.Services;

/// <summary>Gives the failures of a bucket their error codes.</summary>
internal static class BackupFailures
{
    /// <summary>Runs work with a bucket on the thread pool.</summary>
    /// <exception cref="ServiceException">The bucket or its backups have failed.</exception>
    public static async Task<T> OffLoopAsync<T>(Func<Task<T>> work)
    {
        try
        {
            return await Task.Run(work);
        }
        catch (BackupException e)
        {
            throw new ServiceException(CodeOf(e), e.Message, e);
        }
    }

    /// <summary>Classifies any failure of a backup.</summary>
    public static ErrorCode CodeOf(Exception failure) =>
        failure switch
        {
            BackupRunningException => ErrorCode.InUse,
            MissingChunkException => ErrorCode.Damaged,
            _ => IsStoreAway(failure) ? ErrorCode.Unavailable : ServiceException.CodeOf(failure),
        };

    /// <summary>Whether the store has failed in all attempts of a request, and may come back.</summary>
    public static bool IsStoreAway(Exception failure) =>
        failure is BackupException { InnerException: StoreException { IsTransient: true } };

    /// <summary>Whether a backup is gone. A retention rule may remove one while it is read, and its chunks are then
    /// missing although nothing is damaged.</summary>
    public static async Task<bool> WasRemovedAsync(
        Repository repository,
        BackupName backup,
        CancellationToken cancellation
    ) => await repository.Bucket.TryReadAsync(backup.Key, cancellation) is null;

    /// <summary>The failure of work on a backup that <see cref="WasRemovedAsync"/>.</summary>
    public static ServiceException RemovedMeanwhile(BackupName backup) =>
        new(ErrorCode.NotFound, $"backup {backup} was removed while it was read: choose another one");
}
