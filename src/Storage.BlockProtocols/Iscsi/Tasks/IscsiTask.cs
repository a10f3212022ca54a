using System.Diagnostics;
using System.Runtime.CompilerServices;
using Storage.Client;
using Storage.Gateway;
using Storage.Scsi;

namespace Storage.Iscsi;

/// <summary>A SCSI command with the state of its transfer. Its <see cref="TaskSet"/> pools it.</summary>
internal sealed class IscsiTask : ScsiTask
{
    private readonly TaskSet _owner;
    private readonly IscsiConnection _connection;
    private readonly Action _onCompleted;
    private ValueTaskAwaiter<TargetOutcome> _awaiter;
    private Activity? _span;

    public IscsiTask(TaskSet owner, IscsiConnection connection)
    {
        (_owner, _connection) = (owner, connection);
        _onCompleted = OnCompleted;
    }

    /// <summary>The initiator task tag.</summary>
    public uint Tag { get; set; }

    /// <summary>It has a place in the window of command numbers.</summary>
    public bool IsNumbered { get; set; }

    /// <summary>Bytes that the host is ready to take.</summary>
    public uint WantedBytes { get; set; }

    /// <summary>Bytes that have arrived, also those that were dropped. The next Data-Out has this offset.</summary>
    public uint ReceivedBytes { get; set; }

    /// <summary>Where the sequence of Data-Out PDUs ends that the host owes; null if it owes none.</summary>
    public uint? SequenceEnd { get; set; }

    /// <summary>The target transfer tag of that sequence; the reserved tag for unsolicited data.</summary>
    public uint TransferTag { get; set; }

    /// <summary>The DataSN that is due in that sequence.</summary>
    public uint DataSN { get; set; }

    /// <summary>The R2T and Data-In PDUs that were sent for it.</summary>
    public uint SentPdus { get; set; }

    /// <summary>Bytes of the connection's memory that it has taken; 0 while it waits for its turn.</summary>
    public long Cost { get; set; }

    /// <summary>Bytes of unsolicited data for which it has a buffer while it waits.</summary>
    public int ParkedBytes { get; set; }

    /// <summary>It has its turn, and its memory.</summary>
    public bool IsAdmitted { get; set; }

    /// <summary>When the disk was asked, by the loop's clock; null before that.</summary>
    public TimeSpan? Began { get; private set; }

    /// <summary>It ends without a response: its own host has aborted it, or is gone.</summary>
    public bool IsUnwanted { get; set; }

    /// <summary>Completed when it has ended; null unless somebody waits for that.</summary>
    public TaskCompletionSource? Ended { get; set; }

    /// <summary>Carries it out, and then calls <see cref="TaskSet.OnExecuted"/>.</summary>
    public void Run(ScsiDisk disk, Target target, TimeSpan now)
    {
        Began = now;
        bool isTraced = Tracing.IsTurn();
        _span = isTraced ? Tracing.Begin($"SCSI {Name}")?.SetTag("storage.volume", target.Volume.ToString()) : null;
#pragma warning disable CA2012 // the awaiter is used once, in OnCompleted
        _awaiter = disk.ExecuteAsync(this).GetAwaiter();
#pragma warning restore CA2012
        if (isTraced)
        {
            Activity.Current = null; // the loop goes on with other requests
        }

        if (_awaiter.IsCompleted)
        {
            OnCompleted();
        }
        else
        {
            _awaiter.UnsafeOnCompleted(_onCompleted);
        }
    }

    /// <summary>Makes it ready for the next command.</summary>
    public void Reset()
    {
        Clear();
        (ReceivedBytes, DataSN, SentPdus, Cost) = (0, 0, 0, 0);
        (SequenceEnd, Began, Ended) = (null, null, null);
        IsAdmitted = IsUnwanted = false;
    }

    private void OnCompleted()
    {
        try
        {
            TargetOutcome outcome = _awaiter.GetResult();
            _awaiter = default;
            _span?.SetStatus(outcome.IsOk ? ActivityStatusCode.Unset : ActivityStatusCode.Error).Dispose();
            _owner.OnExecuted(this, outcome);
        }
#pragma warning disable CA1031 // logged, and the other volumes are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _connection.OnFailure(failure);
        }
    }
}
