using System.Globalization;
using Storage.Block;
using Storage.Contracts.Records;
using Step = Storage.Contracts.Records.FreezeCallRecord.Types.Step;

namespace Storage.Services;

/// <summary>
/// The caller's side of one freeze. The proof that the freeze has held needs no clock: the caller begins its snapshots
/// after it has read <see cref="Step.Frozen"/>, and writes <see cref="Step.Taken"/> after their end. Only when the
/// agent has read that does it check that the guest is still frozen, and answer <see cref="Step.Held"/>.
/// </summary>
/// <param name="store">The volumes.</param>
/// <param name="options">The time limits.</param>
/// <param name="disk">One disk of the guest.</param>
/// <param name="guest">That disk's note.</param>
internal sealed class FreezeCall(VolumeStore store, FreezeOptions options, VolumeInfo disk, GuestRecord guest)
{
    private readonly FreezeMailbox _mailbox = new(store, options, disk.PoolId, guest.Agent);
    private readonly string _key = store.NewNumber().ToString("x16", CultureInfo.InvariantCulture);
    private FreezeCallRecord _call = new() { Volume = disk.Uuid.ToString(), Guest = guest };
    private bool _isStored;

    public GuestRecord Guest => guest;

    /// <summary>Where the call stands.</summary>
    public Step Step => _call.Step;

    /// <summary>Why it has failed.</summary>
    public string Reason => _call.Reason;

    /// <summary>The agent has not even taken the call.</summary>
    public bool IsUnanswered { get; private set; }

    private string Agent => $"the agent of hypervisor {guest.Agent}";

    /// <summary>Has the agent note its guest in the header of a volume that has moved, which it would otherwise do only
    /// at its next comparison. It looks at the guest's disks, finds none in the old pool, and freezes nothing.
    /// </summary>
    public static async Task TellOfMoveAsync(
        VolumeStore store,
        FreezeOptions options,
        VolumeInfo former,
        GuestRecord guest,
        CancellationToken cancellation
    )
    {
        var call = new FreezeCall(store, options, former, guest) { _isStored = true };
        try
        {
            if (await call.TryStepAsync(Step.Asked, options.Answer, cancellation) && call.Step == Step.Queued)
            {
                await call.TryStepAsync(Step.Queued, options.Answer, cancellation);
            }
        }
        finally
        {
            await call.EndAsync();
        }
    }

    /// <summary>Fails without a try, because the agent has not answered an earlier call.</summary>
    public void PassOver()
    {
        IsUnanswered = true;
        Fail($"{Agent} does not answer: check 'systemctl status storage-libvirt' there");
    }

    /// <summary>Takes the call to <see cref="Step.Frozen"/>, or to its end.</summary>
    public async Task FreezeAsync(CancellationToken cancellation)
    {
        _isStored = true;
        if (!await TryStepAsync(Step.Asked, options.Answer, cancellation))
        {
            PassOver();
        }
        else if (Step == Step.Queued && !await TryStepAsync(Step.Queued, options.Queue, cancellation))
        {
            Fail($"{Agent} has not ended an earlier freeze of the guest: see its log");
        }
        else if (Step == Step.Offered && !await TryStepAsync(Step.Confirmed, options.UntilFrozen, cancellation))
        {
            Fail($"{Agent} has not reported the freeze within {options.UntilFrozen.TotalSeconds:0} s");
        }
    }

    /// <summary>Tells the agent of a frozen guest that the snapshots are taken, and waits for its verdict.</summary>
    public async Task ThawAsync(CancellationToken cancellation)
    {
        if (Step == Step.Frozen && !await TryStepAsync(Step.Taken, 3 * options.Answer, cancellation))
        {
            Fail($"{Agent} has not confirmed that the freeze has held");
        }
    }

    /// <summary>Removes the call, at which a guest that is still frozen is thawed. If the cluster does not answer, the
    /// agent does both after its time limits.</summary>
    public async Task EndAsync()
    {
        using var patience = new CancellationTokenSource(options.Answer, store.Time);
        try
        {
            await (_isStored ? _mailbox.RemoveAsync(_key, patience.Token) : default);
        }
        catch (Exception e) when (ServiceException.CodeOf(e) != ErrorCode.Internal)
        {
            // The caller's own result or failure is the one that counts.
        }
    }

    private void Fail(string reason) => _call = new FreezeCallRecord(_call) { Step = Step.Failed, Reason = reason };

    // Writes a step of the caller, and waits for the agent's next one. False if that has not come in time.
    private async Task<bool> TryStepAsync(Step step, TimeSpan limit, CancellationToken cancellation)
    {
        using var patience = new CancellationTokenSource(limit, store.Time);
        using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellation, patience.Token);
        try
        {
            if (step == Step.Asked)
            {
                await _mailbox.AddAsync(_key, _call, giveUp.Token);
            }
            else if (step != Step)
            {
                await _mailbox.TryMoveAsync(_key, _call, step, giveUp.Token); // or the agent has ended the call
            }

            _call = await _mailbox.WaitAsync(_key, step, giveUp.Token)
                ?? new FreezeCallRecord { Step = Step.Failed, Reason = $"{Agent} has given the call up" };
            return true;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return false;
        }
    }
}
