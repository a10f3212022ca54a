namespace Storage.Files;

/// <summary>Decides whether a transaction may be committed now. It keeps enough free pages for the next checkpoint, and
/// a reserve that only transactions which do not grow may use.</summary>
internal sealed class MetadataRoom(
    ShareDisk disk,
    PageTree tree,
    PageSpace space,
    Checkpoints checkpoints,
    BackgroundWork background,
    MountOptions options
)
{
    // Left to the transaction that borrows pages.
    private const int LastPages = 16;

    private static readonly TimeSpan s_betweenProbes = TimeSpan.FromSeconds(1);

    private readonly long _mountedAt = options.Time.GetTimestamp();
    private readonly SerialWork _probe = new(background, disk.ProbeRoomAsync);
    private Task<bool> _borrowing = Task.FromResult(false);
    private long? _probedAt;

    /// <summary>Borrows a run of blocks for pages, and says whether there was one.</summary>
    public required Func<Task<bool>> Borrow { get; init; }

    /// <summary>The free pages that are worth keeping.</summary>
    public int KeptPages => ReservePages + (2 * checkpoints.PagesBetween);

    public bool RefusesChanges => options.Time.GetElapsedTime(_mountedAt) < options.RefusesChangesFor;

    private int ReservePages => checkpoints.ReservePages;

    /// <summary>Judges a prepared transaction.</summary>
    /// <returns>Null if it may be committed. Otherwise the task says whether it is worth trying again.</returns>
    public Task<bool>? Admit(TreeTransaction transaction)
    {
        if (RefusesChanges)
        {
            return Task.FromResult(false);
        }

        if (transaction.Grows && disk.IsPoolFull)
        {
            return ProbeAsync();
        }

        if (checkpoints.IsOverdue)
        {
            return CheckpointAsync();
        }

        int left = space.FreePages + transaction.GainedPages - tree.DirtyPages - transaction.MostDirtiedPages;
        int untouchable =
            transaction.Grows ? ReservePages
            : transaction.EnlargesTree ? ReservePages * 3 / 4
            : LastPages;
        return transaction.GainedPages > 0 ? (left >= 0 ? null : CheckpointIfOfUseAsync())
            : left >= untouchable ? null
            : FindPagesAsync();
    }

    private async Task<bool> ProbeAsync()
    {
        if (_probedAt is not { } last || options.Time.GetElapsedTime(last) >= s_betweenProbes)
        {
            _probedAt = options.Time.GetTimestamp();
            _probe.Start();
        }

        await _probe.Ended;
        return !disk.IsPoolFull;
    }

    private async Task<bool> CheckpointAsync()
    {
        await checkpoints.Work.RunAsync();
        return true;
    }

    private async Task<bool> CheckpointIfOfUseAsync() => checkpoints.HasWork && await CheckpointAsync();

    private async Task<bool> FindPagesAsync() =>
        await (_borrowing = _borrowing.IsCompleted ? Borrow() : _borrowing) || await CheckpointIfOfUseAsync();
}
