using Storage.Backup;
using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.S3Client;

namespace Storage.Services;

/// <summary>One caller's way into one bucket: opens it, and says which of its backups the caller may reach. Usable on
/// any thread.</summary>
internal sealed class BackupAccess
{
    private static readonly RepositoryKeys s_keys = new();

    private readonly BackupTargetRecord? _target;
    private readonly DirectBucket? _direct;

    private BackupAccess(Caller caller, BackupRights rights, BackupTargetRecord? target, DirectBucket? direct) =>
        (Caller, Rights, _target, _direct) = (caller, rights, target, direct);

    public Caller Caller { get; }

    public BackupRights Rights { get; }

    /// <summary>Whether errors and warnings may name the store's address or other tenants' volumes.</summary>
    public bool TellsAll => _target is null || (Rights.IsOperator && !IsForJob);

    /// <summary>Takes the notices that need <see cref="TellsAll"/>; null without it.</summary>
    public Action<string>? OperatorNotice => TellsAll ? Caller.Warn : null;

    /// <summary>Held while this process frees space in the target; null for a command's own bucket.</summary>
    public SemaphoreSlim? Collecting { get; private init; }

    /// <summary>The cluster's time; null for a command that works without a cluster.</summary>
    public TimeProvider? ClusterTime { get; private init; }

    /// <summary>A backup with a later date has it from a wrong clock.</summary>
    public DateTimeOffset Horizon => (ClusterTime ?? TimeProvider.System).GetUtcNow() + ClusterClock.Tolerance;

    private bool IsForJob { get; init; }

    /// <summary>The target's name; empty for a command's own bucket.</summary>
    public string Target => _target?.Name ?? "";

    /// <summary>Whether a backup is out of the reach of tenants. Release 1.4 did not note who made one, so each of
    /// its backups may be an operator's.</summary>
    public static bool IsOperators(VolumeBackup backup) => backup.ByOperator is not false;

    /// <summary>Lets a command use a bucket that it names itself.</summary>
    /// <exception cref="ServiceException">The caller is not this process itself.</exception>
    public static BackupAccess Of(DirectBucket bucket, Caller caller, TimeProvider? clusterTime = null) =>
        caller.Principal == Principal.Inside
            ? new BackupAccess(caller, BackupRights.OfCommand, null, bucket) { ClusterTime = clusterTime }
            : throw new ServiceException(ErrorCode.NotPermitted, "only a command can name a bucket that is no target");

    /// <summary>Finds the target that a request names, on the client's loop.</summary>
    /// <param name="context">The process.</param>
    /// <param name="target">The target's name.</param>
    /// <param name="caller">The caller.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ServiceException">There is no such target, or it is not open to the caller.</exception>
    public static async Task<BackupAccess> FindAsync(
        ServiceContext context,
        string target,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupRights rights = await BackupRights.OfAsync(context, caller, cancellation);
        BackupTargetRecord.CheckName(target);
        return
            await new BackupTargetTable(context.Store).FindAsync(target, cancellation) is { } entry
            && BackupTargetRecord.Decode(entry.Name, entry.Value) is var found
            && rights.MayKnow(found)
            ? new BackupAccess(caller, rights, found, null)
            {
                Collecting = context.BackupLimits.CollectingIn(target),
                ClusterTime = context.Time,
            }
            : throw new ServiceException(
                ErrorCode.NotFound,
                rights.IsOperator
                    ? $"no backup target {target}; 'storage volume backup target add' makes one"
                    : $"no backup target {target} is open to {caller.Principal.Name}"
            );
    }

    /// <summary>Finds the bucket of a job: the one that its command has named, or else its request's target.</summary>
    public static Task<BackupAccess> FindAsync(
        ServiceContext context,
        string target,
        DirectBucket? direct,
        Caller caller,
        CancellationToken cancellation
    ) =>
        direct is null
            ? FindAsync(context, target, caller, cancellation)
            : Task.FromResult(Of(direct, caller, context.Time));

    /// <summary>Splits <c>VOLUME</c> or <c>VOLUME@TIME</c>. A day means its end.</summary>
    /// <exception cref="IOException">The text is neither.</exception>
    public static (VolumeName Volume, DateTimeOffset? Time) ParseBackup(string text, Action<string>? warn = null)
    {
        string[] parts = text.Split('@', 2);
        return (
            VolumeName.Parse(parts[0]),
            parts.Length == 1 ? null : TypedFields.Read(parts[1], time => Dates.ParseMoment(time, warn))
        );
    }

    /// <summary>Finds a volume's newest backup, or the newest one not after a time. It checks no rights.</summary>
    /// <exception cref="ServiceException">There is none.</exception>
    public async Task<BackupName> FindBackupAsync(Repository repository, string text, CancellationToken cancellation)
    {
        (VolumeName volume, DateTimeOffset? time) = ParseBackup(text);
        IReadOnlyList<BackupName> backups = await repository.ListAsync(volume.ToString(), cancellation);
        IReadOnlyList<BackupName> meant = time is { } until ? BackupOrder.SelectMeant(backups, until) : backups;
        return await BackupOrder.FindNewestAsync(repository, meant, Horizon, cancellation)
            ?? throw NoBackup(text, backups);
    }

    /// <summary>The refusal of a name that none of its volume's backups has.</summary>
    public static ServiceException NoBackup(string text, IReadOnlyList<BackupName> backups) =>
        new(
            ErrorCode.NotFound,
            backups.Count == 0
                ? $"there is no backup of {ParseBackup(text).Volume}."
                : $"there is no backup {text}; the oldest is {backups[0]}, the newest {backups[^1]}."
        );

    /// <summary>The same access for a job's work. The volume's tenant reads the job's errors and warnings, also if an
    /// operator has started it.</summary>
    public BackupAccess ForJob() =>
        new(Caller, Rights, _target, _direct)
        {
            Collecting = Collecting,
            ClusterTime = ClusterTime,
            IsForJob = true,
        };

    /// <summary>Whether the caller has an access to the backups of a pool or namespace.</summary>
    public bool Allows(BackupPlace place, Access access) =>
        Rights.IsOperator || (Rights.Has(place, access) && _target!.IsOpenTo(place, access));

    /// <summary>Requires an access to the backups of a pool or namespace.</summary>
    /// <exception cref="ServiceException">The caller lacks it, or the target is not open to that place.</exception>
    public void Require(BackupPlace place, Access access)
    {
        RequireVolumes(place, access);
        if (!Allows(place, access))
        {
            throw new ServiceException(
                ErrorCode.NotPermitted,
                Allows(place, Access.Read)
                    ? $"backup target {Target} is open to {place} only for restores; an operator can allow more"
                    : $"backup target {Target} is not open to {place}; an operator can allow that"
            );
        }

        if (access != Access.Read)
        {
            RequireWritable();
        }
    }

    /// <summary>Requires an access to the volumes of a pool or namespace, whether or not the target is open to it.
    /// </summary>
    /// <exception cref="ServiceException">The caller lacks it.</exception>
    public void RequireVolumes(BackupPlace place, Access access)
    {
        if (!Rights.Has(place, access))
        {
            var needed = new Capability(CapabilityKind.Volumes, access, place.Pool, place.Namespace);
            throw new ServiceException(
                ErrorCode.NotPermitted,
                $"this needs '{needed}', which {Caller.Principal.Name} lacks (storage auth caps changes that)"
            );
        }
    }

    /// <exception cref="ServiceException">The target serves only restores and imports.</exception>
    public void RequireWritable()
    {
        if (_target is { IsReadOnly: true })
        {
            throw new ServiceException(ErrorCode.Refused, $"backup target {_target.Name} is read-only");
        }
    }

    /// <summary>Runs work with the bucket on the thread pool.</summary>
    /// <param name="policy">How long to wait for a target's store. A command waits patiently for its own.</param>
    /// <param name="work">The work.</param>
    public Task<T> WithBucketAsync<T>(RetryPolicy policy, Func<S3Bucket, Task<T>> work) =>
        BackupFailures.OffLoopAsync(async () =>
        {
            using S3Bucket bucket = _target?.Open(policy, OperatorNotice, hidesStore: !TellsAll, Caller.Retrying)
                ?? S3Bucket.Open(_direct!.Place, _direct.Endpoint, _direct.CredentialsFile, Caller.Warn, _direct.CaPem);
            return await work(bucket);
        });

    /// <summary>Runs work with the bucket's backups on the thread pool.</summary>
    /// <param name="policy">How long to wait for a target's store.</param>
    /// <param name="work">The work.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="create">Prepares a bucket that has no backups yet.</param>
    public Task<T> WithRepositoryAsync<T>(
        RetryPolicy policy,
        Func<Repository, Task<T>> work,
        CancellationToken cancellation,
        bool create = false
    ) => WithBucketAsync(policy, async bucket =>
        {
            using Repository repository = await Repository.OpenAsync(
                bucket,
                _target is null ? _direct!.Passphrase : _target.Passphrase,
                create,
                TimeProvider.System,
                new SessionOptions { IsDaemon = _target is not null },
                cancellation,
                s_keys
            );
            repository.Shows = (backup, stop) => IsShownAsync(repository, backup, stop);
            return await work(repository);
        });

    private async Task<bool> IsShownAsync(Repository repository, BackupName backup, CancellationToken cancellation)
    {
        var place = BackupPlace.OfBackedUp(backup.Volume);
        return !Rights.HasFormerHolder(place)
            || (
                Rights.Has(place, Access.Read)
                && await BackupOrder.ReadAsync(repository, [backup], static (_, _) => { }, cancellation) is [var read]
                && !Rights.IsOfFormerHolder(backup, read.Content, Horizon)
            );
    }
}
