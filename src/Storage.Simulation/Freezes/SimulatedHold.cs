using Storage.Services;

namespace Storage.Simulation.Freezes;

/// <summary>The process of a <see cref="GuestHold"/>. It is killed before or after one of its calls to the hypervisor;
/// a call that it has sent takes effect all the same.</summary>
internal sealed class SimulatedHold(
    SimulatedGuest guest,
    string host,
    TimeProvider time,
    FreezeOptions options,
    int steps
) : IHoldProcess, IGuestControl
{
    private const string Died = "the process that holds the freeze has died";

    private readonly TaskCompletionSource<bool> _release = new();
    private readonly TaskCompletionSource<string?> _frozen = new();
    private readonly TaskCompletionSource<string?> _thawed = new();
    private readonly TaskCompletionSource _ended = new();
    private int _left = steps;

    public SimulatedGuest Guest => guest;

    public Task<string?> Frozen => _frozen.Task;

    public Task<string?> Thawed => _thawed.Task;

    public Task Ended => _ended.Task;

    public bool WasKilled { get; private set; }

    public async Task RunAsync(string? mark, bool hasLock)
    {
        var hold = new GuestHold(this, time, options, static _ => { });
        try
        {
            await (
                !hasLock ? Task.CompletedTask
                : mark is null ? hold.RecoverAsync()
                : hold.RunAsync(mark, _release.Task, why => _frozen.TrySetResult(why), why => _thawed.TrySetResult(why))
            );
        }
        catch (ObjectDisposedException) when (WasKilled)
        {
            // A killed process does nothing more.
        }

        End();
    }

    public void Release() => _release.TrySetResult(true);

    /// <summary>The agent has died, which closes this process's input.</summary>
    public void Orphan() => _release.TrySetResult(false);

    public void Kill()
    {
        WasKilled |= !Ended.IsCompleted;
        End();
    }

    public Task<bool> IsBusyAsync() => CallAsync(() => Task.FromResult(false));

    public Task<string?> ReadMarkAsync() =>
        CallAsync(() => Task.FromResult(guest.Host == host ? guest.Mark : null), needsGuest: false);

    public Task SetMarkAsync(string? mark) => CallAsync(() => Task.FromResult(guest.Mark = mark));

    public Task<bool> IsFrozenAsync() => CallAsync(guest.IsFrozenAsync);

    public Task<int> FreezeAsync() => CallAsync(() => guest.FreezeAsync());

    public Task<int> ThawAsync() => CallAsync(() => guest.ThawAsync());

    private void End()
    {
        _frozen.TrySetResult(Died);
        _thawed.TrySetResult(Died);
        _ended.TrySetResult();
    }

    private async Task<T> CallAsync<T>(Func<Task<T>> call, bool needsGuest = true)
    {
        await Task.Delay(options.Poll / 10, time);
        Step();
        Task<T> sent =
            guest.Host == host || !needsGuest
                ? call()
                : Task.FromException<T>(new GuestControlException("domain is not running", isRefusal: false));
        Step();
        return await Task.WhenAny(sent, Task.Delay(options.Flush, time)) == sent
            ? await sent
            : throw new GuestControlException("libvirt has not answered", isRefusal: false);
    }

    private void Step()
    {
        if (_left-- == 0)
        {
            Kill();
        }

        ObjectDisposedException.ThrowIf(WasKilled, this);
    }
}
