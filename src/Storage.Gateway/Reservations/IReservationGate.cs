namespace Storage.Gateway;

/// <summary>What <see cref="VolumeReservations"/> needs of the queue that a target's requests pass through.</summary>
internal interface IReservationGate
{
    /// <summary>Takes the volume's lock, holds new requests back, waits for those under way, and runs a step. The lock
    /// is not handed over before the step has ended.</summary>
    /// <returns>False if the step was not run: the lock cannot be had, or the session has ended or has aborted it.
    /// A host that has given a path up may have sent other commands since, which this one must not undo.</returns>
    ValueTask<bool> RunAloneAsync(TargetSession session, Func<ValueTask> step);
}
