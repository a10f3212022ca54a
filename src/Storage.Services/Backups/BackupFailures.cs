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
            BackupException { InnerException: StoreException { IsTransient: true } } => ErrorCode.Unavailable,
            _ => ServiceException.CodeOf(failure),
        };
}
