using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>A gateway's hold on a schedule. It lasts while nobody else changes the schedule's record.</summary>
/// <param name="context">The gateway.</param>
/// <param name="table">The schedules.</param>
/// <param name="seen">The record as it was read.</param>
internal sealed class ScheduleClaim(ServiceContext context, ScheduleTable table, StoredSchedule seen)
{
    private StoredSchedule _stored = seen;

    /// <summary>Stores the record, or with null removes it.</summary>
    /// <returns>False if somebody else has changed it.</returns>
    public async Task<bool> TryReplaceAsync(ScheduleRecord? record, CancellationToken cancellation)
    {
        StoredSchedule? next = record is null ? null : StoredSchedule.Of(_stored.Key, record);
        bool isStored = await table.TryReplaceAsync(_stored, next, cancellation);
        _stored = isStored ? next ?? _stored : _stored;
        return isStored;
    }

    /// <summary>Does work that may take longer than <see cref="ScheduleOptions.Claim"/>, and renews the claim
    /// meanwhile. The work is cancelled when the schedule is removed, replaced or taken over.</summary>
    /// <param name="work">The work.</param>
    /// <param name="note">Writes the work's progress into the record of each renewal.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<T> KeepAsync<T>(
        Func<CancellationToken, Task<T>> work,
        Action<ScheduleRecord> note,
        CancellationToken cancellation
    )
    {
        TimeSpan length = context.Schedules.Claim;
        using var lost = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<T> working = work(lost.Token);
        try
        {
            while (await Task.WhenAny(working, Task.Delay(length / 3, context.Time, CancellationToken.None)) != working)
            {
                ScheduleRecord next = _stored.Record.Clone();
                next.ActAt = (context.Time.GetUtcNow() + length).ToUnixTimeMilliseconds();
                note(next);
                if (!await TryReplaceAsync(next, cancellation))
                {
                    throw new ServiceException(ErrorCode.Conflict, "the schedule was changed during its run");
                }
            }
        }
        finally
        {
            lost.Cancel();
            await Task.WhenAny(working);
        }

        return await working;
    }
}
