using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Protocol;
using Storage.S3.Users;

namespace Storage.S3.Backend;

/// <summary>
/// Keeps a small record (<see cref="BucketObjects.IsRecord"/>) in a second object, which lies in another PG. All
/// operations run on the first place, and only while that has no state. A write sets a state in the same transaction,
/// and whoever meets a state does the work that it stands for. So nobody acts on a change that only one PG has, the
/// first place does not change while it is copied, and a process may die after any step.
/// <code>
/// first place   changed T     the second place has to follow
///               removed T     the second place has to go, and then this one
///               restoring T   it was missing or older, and gets the content of the second place ("refilling T")
///               lost          both places are lost (LossAudit)
///               outdated      it lacks a change that its PG forgot, and the second place may lack that too
/// second place  empty T       made for a copy
///               filling T     has some pages of the change T
///               copy T        is whole
/// either        older copy    an OSD has gone back to an older version
/// </code>
/// Each token T occurs once, and each step compares the state that it replaces, so a late step changes nothing. A
/// missing object has no token to compare. Therefore a step on a missing object only makes an empty one, and what to
/// put there is read after that. Otherwise a process that has stalled could bring a removed record back.
/// </summary>
/// <param name="pool">The pool of indexes.</param>
/// <param name="name">The record's object.</param>
internal sealed class KeptRecord(Pool pool, string name)
{
    internal const string Changed = "changed";
    internal const string Removed = "removed";
    internal const string Lost = "lost";
    private const string Restoring = "restoring";
    private const string Refilling = "refilling";
    private const string Empty = "empty";
    private const string Filling = "filling";
    private const string Whole = "copy";

    private const int MostAttempts = 1000;
    private const int AttemptsWithoutPause = 4;

    private string SecondName => field ??= RecordPlace.SecondNameOf(name);

    /// <summary>Carries out a caller's operation as if the record were one object. A write is in both places when this
    /// returns.</summary>
    /// <exception cref="S3Exception"><see cref="S3Error.DataLost"/>: no place is known to be up to date.</exception>
    internal async ValueTask<OperationResult> RunAsync(
        ObjectOperation operation,
        bool evenIfFull,
        CancellationToken cancellation
    )
    {
        // A writer waits here if the second place's PG is down, and leaves no state that readers would wait for.
        RecordPlace? before = operation.IsWrite ? await LookAtSecondAsync(cancellation) : null;
        string? state = "";
        bool wasUnreadable = false;
        for (int attempt = 0; attempt < MostAttempts; attempt++)
        {
            using var guarded = new GuardedOperation(operation, state);
            using OperationResult result = await pool.RunPlainAsync(name, guarded.Value, cancellation, evenIfFull);
            if (result.Result == ResultCode.IoError && !wasUnreadable)
            {
                wasUnreadable = true;
                await DistrustAsync(cancellation);
            }
            else if (!guarded.IsStopped(result))
            {
                if (result.IsOk && guarded.Changes)
                {
                    await ConfirmAsync(before!, guarded.Removes, cancellation);
                }

                return guarded.Unwrap(result);
            }
            else if (result.Result == ResultCode.NotFound && !HasContent(await LookAtSecondAsync(cancellation)))
            {
                state = null;
            }
            else
            {
                state = await MakeWayAsync(operation.IsWrite, attempt, cancellation);
                before = operation.IsWrite ? await LookAtSecondAsync(cancellation) : null;
            }
        }

        throw KeepsChanging();
    }

    /// <summary>Restores the place that is missing or differs. That includes the second place of a record which was
    /// written before <see cref="FormatLevel.S3SecondPlaces"/>, or by a command of an older release.</summary>
    /// <exception cref="S3Exception"><see cref="S3Error.DataLost"/>: no place is known to be up to date.</exception>
    internal async ValueTask CheckAsync(CancellationToken cancellation)
    {
        (RecordPlace first, RecordPlace second) = await SettleAsync(cancellation);
        if (first.State is null)
        {
            if (second.Stage == Empty)
            {
                await second.TryRemoveAsync(cancellation);
            }

            return;
        }

        (first, second) = first.State == "" ? (first, second) : await LookAsync(cancellation);
        if (first.State == "" && (second.Stage != Whole || !await first.IsSameAsAsync(second, cancellation)))
        {
            // As a caller's read, so that lost bytes are restored before they could be copied.
            (await RunAsync(new ObjectOperation().Add(OperationCode.Read, 0, 4 << 20), false, cancellation)).Dispose();
            await first.TryTurnAsync(NewState(Changed), cancellation);
            await SettleAsync(cancellation);
        }
    }

    /// <summary>Goes on with the older version that is left, or without the record if none is.</summary>
    internal async ValueTask AcceptAsync(CancellationToken cancellation) =>
        await SettleAsync(cancellation, accepts: true);

    private static bool HasContent(RecordPlace second) => second.Stage is not (null or Empty);

    private static string NewState(string stage) => $"{stage} {RandomText.Hex(16)}";

    // Returns the state in which the caller's operation may run.
    private async ValueTask<string?> MakeWayAsync(bool isWrite, int attempt, CancellationToken cancellation)
    {
        if (attempt >= AttemptsWithoutPause)
        {
            // Many writers of one record would otherwise all copy each of their changes.
            int spread = Convert.ToInt32(RandomText.Hex(2), 16);
            await Task.Delay(TimeSpan.FromMilliseconds(Math.Min(attempt, 25) * spread / 64.0), pool.Time, cancellation);
        }

        try
        {
            await SettleAsync(cancellation);
            return "";
        }
        catch (S3Exception error) when (!isWrite && error.Error != S3Error.DataLost)
        {
            // The caller may only read, or the second place takes no writes. The first place is right all the same.
            RecordPlace first = await RecordPlace.LookAsync(pool, name, cancellation);
            if (first.Stage is Changed or "")
            {
                return first.State;
            }

            throw;
        }
    }

    // The first place may be lost between a write and its copy. The write is then undone, and must not be acknowledged.
    private async ValueTask ConfirmAsync(RecordPlace before, bool removes, CancellationToken cancellation)
    {
        string reason = "its placement group has lost data meanwhile, or it was removed";
        try
        {
            (RecordPlace first, RecordPlace second) = await SettleAsync(cancellation);
            string restored = second.TextOf(RecordPlace.RestoredAttribute);
            if (
                (removes || first.State is not null)
                && (restored.Length == 0 || restored == before.TextOf(RecordPlace.RestoredAttribute))
            )
            {
                return;
            }
        }
        catch (S3Exception error)
        {
            reason = error.Message;
        }

        // Callers take any other error for a write that was not done.
        throw new S3Exception(
            S3Error.ServiceUnavailable,
            $"A change of {name} may or may not have been done: {reason}"
        );
    }

    // The first place has lost bytes, or its PG has not marked it as older yet.
    private async ValueTask DistrustAsync(CancellationToken cancellation)
    {
        (RecordPlace first, RecordPlace second) = await LookAsync(cancellation);
        if (first.State == "" && second.Stage == Whole)
        {
            await first.TryTurnAsync(NewState(Restoring), cancellation);
        }
    }

    // Ends the state of the first place. Returns both places as they were before the last step.
    private async ValueTask<(RecordPlace First, RecordPlace Second)> SettleAsync(
        CancellationToken cancellation,
        bool accepts = false
    )
    {
        for (int attempt = 0; attempt < MostAttempts; attempt++)
        {
            (RecordPlace first, RecordPlace second) = await LookAsync(cancellation);
            bool isSettled = first.Stage switch
            {
                "" => true,
                null when !HasContent(second) => true,
                Changed => await CopyAsync(first, second, cancellation),
                Removed => await RemoveAsync(first, second, cancellation),
                _ => await RestoreAsync(first, second, accepts, cancellation),
            };
            if (isSettled)
            {
                return (first, second);
            }
        }

        throw KeepsChanging();
    }

    private static async ValueTask<bool> CopyAsync(
        RecordPlace first,
        RecordPlace second,
        CancellationToken cancellation
    )
    {
        if (second.State is null)
        {
            await second.TryTurnAsync(NewState(Empty), cancellation);
            return false;
        }

        string done = $"{Whole} {first.Token}";
        bool isCopied =
            second.State == done
            || await (
                second.Stage == Whole && GuardedOperation.TouchedIn(first) is { } keys
                    ? second.TryUpdateAsync(first, keys, done, cancellation)
                    : second.TryFillAsync(first, $"{Filling} {first.Token}", done, cancellation)
            );
        if (isCopied)
        {
            await first.TryTurnAsync("", cancellation); // else another process has done it
        }

        return isCopied;
    }

    private static async ValueTask<bool> RemoveAsync(
        RecordPlace first,
        RecordPlace second,
        CancellationToken cancellation
    )
    {
        // The second place may belong to a later record of this name, unless the first is still in its state.
        bool isAlone =
            second.State is null || (await first.HoldsAsync(cancellation) && await second.TryRemoveAsync(cancellation));
        if (isAlone)
        {
            await first.TryRemoveAsync(cancellation); // else another process has done it
        }

        return isAlone;
    }

    // Takes one step, after which the caller looks again.
    private async ValueTask<bool> RestoreAsync(
        RecordPlace first,
        RecordPlace second,
        bool accepts,
        CancellationToken cancellation
    )
    {
        string lent = $"{Whole} {first.Token}";
        if (first.Stage is not (Restoring or Refilling))
        {
            await first.TryTurnAsync(await ChooseAsync(first, second, accepts, cancellation), cancellation);
        }
        else if (second.State == lent)
        {
            await first.TryFillAsync(second, $"{Refilling} {first.Token}", "", cancellation);
        }
        else if (!HasContent(second) || await WasRemovedAsync(second, cancellation))
        {
            await first.TryTurnAsync(NewState(Removed), cancellation);
        }
        else if (await first.HoldsAsync(cancellation))
        {
            // The new state also stops a late copy of a change that the first place has lost.
            await second.TryLendAsync(
                second.Stage == Whole || accepts ? lent : throw IsLost(),
                first.Token,
                cancellation
            );
        }

        return false;
    }

    // The next state of a first place that is missing, older or lost.
    private async ValueTask<string> ChooseAsync(
        RecordPlace first,
        RecordPlace second,
        bool accepts,
        CancellationToken cancellation
    ) =>
        first.State is null || (second.Stage == Whole && first.State != BucketObjects.Outdated) ? NewState(Restoring)
        : first.State == BucketObjects.OlderCopy && await WasRemovedAsync(first, cancellation) ? NewState(Removed)
        : accepts ? NewState(first.IsOlder ? Changed : Removed)
        : throw IsLost();

    private async ValueTask<bool> WasRemovedAsync(RecordPlace left, CancellationToken cancellation) =>
        await left.ReadDataAsync(cancellation) is { } data
        && await new RemovalTraces(pool).ShowAsync(name, data, left.IsOlder, cancellation);

    // In this order, so that a step which finds the first place unchanged has seen the second one in that state.
    private async ValueTask<(RecordPlace First, RecordPlace Second)> LookAsync(CancellationToken cancellation) =>
        (await RecordPlace.LookAsync(pool, name, cancellation), await LookAtSecondAsync(cancellation));

    private ValueTask<RecordPlace> LookAtSecondAsync(CancellationToken cancellation) =>
        RecordPlace.LookAsync(pool, SecondName, cancellation);

    private S3Exception IsLost() =>
        new(
            S3Error.DataLost,
            $"The newest version of the record {name} is lost. An operator finds it by: storage lost ls"
        );

    private S3Exception KeepsChanging() => new(S3Error.ServiceUnavailable, $"The record {name} keeps changing.");
}
