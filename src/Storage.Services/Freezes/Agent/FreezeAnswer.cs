using Storage.Contracts.Records;
using Step = Storage.Contracts.Records.FreezeCallRecord.Types.Step;

namespace Storage.Services;

/// <summary>The agent's side of a <see cref="FreezeCall"/>.</summary>
/// <param name="mailbox">Where the call is.</param>
/// <param name="key">Its key there.</param>
/// <param name="call">The call as it was read.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class FreezeAnswer(
    FreezeMailbox mailbox,
    string key,
    FreezeCallRecord call,
    CancellationToken cancellation
)
{
    public long Pool => mailbox.Pool;

    /// <summary>The call as it was last read or written.</summary>
    public FreezeCallRecord Call { get; private set; } = call;

    /// <summary>Writes a step of the agent; false if the caller has changed or removed the call.</summary>
    public async Task<bool> TryMoveAsync(Step step, string reason = "")
    {
        FreezeCallRecord? next = await mailbox.TryMoveAsync(key, Call, step, cancellation, reason);
        Call = next ?? Call;
        return next is not null;
    }

    /// <summary>Ends the call with a reason, unless it has ended.</summary>
    public async Task FailAsync(string reason)
    {
        while (
            Call.Step < Step.Held
            && !await TryMoveAsync(Step.Failed, reason)
            && await mailbox.WaitAsync(key, Call.Step, cancellation) is { } newer
        )
        {
            Call = newer;
        }
    }

    /// <summary>Asks whether the caller still lives. It may have died while it waited, or while no agent ran.</summary>
    public async Task<bool> TryConfirmAsync(TimeProvider time, TimeSpan patience)
    {
        if (
            !await TryMoveAsync(Step.Offered)
            || await mailbox.WaitAsync(
                key,
                Step.Offered,
                cancellation,
                Task.Delay(patience, time, CancellationToken.None)
            )
                is not { } seen
        )
        {
            return false;
        }

        if ((Call = seen).Step != Step.Confirmed)
        {
            await FailAsync("the caller has not answered the hypervisor's agent in time");
        }

        return Call.Step == Step.Confirmed;
    }

    /// <summary>Tells the caller of the freeze, and has the guest thawed when the caller has taken its snapshots.
    /// </summary>
    /// <returns>Null if the freeze has held until then; else the reason.</returns>
    public async Task<string?> HoldAsync(IHoldProcess process)
    {
        try
        {
            if (await process.Frozen is { } failure)
            {
                return failure;
            }

            if (await TryMoveAsync(Step.Frozen))
            {
                Call = await mailbox.WaitAsync(key, Step.Frozen, cancellation, process.Thawed) ?? Call;
            }
        }
        finally
        {
            process.Release();
        }

        return await process.Thawed ?? (Call.Step == Step.Taken ? null : "the caller has given up");
    }
}
