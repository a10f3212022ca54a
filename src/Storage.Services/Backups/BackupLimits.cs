using System.Collections.Concurrent;

namespace Storage.Services;

/// <summary>Limits the work on backups that takes much of a process's memory, which a gateway needs for its guests.
/// Safe for concurrent use.</summary>
internal sealed class BackupLimits
{
    private const int MostLongCalls = 8;
    private const int MostLongCallsOfOne = 2;

    private readonly ConcurrentDictionary<string, SemaphoreSlim> _collecting = new(StringComparer.Ordinal);
    private readonly List<string> _longCallers = [];

    /// <summary>What is held while space is freed in a target that exists.</summary>
    public SemaphoreSlim CollectingIn(string target) => _collecting.GetOrAdd(target, _ => new SemaphoreSlim(1));

    /// <summary>Runs a call that reads whole backups, or lists a whole bucket.</summary>
    /// <exception cref="ServiceException">The caller or the process has too many of them under way.</exception>
    public async Task<T> RunLongCallAsync<T>(Caller caller, Func<Task<T>> call)
    {
        string name = caller.Principal.Name;
        lock (_longCallers)
        {
            if (_longCallers.Count == MostLongCalls || _longCallers.Count(one => one == name) == MostLongCallsOfOne)
            {
                throw new ServiceException(
                    ErrorCode.Busy,
                    $"a gateway verifies or prunes backups for {MostLongCalls} calls at a time, and for "
                        + $"{MostLongCallsOfOne} of one identity: repeat this when one has ended"
                );
            }

            _longCallers.Add(name);
        }

        try
        {
            return await call();
        }
        finally
        {
            lock (_longCallers)
            {
                _longCallers.Remove(name);
            }
        }
    }
}
