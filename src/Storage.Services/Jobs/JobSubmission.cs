using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Turns one request into a job: a new one, or the one that an earlier request has started.</summary>
internal sealed class JobSubmission
{
    private const int LongestRequestId = 128;
    private const int LongestRequest = 16 << 10;
    private const int MostRequestKeys = 16;

    private readonly ServiceContext _context;
    private readonly JobKind _kind;
    private readonly IMessage _request;
    private readonly Caller _caller;
    private readonly StoredJob _draft;

    private JobSubmission(ServiceContext context, JobKind kind, IMessage request, Caller caller, StoredJob draft) =>
        (_context, _kind, _request, _caller, _draft) = (context, kind, request, caller, draft);

    /// <summary>Only this process can do the work.</summary>
    public bool IsPinned => _draft.Record.IsPinned;

    /// <summary>The pool and the namespace.</summary>
    public (long Pool, string Tenant) Home => (_draft.Pool, _draft.Tenant);

    private JobTable Table => new(_context.Client, _draft.Pool);

    private string? RequestKey => _draft.Record.RequestKeys.FirstOrDefault();

    /// <summary>Checks a request's rights and ranges.</summary>
    public static async Task<JobSubmission> CheckAsync(
        ServiceContext context,
        JobKind kind,
        IMessage request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        // The size comes first, because the rights may cost a lookup for each name.
        (IMessage stored, bool isPinned) = kind.Store(request);
        FieldDescriptor? idField = stored.Descriptor.FindFieldByName("request_id");
        string requestId = idField?.Accessor.GetValue(stored) as string ?? "";
        idField?.Accessor.Clear(stored);
        if (requestId.Length > LongestRequestId || stored.CalculateSize() > LongestRequest)
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"a job's request may have {LongestRequest >> 10} KiB, and its request_id {LongestRequestId} characters"
            );
        }

        JobScope scope = await kind.AuthorizeAsync(request, caller, cancellation);
        PoolInfo pool = await context.Store.Directory.FindPoolAsync(scope.Home, cancellation);
        var record = new JobRecord
        {
            Job = new Job
            {
                Id = StoredJob.NewId(pool.Id, context.Time.GetUtcNow(), context.Store.Random),
                Kind = kind.Name,
                Description = JobStates.Shorten(scope.Description),
                Pool = pool.Name,
                Submitter = Submitters.NameOf(context, caller),
                Created = Times.Text(context.Time.GetUtcNow()),
            },
            Subject = scope.Subject,
            SubmitterEpoch = Submitters.EpochOf(context, caller),
            Request = stored.ToByteString(),
            HasBegun = !kind.HasFirstStep,
            IsPinned = isPinned,
        };
        if (scope.Home.Namespace is { } inside)
        {
            record.Job.Namespace = inside;
        }

        foreach (var other in scope.AlsoNames.DistinctBy(name => name.Tenant))
        {
            long id = (await context.Store.Directory.FindPoolAsync(other, cancellation)).Id;
            record.AlsoNames.Add(new TenantPlace { PoolId = id, Namespace = other.Namespace ?? "" });
        }

        if (requestId.Length > 0)
        {
            // Each identity has its own request ids.
            byte[] hash = SHA256.HashData(Encoding.UTF8.GetBytes($"{record.Job.Submitter}\n{requestId}"));
            record.RequestKeys.Add(Convert.ToHexStringLower(hash.AsSpan(0, 16)));
        }

        return new JobSubmission(context, kind, request, caller, new StoredJob(pool.Id, record));
    }

    /// <summary>Finds or records the job.</summary>
    /// <param name="waits">The caller will run the job itself, so it needs no place in the queue.</param>
    /// <param name="inGateway">A gateway takes over jobs of dead runners by itself, so the request need not.</param>
    /// <param name="admitNew">Called before this process gets a job; may refuse.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The job, and the lease if this process is to begin it.</returns>
    public async Task<(StoredJob Job, JobLease? Lease)> SubmitAsync(
        bool waits,
        bool inGateway,
        Action admitNew,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            StoredJob? known = RequestKey is null ? null : await Table.FindRequestAsync(RequestKey, cancellation);
            if (known is not null && !AsksTheSameAs(known))
            {
                throw new ServiceException(
                    ErrorCode.Exists,
                    $"this request_id belongs to job {known.Id}, which another request has started: choose a new one"
                );
            }

            if (known is { Record.HasBegun: true })
            {
                return (known, null);
            }

            StoredJob? rival = known ?? await Table.FindActiveAsync(_draft.Tenant, _draft.Record.Subject, cancellation);
            JobLease? lease = null;
            if (rival is null)
            {
                admitNew();
                lease = await TryAddAsync(waits, cancellation);
            }
            else if (await ObserveAsync(rival, inGateway, cancellation) is ({ } job, bool isDead))
            {
                bool isSame = AsksTheSameAs(job) && !job.Record.IsCancelled;
                if (isSame && (isDead || (waits && !job.HasRunner)))
                {
                    admitNew();
                    lease = await TryBeginAnewAsync(job, cancellation);
                }
                else if (isDead)
                {
                    // A request that is refused must not end a job that a gateway could still finish.
                    admitNew();
                    await _kind.PrepareAsync(_request, _caller, cancellation);
                    await OrphanedJobs.ReplaceAsync(_context, job, cancellation);
                }
                else if (await TryJoinAsync(job, isSame, cancellation))
                {
                    return (job, null);
                }
            }

            if (lease is not null)
            {
                return (lease.Stored, lease);
            }

            if ((await _context.Client.WaitForMapAsync(Epoch.None, cancellation)).FindPool(_draft.Pool) is null)
            {
                throw new ServiceException(ErrorCode.NotFound, $"pool {_draft.Job.Pool} was removed meanwhile");
            }
        }
    }

    private bool AsksTheSameAs(StoredJob job) =>
        job.Job.Kind == _kind.Name && job.Record.Request == _draft.Record.Request;

    private async Task<(StoredJob? Job, bool IsDead)> ObserveAsync(
        StoredJob rival,
        bool inGateway,
        CancellationToken cancellation
    ) =>
        inGateway && rival.Record is { HasBegun: true, IsCancelled: false, IsPinned: false }
            ? (rival, false)
            : await OrphanedJobs.AwaitVerdictAsync(_context, rival, cancellation);

    private async Task<JobLease?> TryAddAsync(bool waits, CancellationToken cancellation)
    {
        // A tenant must not keep an operator's backups out by filling its queue.
        bool hasReserve = _kind.IsBeyondTenants && Submitters.IsOperator(_context.Client.Map!, _draft.Job.Submitter);
        int most = _context.Jobs.MostUnfinishedPerTenant * (hasReserve ? 2 : 1);
        if (!waits && await Table.CountActiveAsync(_draft.Tenant, most, cancellation) >= most)
        {
            throw new ServiceException(
                ErrorCode.Busy,
                $"{most} jobs of this {(_draft.Tenant.Length > 0 ? "namespace" : "pool")} are unfinished: repeat the "
                    + "request when some have ended ('storage job ls')"
            );
        }

        ByteString state = (await _kind.PrepareAsync(_request, _caller, cancellation)).ToByteString();

        // A request that is given up must not leave a record whose runner does not know of it.
        cancellation.ThrowIfCancellationRequested();
        return await JobLease.TryAddAsync(_context, _draft.With(record => record.State = state), default);
    }

    // The names may mean other volumes by now, and the caller wants the work done now. So the old state goes.
    private async Task<JobLease?> TryBeginAnewAsync(StoredJob job, CancellationToken cancellation)
    {
        ByteString state = (await _kind.PrepareAsync(_request, _caller, cancellation)).ToByteString();
        return await JobLease.TryTakeAsync(_context, job, cancellation, record =>
        {
            (record.State, record.HasBegun, record.Failures) = (state, _draft.Record.HasBegun, 0);
            (record.Job.Submitter, record.IsPinned) = (_draft.Job.Submitter, IsPinned);
            record.SubmitterEpoch = _draft.Record.SubmitterEpoch;
            AddRequestKey(record);
        });
    }

    private async Task<bool> TryJoinAsync(StoredJob job, bool isSame, CancellationToken cancellation)
    {
        if (!isSame || job.Record.IsPinned || IsPinned)
        {
            // Secrets are not stored, so only the request id can show that a request with secrets is the same.
            bool isLinked = RequestKey is not null && job.Record.RequestKeys.Contains(RequestKey);
            return isSame && isLinked
                ? true
                : throw new ServiceException(
                    AsksTheSameAs(job) ? ErrorCode.InUse : ErrorCode.Exists,
                    $"cannot {_kind.Name} {_draft.Job.Description}: job {job.Id} ({job.Job.Kind}) came first, and "
                        + $"is {job.Job.State}; try again when that is done ('storage job watch {job.Id}')"
                );
        }

        if (
            _kind.SourceIn(job.Record.State) is { } source
            && await _context.Store.GetAsync(VolumeName.Parse(source.Name), cancellation).OrNullAsync() is { } named
            && named.Id != source.Id
        )
        {
            throw new ServiceException(
                ErrorCode.Exists,
                $"cannot {_kind.Name} {_draft.Job.Description}: job {job.Id} does that for the volume that had this "
                    + $"name before; try again when it is done ('storage job watch {job.Id}')"
            );
        }

        return RequestKey is null || await Table.TryReplaceAsync(job, job.With(AddRequestKey), cancellation);
    }

    private void AddRequestKey(JobRecord record)
    {
        if (RequestKey is null || record.RequestKeys.Contains(RequestKey))
        {
            return;
        }

        record.RequestKeys.Add(
            record.RequestKeys.Count < MostRequestKeys
                ? RequestKey
                : throw new ServiceException(
                    ErrorCode.Busy,
                    $"job {record.Job.Id} does this already, for {MostRequestKeys} other request ids: watch that job"
                )
        );
    }
}
