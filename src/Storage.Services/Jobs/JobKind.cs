using Google.Protobuf;
using Storage.Block;
using Storage.Contracts;
using Storage.Contracts.Records;

namespace Storage.Services;

/// <summary>Where a job belongs, and how it is shown.</summary>
/// <param name="Home">Its pool and namespace are the job's. Who may write there may cancel the job.</param>
/// <param name="Subject">What the job needs for itself, such as <c>rollback vm1</c>; at most 400 characters. While a
/// job with this subject is unfinished, the same request joins it and another one is refused.</param>
/// <param name="Description">What it works on, as in <c>vm1 to fast/vm2</c>.</param>
/// <param name="AlsoNames">Other volumes that the job shows. Only who may read them all sees the job.</param>
public sealed record JobScope(VolumeName Home, string Subject, string Description, params VolumeName[] AlsoNames)
{
    /// <summary>The subject of all jobs that make a new volume under a name.</summary>
    public static string Making(VolumeName volume) => $"make {volume.Name}";
}

/// <summary>A kind of job, for the engine. A kind derives from <see cref="JobKind{TRequest, TState}"/>.</summary>
public abstract class JobKind
{
    private protected JobKind() { }

    /// <summary>The word that jobs of this kind show and store, such as <c>copy</c>.</summary>
    public abstract string Name { get; }

    /// <summary>Whether the kind has a first step that only the submitter may do.</summary>
    public virtual bool HasFirstStep => false;

    /// <summary>Whether the work finds its volumes by their ids, and checks the submitter's rights where they are now.
    /// A runner that takes such a job does not check the request's names again: their pool may have been renamed.
    /// </summary>
    public virtual bool ChecksRightsItself => false;

    /// <summary>Whether a job that an operator has submitted is cancelled only by operators.</summary>
    public virtual bool IsBeyondTenants => false;

    internal abstract VolumeReference? SourceIn(ByteString state);

    internal abstract IMessage ParseRequest(ByteString request);

    internal abstract IMessage ParseState(ByteString state);

    internal abstract (IMessage Stored, bool IsPinned) Store(IMessage request);

    internal abstract ValueTask<JobScope> AuthorizeAsync(
        IMessage request,
        Caller caller,
        CancellationToken cancellation
    );

    internal abstract ValueTask<IMessage> PrepareAsync(IMessage request, Caller caller, CancellationToken cancellation);

    internal abstract Task BeginAsync(IMessage request, IMessage state, JobRun run, CancellationToken cancellation);

    internal abstract Task<Job> RunAsync(IMessage request, IMessage state, JobRun run, CancellationToken cancellation);

    internal abstract Task CleanUpAsync(IMessage request, IMessage state, JobRun run, CancellationToken cancellation);
}

/// <summary>
/// A kind of job. <see cref="ClusterServices.JobKinds"/> lists all kinds, and <see cref="JobService"/> starts them.
/// All methods are entered on the client's loop.
/// </summary>
/// <typeparam name="TRequest">The request. If it has a text field <c>request_id</c>, a repeat with the same text
/// returns the same job. It may have 16 KiB without its secrets.</typeparam>
/// <typeparam name="TState">What one attempt notes for the next, above all ids in place of names.</typeparam>
public abstract class JobKind<TRequest, TState> : JobKind
    where TRequest : class, IMessage<TRequest>, new()
    where TState : class, IMessage<TState>, new()
{
    /// <summary>Checks the caller's rights and the request's ranges, and nothing that the job itself changes. It is
    /// called for each repeat of the request, and again by each gateway that takes the job, unless
    /// <see cref="JobKind.ChecksRightsItself"/>.</summary>
    protected abstract ValueTask<JobScope> AuthorizeAsync(
        TRequest request,
        Caller caller,
        CancellationToken cancellation
    );

    /// <summary>Refuses what cannot succeed, and finds the ids that the job will follow. It changes nothing.</summary>
    protected virtual ValueTask<TState> PrepareAsync(TRequest request, Caller caller, CancellationToken cancellation) =>
        new(new TState());

    /// <summary>With <see cref="JobKind.HasFirstStep"/>: does what must not happen later than the request, such as
    /// taking a name. The submitter gets its answer afterwards, and the state is saved. If the submitter dies first,
    /// the job fails.</summary>
    protected virtual Task BeginAsync(TRequest request, TState state, JobRun run, CancellationToken cancellation) =>
        Task.CompletedTask;

    /// <summary>Does the work through <see cref="JobRun.Store"/>. An earlier attempt may have died after any step,
    /// also after the last one, and users may have changed anything since.</summary>
    /// <returns>A job of which only the result is set; it may have 32 KiB.</returns>
    protected abstract Task<Job> RunAsync(TRequest request, TState state, JobRun run, CancellationToken cancellation);

    /// <summary>Removes what a job that has failed or was cancelled leaves. It may run in another process than the
    /// work did, without the request's secrets, and more than once. A failure becomes a warning of the job.</summary>
    protected virtual Task CleanUpAsync(TRequest request, TState state, JobRun run, CancellationToken cancellation) =>
        Task.CompletedTask;

    /// <summary>Clears the secrets in a copy of the request, which is then stored.</summary>
    /// <returns>True if only the submitter's process can do the work, because it needs those secrets or a local file.
    /// Such a job cannot wait for a gateway, and fails when its process dies.</returns>
    protected virtual bool ClearSecrets(TRequest request) => false;

    /// <summary>The volume that the request's name meant when the job began. A request does not join the job if that
    /// name has passed to another volume.</summary>
    protected virtual VolumeReference? SourceOf(TState state) => null;

    internal override VolumeReference? SourceIn(ByteString state) => SourceOf(Parse<TState>(state));

    internal override IMessage ParseRequest(ByteString request) => Parse<TRequest>(request);

    internal override IMessage ParseState(ByteString state) => Parse<TState>(state);

    internal override (IMessage Stored, bool IsPinned) Store(IMessage request)
    {
        TRequest stored = ((TRequest)request).Clone();
        return (stored, ClearSecrets(stored));
    }

    internal override ValueTask<JobScope> AuthorizeAsync(
        IMessage request,
        Caller caller,
        CancellationToken cancellation
    ) => AuthorizeAsync((TRequest)request, caller, cancellation);

    internal override async ValueTask<IMessage> PrepareAsync(
        IMessage request,
        Caller caller,
        CancellationToken cancellation
    ) => await PrepareAsync((TRequest)request, caller, cancellation);

    internal override Task BeginAsync(IMessage request, IMessage state, JobRun run, CancellationToken cancellation) =>
        BeginAsync((TRequest)request, (TState)state, run, cancellation);

    internal override Task<Job> RunAsync(
        IMessage request,
        IMessage state,
        JobRun run,
        CancellationToken cancellation
    ) => RunAsync((TRequest)request, (TState)state, run, cancellation);

    internal override Task CleanUpAsync(IMessage request, IMessage state, JobRun run, CancellationToken cancellation) =>
        CleanUpAsync((TRequest)request, (TState)state, run, cancellation);

    private static T Parse<T>(ByteString bytes)
        where T : IMessage, new()
    {
        var message = new T();
        try
        {
            message.MergeFrom(bytes);
            return message;
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new ServiceException(ErrorCode.Damaged, $"the job's record is damaged: {e.Message}", e);
        }
    }
}
