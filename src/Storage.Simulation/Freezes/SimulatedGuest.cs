using Storage.Services;

namespace Storage.Simulation.Freezes;

/// <summary>A guest with an agent, which serves its calls in order. While it runs, its disks hold odd numbers. A freeze
/// flushes one even number to all of them, so a snapshot shows whether it was really taken during a freeze.</summary>
/// <param name="uuid">Its UUID.</param>
/// <param name="disks">Its volumes.</param>
/// <param name="write">Writes a number to a volume.</param>
internal sealed class SimulatedGuest(Guid uuid, IEnumerable<string> disks, Func<string, long, Task> write)
{
    private Task _calls = Task.CompletedTask;
    private long _number = 1;

    public Guid Uuid => uuid;

    public List<string> Disks { get; } = [.. disks];

    /// <summary>The hypervisor at which it runs; null while it is stopped.</summary>
    public string? Host { get; set; }

    public string? Mark { get; set; }

    public bool HasAgent { get; set; } = true;

    public bool IsFrozen { get; private set; }

    /// <summary>The present freeze is another program's.</summary>
    public bool IsFrozenByOther { get; private set; }

    /// <summary>We have thawed the freeze of another program.</summary>
    public bool WasRobbed { get; private set; }

    /// <summary>How often we have frozen it.</summary>
    public int Freezes { get; private set; }

    /// <summary>A freeze waits for this in the hypervisor, before it reaches the guest.</summary>
    public Func<Task> BeforeFreeze { get; set; } = static () => Task.CompletedTask;

    public Task<bool> IsFrozenAsync() => CallAsync(() => Task.FromResult(IsFrozen));

    public async Task<int> FreezeAsync(bool byOther = false)
    {
        await (byOther ? Task.CompletedTask : BeforeFreeze());
        return await CallAsync(async () =>
        {
            if (IsFrozen)
            {
                throw new GuestControlException("the agent is in frozen state", isRefusal: true);
            }

            await WriteAsync(_number += 1);
            (IsFrozen, IsFrozenByOther, Freezes) = (true, byOther, Freezes + (byOther ? 0 : 1));
            return Disks.Count;
        });
    }

    /// <summary>Thaws it. A reboot has the same effect as the thaw of another program.</summary>
    public Task<int> ThawAsync(bool byOther = false) =>
        CallAsync(async () =>
        {
            if (!IsFrozen)
            {
                return 0;
            }

            (IsFrozen, IsFrozenByOther, WasRobbed) = (false, false, WasRobbed || (IsFrozenByOther && !byOther));
            await WriteAsync(_number += 1);
            return Disks.Count;
        });

    private async Task WriteAsync(long number)
    {
        foreach (string disk in Disks.ToArray())
        {
            await write(disk, number);
        }
    }

    private Task<T> CallAsync<T>(Func<Task<T>> call)
    {
        Task before = _calls;
        Task<T> mine = InOrderAsync();
        _calls = Task.WhenAny((Task)mine);
        return mine;

        async Task<T> InOrderAsync()
        {
            await before;
            return HasAgent ? await call() : throw new GuestControlException("no guest agent answers", false);
        }
    }
}
