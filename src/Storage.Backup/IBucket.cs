namespace Storage.Backup;

/// <summary>Times by a store's own clock; each is null if the store does not tell it.</summary>
/// <param name="Now">When the store answered.</param>
/// <param name="Written">When an object was last written.</param>
public readonly record struct StoreDates(DateTimeOffset? Now, DateTimeOffset? Written);

/// <summary>Named pieces of data in some store, which shows at once what was written or removed.</summary>
public interface IBucket
{
    /// <summary>Reads an object.</summary>
    /// <returns>Its content; null if there is none.</returns>
    Task<byte[]?> TryReadAsync(string name, CancellationToken cancellation);

    /// <summary>Asks the store's clock about an object, as a second opinion beside this machine's.</summary>
    /// <returns>No times if there is no such object.</returns>
    Task<StoreDates> ReadDatesAsync(string name, CancellationToken cancellation) =>
        Task.FromResult(default(StoreDates));

    /// <summary>Writes an object, all of it or nothing.</summary>
    Task WriteAsync(string name, byte[] content, CancellationToken cancellation);

    /// <summary>Writes an object that does not exist.</summary>
    /// <returns>False if it exists; it stays as it is.</returns>
    Task<bool> TryCreateAsync(string name, byte[] content, CancellationToken cancellation);

    /// <summary>Removes an object, if it is there.</summary>
    Task RemoveAsync(string name, CancellationToken cancellation);

    /// <summary>Lists names that begin with a text.</summary>
    IAsyncEnumerable<string> ListAsync(string prefix, CancellationToken cancellation);

    /// <summary>Lists names that begin with a text and come after another one, in the order of their bytes.</summary>
    IAsyncEnumerable<string> ListAsync(string prefix, string after, CancellationToken cancellation) =>
        ListAsync(prefix, cancellation).Where(name => string.CompareOrdinal(name, after) > 0);
}
