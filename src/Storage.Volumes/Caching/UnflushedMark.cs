using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Says in a volume's header that a gateway may hold acknowledged writes that are not durable. A guest outlives its
/// gateway: served again after that one's death, it would take lost writes for flushed. So nobody is served while
/// another session's mark stands. It is set only while no other gateway has the volume open, and goes when one comes or
/// the guest stops writing. Loop only.
/// </summary>
/// <param name="volume">The volume, entered as open.</param>
/// <param name="gateway">Who has entered it.</param>
/// <param name="writes">What the mark stands for.</param>
internal sealed class UnflushedMark(Volume volume, VolumeGateway gateway, UnflushedWrites writes)
{
    /// <summary>The header's attribute: the session, u64; missing if there is no mark.</summary>
    public const string Attribute = "unflushed";

    private const int IdleLooks = 4;
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(500);

    private readonly ulong _session = volume.Session;
    private Task _work = Task.CompletedTask;
    private CancellationTokenSource? _pause;
    private int _looksSinceUse;
    private string? _warning;
    private bool _stands;
    private bool _isClosed;

    // A target's host fails over to another gateway without noticing, and would take lost writes for stored.
    private bool IsAllowed =>
        volume.Info.CacheBytes > 0
        && !volume.Info.Targets.Contains(0)
        && volume is { IsLost: false, Lock.AllowsWrites: true }
        && !_isClosed;

    // In a live migration, the forced detach of one node must not cost the other one its writes.
    private bool IsAlone =>
        volume.Info.Attachments.Active.Count <= 1
        && volume.Info.Openers.All.All(opener => opener.Session == _session || opener.Snapshot != 0);

    /// <summary>Waits until a volume that was just entered as open has no other session's mark.</summary>
    /// <exception cref="VolumeException">The mark stays: writes may be lost.</exception>
    public static async ValueTask WaitForOthersAsync(Volume volume, VolumeGateway gateway)
    {
        long began = gateway.Time.GetTimestamp();
        while (!volume.IsReadOnly && volume.Info.UnflushedBy is not 0 and ulong session)
        {
            bool mayBeAlive = volume.Info.Openers.All.Any(other =>
                other.Session == session && other.Gateway != gateway.Name
            );
            if (!mayBeAlive || gateway.Time.GetElapsedTime(began) > gateway.Store.LockTimes.Patience)
            {
                throw Lost(volume.Info.Name);
            }

            await Task.Delay(s_look / 5, gateway.Time);
            await gateway.Store.RefreshAsync(volume);
        }
    }

    /// <summary>What those are told who find the mark of a session that has ended.</summary>
    public static VolumeException Lost(VolumeName name) =>
        new(
            VolumeProblem.Interrupted,
            $"volume {name} may lack writes that were in a gateway's cache; all that was flushed is there. Stop its "
                + $"guest as a power cut would, then say 'storage volume cache {name} --guest-stopped'"
        );

    /// <summary>Whether a write may be acknowledged early now. If not, the mark is set for later ones.</summary>
    public bool Use()
    {
        if (!IsAllowed)
        {
            return false;
        }

        _looksSinceUse = 0;
        if (_work.IsCompleted)
        {
            _work = WorkAsync();
        }

        return _stands;
    }

    /// <summary>Takes the mark away for good, if all writes can be made durable.</summary>
    public Task CloseAsync()
    {
        _isClosed = true;
        _pause?.Cancel();
        return _work;
    }

    private async Task WorkAsync()
    {
        bool mayStand = false;
        await TryAsync(async () =>
        {
            await gateway.Store.RefreshAsync(volume);
            mayStand = IsAlone;
            await (mayStand ? HoldAsync() : PauseAsync());
        });
        _stands = false;
        while (mayStand && !await TryAsync(TakeAwayAsync) && !_isClosed && !HasLostVolume)
        {
            await PauseAsync();
        }
    }

    private bool HasLostVolume => volume is { IsLost: true } or { Lock.State: VolumeLockState.Lost };

    private async ValueTask HoldAsync()
    {
        _stands = await TryChangeAsync(
            Guarded(VolumeOpeners.Attribute, volume.Info.Openers.Packed)
                .AddAttribute(OperationCode.SetAttribute, Attribute, HeaderNumber.Encode(_session))
        );
        while (_stands)
        {
            await PauseAsync();
            await gateway.Store.RefreshAsync(volume);
            _stands = IsAllowed && IsAlone && volume.Info.UnflushedBy == _session && ++_looksSinceUse <= IdleLooks;
        }
    }

    private async ValueTask TakeAwayAsync()
    {
        if (await writes.SettleAsync() is not ResultCode.Ok and ResultCode failure)
        {
            throw new ObjectOperationException(failure, $"acknowledged writes cannot be stored: {failure}");
        }

        await TryChangeAsync(
            Guarded(Attribute, HeaderNumber.Encode(_session)).AddAttribute(OperationCode.RemoveAttribute, Attribute)
        );
    }

    private static ObjectOperation Guarded(string attribute, byte[] expected) =>
        new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, attribute, expected);

    private async ValueTask<bool> TryChangeAsync(ObjectOperation operation)
    {
        using OperationResult result = await gateway.Client.ExecuteAsync(
            volume.Info.PoolId,
            volume.Info.HeaderObject,
            operation,
            new OperationContext(EvenIfFull: true) { IsRepeatable = true }
        );
        if (result.Result != ResultCode.GuardFailed)
        {
            result.ThrowIfFailed("change the header");
        }

        return result.IsOk;
    }

    private async ValueTask<bool> TryAsync(Func<ValueTask> step)
    {
        try
        {
            await step();
            _warning = null;
            return true;
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            if (_warning != e.Message)
            {
                _warning = e.Message;
                gateway.Warn($"the cache of volume {volume.Info.Name}: {e.Message}");
            }

            return false;
        }
    }

    private async ValueTask PauseAsync()
    {
        using var pause = new CancellationTokenSource();
        _pause = pause;
        await Task.Delay(_isClosed ? TimeSpan.Zero : s_look, gateway.Time, pause.Token)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _pause = null;
    }
}
