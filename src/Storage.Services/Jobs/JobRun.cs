using Google.Protobuf;
using Storage.Block;

namespace Storage.Services;

/// <summary>What one attempt at a job works with.</summary>
public sealed class JobRun
{
    /// <summary>The volumes. OSDs refuse everything that is sent through this store once another runner has taken the
    /// job.</summary>
    public required VolumeStore Store { get; init; }

    /// <summary>The submitter. Its progress and warnings go into the job's record.</summary>
    public required Caller Caller { get; init; }

    /// <summary>Whether an earlier attempt may have done a part of the work.</summary>
    public bool IsResumed { get; init; }

    /// <summary>Set by an attempt that finds all work done. The result may then be outdated, so a command that has
    /// joined the job since asks anew.</summary>
    public bool WasFoundDone { get; set; }

    /// <summary>The attempt's hold on the job; null for work that has no record.</summary>
    internal JobLease? Lease { get; init; }

    /// <summary>Stores the job's state for later attempts. Call it on the loop.</summary>
    /// <exception cref="OperationCanceledException">Another runner has the job.</exception>
    public async ValueTask SaveAsync(IMessage state, CancellationToken cancellation)
    {
        ByteString bytes = state.ToByteString();
        await (Lease?.ChangeAsync(record => record.State = bytes, cancellation) ?? Task.CompletedTask);
    }
}
