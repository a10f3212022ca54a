using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// A gateway's sign of life in one pool: one small write per <see cref="VolumeLockTimes.Beat"/>, however many volumes
/// are open there. The same operation brings what the gateway is asked. Lives on the client's loop.
/// </summary>
internal sealed class GatewayPresence(
    IObjectClient client,
    TimeProvider time,
    VolumeLockTimes times,
    long pool,
    string gateway,
    ulong instance,
    string address
)
{
    private TaskCompletionSource _begun = new();
    private IReadOnlyList<GatewayLife> _earlier = [];
    private long _started;
    private ulong _renewals;
    private int _users;
    private Task _work = Task.CompletedTask;
    private Task _beaten = Task.CompletedTask;
    private CancellationTokenSource? _pause;

    /// <summary>Told of what somebody asks, with the volume's id.</summary>
    public required Func<GatewayRequest, string, Task> Asked { get; init; }

    /// <summary>Told of what is worth a line in the log.</summary>
    public Action<string>? Warning { get; init; }

    /// <summary>Called with each sign of life. The next one waits for the task, so a gateway falls silent when any of
    /// its loops hangs.</summary>
    public required Func<Task> Beaten { get; init; }

    /// <summary>One more volume is open: shows the gateway's sign of life as long as there is one.</summary>
    /// <returns>When the first sign of life can be seen.</returns>
    public Task BeginAsync()
    {
        if (_users++ == 0)
        {
            _pause?.Cancel();
            if (_work.IsCompleted)
            {
                _work = WorkAsync();
            }
        }

        return _begun.Task;
    }

    /// <summary>One volume less is open.</summary>
    public void End()
    {
        if (--_users == 0)
        {
            _pause?.Cancel();
        }
    }

    private async Task WorkAsync()
    {
        try
        {
            do
            {
                while (_users > 0)
                {
                    await TryBeatAsync();
                    await PauseAsync();
                }

                // Nobody enters a volume while there is no sign of life: that would look like death.
                _begun = new TaskCompletionSource();
                await RemoveAsync(instance, null);
            } while (_users > 0); // somebody may have come meanwhile
        }
        catch (Exception e)
            when (e is ObjectDisposedException or OperationCanceledException or ObjectOperationException)
        {
            _begun.TrySetException(e); // the client was closed or fenced
        }
    }

    private async ValueTask TryBeatAsync()
    {
        try
        {
            await _beaten;
            byte[] asked = await BeatAsync();
            _begun.TrySetResult();
            _beaten = Beaten();
            if (!asked.AsSpan().SequenceEqual(GatewayRequests.None))
            {
                await TakeUpAsync(asked);
            }

            if (_earlier.Count > 0 && time.GetElapsedTime(_started) > times.Patience * 2)
            {
                await ForgetEarlierLivesAsync();
            }
        }
        catch (ObjectOperationException e) when (e.Result != ResultCode.Blocklisted)
        {
            // The object cannot be written at the moment; then nobody can read either that it is silent.
        }
        catch (MalformedDataException e)
        {
            Warning?.Invoke(e.Message);
        }
    }

    private async ValueTask<byte[]> BeatAsync()
    {
        while (true)
        {
            var life = new GatewayLife(instance, ++_renewals, time.GetUtcNow().ToUnixTimeMilliseconds(), address);
            var operation = new ObjectOperation()
                .Add(OperationCode.SetOmap, key: GatewayLife.KeyOf(instance), value: life.Encode())
                .AddAttribute(OperationCode.GetAttribute, GatewayRequests.Attribute);
            using OperationResult result = await ExecuteAsync(operation);
            if (result.Result == ResultCode.NotFound)
            {
                await CreateAsync();
                continue;
            }

            result.ThrowIfFailed($"show that gateway {gateway} is alive");
            if (_renewals == 1)
            {
                _started = time.GetTimestamp();
                _earlier =
                [
                    .. (await GatewayLife.ListAsync(client, pool, gateway, default)).Where(known =>
                        known.Instance != instance
                    ),
                ];
            }

            return result.InlineOf(1).ToArray();
        }
    }

    private async ValueTask CreateAsync()
    {
        _renewals = 0;
        // Or an earlier life was faster.
        await GatewayRequests.TryReplaceAsync(client, pool, gateway, [], GatewayRequests.None, default);
    }

    private async ValueTask TakeUpAsync(byte[] asked)
    {
        // Who asked waits until the request is gone: by then it has been carried out. If one was added meanwhile, the
        // next sign of life brings them all again.
        await Task.WhenAll(GatewayRequests.Decode(gateway, asked).ConvertAll(item => Asked(item.Request, item.Volume)));
        await GatewayRequests.TryReplaceAsync(client, pool, gateway, asked, GatewayRequests.None, default);
    }

    private async ValueTask ForgetEarlierLivesAsync()
    {
        IReadOnlyList<GatewayLife> earlier = _earlier;
        _earlier = [];
        foreach (GatewayLife life in earlier)
        {
            if (!await RemoveAsync(life.Instance, life.Encode()))
            {
                Warning?.Invoke(
                    $"another gateway that is alive is called '{gateway}' too: they take each other's volumes away; "
                        + "give each a name and an address of its own"
                );
            }
        }
    }

    private async ValueTask<bool> RemoveAsync(ulong life, byte[]? expected)
    {
        var operation = new ObjectOperation().Add(OperationCode.AssertExists);
        if (expected is not null)
        {
            operation.Add(OperationCode.CompareOmap, key: GatewayLife.KeyOf(life), value: expected);
        }

        operation.Add(OperationCode.RemoveOmap, key: GatewayLife.KeyOf(life));
        using OperationResult result = await ExecuteAsync(operation);
        return result.Result != ResultCode.GuardFailed;
    }

    private ValueTask<OperationResult> ExecuteAsync(ObjectOperation operation) =>
        client.ExecuteAsync(
            pool,
            GatewayLife.ObjectOf(gateway),
            operation,
            new OperationContext(EvenIfFull: true) { IsRepeatable = true }
        );

    private async ValueTask PauseAsync()
    {
        using var pause = new CancellationTokenSource();
        _pause = pause;
        try
        {
            await Task.Delay(times.Beat, time, pause.Token);
        }
        catch (OperationCanceledException)
        {
            // The last volume was closed, or the first one opened again.
        }
        finally
        {
            _pause = null;
        }
    }
}
