using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;
using Storage.Reactor;
using Storage.S3.Backend;
using Storage.S3.Protocol;
using Storage.Wire;

namespace Storage.S3.Users;

/// <summary>Room that is set aside for a write until the write has ended, well or not.</summary>
internal readonly struct QuotaReservation(Action? release) : IDisposable
{
    public void Dispose() => release?.Invoke();
}

/// <summary>
/// One gateway's share of one quota. Before a write begins, the gateway claims its room in the
/// <see cref="QuotaLedger"/>. A claim is granted only if it fits beside three things: what was stored at the last
/// reading of the counters, what has been settled since before that reading, and all other claims. So no number of
/// gateways exceeds the quota together. A busy gateway claims some spare room, which serves its writes for a second.
/// Safe for use from any thread.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The semaphore's wait handle is never used.")]
internal sealed class QuotaTally(QuotaLedger ledger, TimeProvider time)
{
    // Up to so many reads, a reading costs about as much as a listing request, and is taken for each claim.
    private const int FewReads = 1024;

    private static readonly QuotaAmount s_mostSpare = new(100_000, 64L << 30);
    private static readonly TimeSpan s_spareLife = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_readingLife = TimeSpan.FromSeconds(30);

    // How long a write waits for room that is only claimed: spare room comes back, and short writes end.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    private readonly string _self = RandomText.Hex(16);
    private readonly SemaphoreSlim _ledgerTurn = new(1);
    private readonly Lock _lock = new();

    // The claim in the ledger covers these three. Room moves from each to the next.
    private QuotaAmount _spare;
    private QuotaAmount _writing;
    private QuotaAmount _used;

    private S3Quota? _quota;
    private long? _grantedAt;
    private long _claimedAt;
    private bool _isRenewing;
    private Reading? _reading;
    private Task _pending = Task.CompletedTask;
    private long _readingsBegun;

    private enum Verdict
    {
        Granted,
        NeedsReading,
        ClaimedHere,
        ClaimedElsewhere,
        Full,
    }

    /// <summary>Whether nobody has used it for so long that its reading would not be used any more.</summary>
    internal bool IsIdle
    {
        get
        {
            lock (_lock)
            {
                return !_isRenewing && _pending.IsCompleted && _reading is { } last && AgeOf(last) > last.Life * 10;
            }
        }
    }

    /// <summary>Sets room aside if a change fits. <see cref="Release"/> ends that.</summary>
    /// <param name="need">The change. One that leaves room behind fits even where the quota is exceeded.</param>
    /// <param name="quota">The limits.</param>
    /// <param name="read">Finds out what is stored.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="S3Exception">It does not fit as long as other gateways keep their claims.</exception>
    internal async ValueTask<bool> TryReserveAsync(
        QuotaAmount need,
        S3Quota quota,
        Func<Task<UsageReading>> read,
        CancellationToken cancellation
    )
    {
        if ((need.Objects <= 0 && need.Bytes < 0) || TryTakeSpare(need, quota))
        {
            return true;
        }

        long began = time.GetTimestamp();
        long earlier = Volatile.Read(ref _readingsBegun);
        while (true)
        {
            (Verdict verdict, QuotaAmount? settled) = await ClaimAsync(need, quota, earlier, cancellation);
            switch (verdict)
            {
                case Verdict.Granted:
                    // Far from the limit, no write waits for many counters.
                    if (settled is not null && _reading is { } last && AgeOf(last) > last.Life)
                    {
                        ReadAheadAsync(read, settled.Value).Watch();
                    }

                    return true;
                case Verdict.NeedsReading:
                    await ReadAsync(read, settled!.Value).WaitAsync(cancellation);
                    break;
                case Verdict.ClaimedHere or Verdict.ClaimedElsewhere when time.GetElapsedTime(began) < s_patience:
                    await Task.Delay(s_pause, time, cancellation);
                    earlier = Volatile.Read(ref _readingsBegun);
                    break;
                case Verdict.ClaimedElsewhere:
                    throw new S3Exception(
                        S3Error.ServiceUnavailable,
                        "Writes at other gateways have claimed the room that the quota has left. Try again in a minute."
                    );
                default:
                    return false;
            }
        }
    }

    /// <summary>Tells that a write has ended. Whether it has stored anything shows in the next reading.</summary>
    internal void Release(QuotaAmount need)
    {
        lock (_lock)
        {
            _writing -= need.Growth;
            _used += need.Growth;
            if (_writing != default || _spare != default || _used == default)
            {
                return;
            }
        }

        TrySettleAsync().Watch();
    }

    private async Task ReadAheadAsync(Func<Task<UsageReading>> read, QuotaAmount settled)
    {
        try
        {
            await ReadAsync(read, settled);
        }
        catch (Exception error) when (error is not InvariantException)
        {
            // The next write waits for another reading, and reports why that fails.
        }
    }

    private bool TryTakeSpare(QuotaAmount need, S3Quota quota)
    {
        lock (_lock)
        {
            if (_spare == default || !_spare.Covers(need.Growth) || quota != _quota || !IsBusy())
            {
                return false;
            }

            _spare -= need.Growth;
            _writing += need.Growth;
            return true;
        }
    }

    // Also returns what the ledger had settled, if it was read.
    private async ValueTask<(Verdict, QuotaAmount?)> ClaimAsync(
        QuotaAmount need,
        S3Quota quota,
        long earlier,
        CancellationToken cancellation
    )
    {
        await _ledgerTurn.WaitAsync(cancellation);
        try
        {
            if (TryTakeSpare(need, quota))
            {
                return (Verdict.Granted, null);
            }

            // Before the ledger is read: a later reading could have begun after a settlement that this one misses.
            Reading? reading = _reading;
            (Verdict Verdict, QuotaAmount Spare) outcome = default;
            QuotaClaims stored = await WriteClaimAsync(keepsSpare: false, (others, own) =>
            {
                outcome = Judge(need, quota, reading, earlier, others, own);
                return outcome.Verdict == Verdict.Granted ? own + need.Growth + outcome.Spare : own;
            });
            if (outcome.Verdict == Verdict.Granted)
            {
                Grant(need, quota, outcome.Spare);
            }

            return (outcome.Verdict, stored.Settled);
        }
        finally
        {
            _ledgerTurn.Release();
        }
    }

    private (Verdict, QuotaAmount Spare) Judge(
        QuotaAmount need,
        S3Quota quota,
        Reading? reading,
        long earlier,
        QuotaClaims others,
        QuotaAmount own
    )
    {
        if (reading is null || (reading.Number <= earlier && (reading.IsCheap || AgeOf(reading) > reading.Life * 10)))
        {
            return (Verdict.NeedsReading, default);
        }

        var limit = new QuotaAmount(quota.MaxObjects ?? long.MaxValue, quota.MaxBytes ?? long.MaxValue);
        QuotaAmount alone = reading.Stored + need;
        QuotaAmount here = alone + (others.Settled - reading.SettledBefore).Growth + own;
        QuotaAmount all = here + QuotaAmount.Sum(others.Claims.Select(claim => claim.Amount));
        if (limit.Covers(all))
        {
            QuotaAmount left = limit - all.Growth;
            var spare = new QuotaAmount(
                Math.Min(left.Objects / 8, s_mostSpare.Objects),
                Math.Min(left.Bytes / 8, s_mostSpare.Bytes)
            );
            return (Verdict.Granted, IsBusy() && spare.Covers(need.Growth) ? spare : default);
        }

        // Removals show only in a reading. Reading many counters may take a tenth of the time.
        Verdict verdict =
            reading.Number <= earlier && AgeOf(reading) > reading.Took * 10 ? Verdict.NeedsReading
            : !limit.Covers(alone) ? Verdict.Full
            : limit.Covers(here) ? Verdict.ClaimedElsewhere
            : Verdict.ClaimedHere;
        return (verdict, default);
    }

    private void Grant(QuotaAmount need, S3Quota quota, QuotaAmount spare)
    {
        lock (_lock)
        {
            (_quota, _spare, _grantedAt) = (quota, spare, time.GetTimestamp());
            _writing += need.Growth;
            if (_isRenewing)
            {
                return;
            }

            _isRenewing = true;
        }

        RenewAsync().Watch();
    }

    // Settles what ended writes have used, and replaces the claim. The caller has the ledger's turn. It is not
    // cancelled, since a claim that was written unknowingly would block its room for a minute.
    private async ValueTask<QuotaClaims> WriteClaimAsync(
        bool keepsSpare,
        Func<QuotaClaims, QuotaAmount, QuotaAmount> claim
    )
    {
        QuotaAmount used;
        QuotaAmount own;
        lock (_lock)
        {
            _spare = keepsSpare ? _spare : default;
            (used, own) = (_used, _writing + _spare);
        }

        QuotaClaims stored = await ledger.ChangeAsync(
            _self,
            used,
            others => claim(others, own),
            CancellationToken.None
        );
        lock (_lock)
        {
            _used -= used;
            _claimedAt = time.GetTimestamp();
        }

        return stored;
    }

    // Gives spare room back, and keeps the claim of long writes alive. It ends when nothing is claimed any more.
    private async Task RenewAsync()
    {
        while (true)
        {
            await Task.Delay(s_spareLife, time);
            bool isDue;
            lock (_lock)
            {
                isDue =
                    (_spare + _used != default && !IsBusy())
                    || time.GetElapsedTime(_claimedAt) > QuotaLedger.ClaimLife / 4;
            }

            bool hasFailed = isDue && !await TrySettleAsync();
            lock (_lock)
            {
                if (_writing + _spare == default && (hasFailed || _used == default))
                {
                    _isRenewing = false;
                    return;
                }
            }
        }
    }

    private async Task<bool> TrySettleAsync()
    {
        await _ledgerTurn.WaitAsync();
        try
        {
            await WriteClaimAsync(keepsSpare: IsBusy(), static (_, own) => own);
            return true;
        }
        catch (Exception error) when (error is S3Exception or MalformedDataException or ObjectDisposedException)
        {
            // The next write meets the same failure and reports it. Without one, the claim runs out.
            return false;
        }
        finally
        {
            _ledgerTurn.Release();
        }
    }

    // Other writes may wait for the same reading, so none of them cancels it.
    private Task ReadAsync(Func<Task<UsageReading>> read, QuotaAmount settled)
    {
        lock (_lock)
        {
            return _pending = _pending.IsCompleted ? RunAsync(++_readingsBegun) : _pending;
        }

        async Task RunAsync(long number)
        {
            long began = time.GetTimestamp();
            Reading? reading = null;
            try
            {
                (QuotaAmount stored, long reads) = await read();
                reading = new Reading(number, stored, settled, began, time.GetElapsedTime(began), reads <= FewReads);
            }
            finally
            {
                _reading = reading;
            }
        }
    }

    private bool IsBusy() => _grantedAt is { } since && time.GetElapsedTime(since) < s_spareLife;

    private TimeSpan AgeOf(Reading reading) => time.GetElapsedTime(reading.Began);

    private sealed record Reading(
        long Number,
        QuotaAmount Stored,
        QuotaAmount SettledBefore,
        long Began,
        TimeSpan Took,
        bool IsCheap
    )
    {
        // Delete markers, and writes of gateways that do not know the quota yet, are in no claim.
        internal TimeSpan Life => s_readingLife + (Took * 10);
    }
}
