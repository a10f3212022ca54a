using Google.Protobuf.Collections;
using Storage.Backup;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3Client;

namespace Storage.Services;

/// <summary>Lists, verifies and removes the backups in a bucket. A caller reaches the backups of the pools and
/// namespaces that they have rights to, if the target is open to those.</summary>
public sealed class BackupService
{
    private const int MostNames = 10_000;

    private readonly Func<string, Caller, CancellationToken, Task<BackupAccess>> _find;
    private readonly BackupLimits _limits = new();
    private readonly VolumeStore? _store;

    /// <summary>For the targets that requests name.</summary>
    /// <param name="context">What it takes from the process.</param>
    public BackupService(ServiceContext context)
    {
        _find = (target, caller, cancellation) => BackupAccess.FindAsync(context, target, caller, cancellation);
        (_limits, _store) = (context.BackupLimits, context.Store);
    }

    /// <summary>For a bucket that a command names itself. This needs no cluster, which may be lost by now, and so it
    /// can be called on any thread.</summary>
    /// <param name="bucket">The bucket.</param>
    public BackupService(DirectBucket bucket) =>
        _find = (_, caller, _) => Task.FromResult(BackupAccess.Of(bucket, caller));

    /// <summary>Lists a page of the backups that the caller may read.</summary>
    /// <exception cref="ServiceException">There is no such target, or its store fails.</exception>
    public async Task<ListBackupsReply> ListAsync(
        ListBackupsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await _find(request.Target, caller, cancellation);
        VolumeName? volume = request.Volume.Length == 0 ? null : VolumeName.Parse(request.Volume);
        BackupPlace? place = request.Place.Length == 0 ? null : BackupPlace.Parse(request.Place);
        foreach (
            BackupPlace named in new[] { volume is null ? null : BackupPlace.Of(volume), place }.OfType<BackupPlace>()
        )
        {
            access.Require(named, Access.Read);
        }

        int size = Pages.SizeOf(request.PageSize);
        string after = Pages.KeyOf(request.PageToken);

        // The names of the default pool's volumes do not begin with the pool's.
        string prefix =
            volume is not null ? $"{volume}/"
            : place is null or { Pool: VolumeName.DefaultPool, Namespace: null } ? ""
            : $"{place}/";
        return await access.WithRepositoryAsync(RetryPolicy.Brief, ListAsync, cancellation);

        async Task<ListBackupsReply> ListAsync(Repository repository)
        {
            List<BackupName> names = await repository
                .ListByVolumeAsync(prefix, after, cancellation)
                .Where(name =>
                    (volume is null || name.Volume == volume.ToString())
                    && place?.Includes(BackupPlace.OfBackedUp(name.Volume)) is not false
                    && access.Allows(BackupPlace.OfBackedUp(name.Volume), Access.Read)
                )
                .Take(size + 1)
                .ToListAsync(cancellation);
            ListBackupsReply reply = await DescribeAsync(repository, [.. names.Take(size)], cancellation);
            reply.NextPageToken = names.Count > size ? Pages.TokenOf(names[size - 1].Key) : "";
            return reply;
        }
    }

    /// <summary>Reads backups back and compares them. Damage is noted in the bucket, for the next backup to heal.
    /// </summary>
    /// <exception cref="ServiceException">There is no such backup, or the store fails.</exception>
    public async Task<VerifyBackupsReply> VerifyAsync(
        VerifyBackupsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await _find(request.Target, caller, cancellation);
        Require(access, request.Backups, Access.Read);
        return await _limits.RunLongCallAsync(caller, () =>
            access.WithRepositoryAsync(RetryPolicy.Patient, VerifyAsync, cancellation)
        );

        async Task<VerifyBackupsReply> VerifyAsync(Repository repository)
        {
            List<BackupName> backups =
                request.Backups.Count == 0 ? await ListAllAsync(repository, access, Access.Read, cancellation) : [];
            foreach (string text in request.Backups)
            {
                backups.Add(await access.FindBackupAsync(repository, text, cancellation));
            }

            var verifier = new BackupVerifier(repository);
            var reply = new VerifyBackupsReply();
            foreach ((int done, BackupName backup) in backups.Index())
            {
                string? problem = await verifier.CheckAsync(
                    backup,
                    share => caller.Progress((done + share) / backups.Count),
                    cancellation
                );
                if (problem is null || !await BackupFailures.WasRemovedAsync(repository, backup, cancellation))
                {
                    reply.Checks.Add(BackupMessages.Check(backup, problem));
                }
                else if (request.Backups.Count > 0)
                {
                    throw BackupFailures.RemovedMeanwhile(backup);
                }
            }

            reply.ComparedBytes = verifier.Bytes;
            if (verifier.NotNoted is { } reason)
            {
                reply.NotNoted = reason;
            }

            return reply;
        }
    }

    /// <summary>Removes backups by their exact times.</summary>
    /// <exception cref="ServiceException">A name has no time, a tenant names an operator's backup, or the store fails.
    /// </exception>
    public async Task<RemoveBackupsReply> RemoveAsync(
        RemoveBackupsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await _find(request.Target, caller, cancellation);
        Require(access, request.Backups, Access.All);
        if (request.Backups.DefaultIfEmpty("").FirstOrDefault(text => !text.Contains('@')) is { } timeless)
        {
            throw new ServiceException(ErrorCode.Invalid, $"'{timeless}' names no backup: write VOLUME@TIME.");
        }

        LoopCalls? loop = _store is null ? null : new LoopCalls();
        return await access.WithRepositoryAsync(RetryPolicy.Brief, RemoveAsync, cancellation);

        async Task<RemoveBackupsReply> RemoveAsync(Repository repository)
        {
            var backups = new List<BackupName>();
            foreach (string text in request.Backups)
            {
                (VolumeName volume, DateTimeOffset? time) = BackupAccess.ParseBackup(text);
                IReadOnlyList<BackupName> all = await repository.ListAsync(volume.ToString(), cancellation);
                if (all.LastOrDefault(backup => backup.Time == time) is { } found)
                {
                    backups.Add(found);
                }
                else if (request.MustExist)
                {
                    throw BackupAccess.NoBackup(text, all);
                }
            }

            var pruning = new BackupPruning(repository, access, cancellation);
            Dictionary<BackupName, string> volumeIds = await pruning.ReadRemovableAsync(backups.Distinct());
            var reply = new RemoveBackupsReply();
            foreach (BackupName backup in backups.Distinct())
            {
                await new ExpiredBackups(repository).RemoveAsync(backup, cancellation);
                caller.Removed(backup.ToString());
                reply.Removed.Add(backup.ToString());
            }

            if (loop is not null)
            {
                await new LastBackups(_store!, loop, repository, access).ForgetAsync(backups, volumeIds, cancellation);
            }

            await pruning.CollectAsync(evenIfNotDue: true);
            return reply;
        }
    }

    /// <summary>Removes the backups that no rule keeps, among those that the caller may change.</summary>
    /// <exception cref="ServiceException">A rule is negative, the time is in doubt, or the store fails.</exception>
    public async Task<RemoveBackupsReply> PruneAsync(
        PruneBackupsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await _find(request.Target, caller, cancellation);
        access.RequireWritable();
        Retention rules = BackupMessages.RulesOf(request.Keep);
        BackupHistory? history = _store is null ? null : new BackupHistory(_store, cancellation);
        return await _limits.RunLongCallAsync(caller, () =>
            access.WithRepositoryAsync(RetryPolicy.Brief, PruneAsync, cancellation)
        );

        async Task<RemoveBackupsReply> PruneAsync(Repository repository)
        {
            List<BackupName> all = await ListAllAsync(repository, access, Access.All, cancellation);
            var pruning = new BackupPruning(repository, access, cancellation);
            if (!rules.KeepsAll && await pruning.FindDoubtAsync() is { } doubt)
            {
                throw new ServiceException(ErrorCode.Refused, $"no backup was removed: {doubt}");
            }

            List<string> removed = await pruning.ExpireAsync(all.Select(backup => backup.Volume), rules, history);
            await pruning.CollectAsync(evenIfNotDue: true);
            return new RemoveBackupsReply { Removed = { removed } };
        }
    }

    private static void Require(BackupAccess access, RepeatedField<string> backups, Access needed)
    {
        if (backups.Count > MostNames)
        {
            throw new ServiceException(ErrorCode.Invalid, $"a request names up to {MostNames} backups");
        }

        foreach (string text in backups)
        {
            access.Require(BackupPlace.Of(BackupAccess.ParseBackup(text, access.Caller.Warn).Volume), needed);
        }
    }

    private static async Task<List<BackupName>> ListAllAsync(
        Repository repository,
        BackupAccess access,
        Access needed,
        CancellationToken cancellation
    ) =>
        [
            .. (await repository.ListAsync(null, cancellation)).Where(name =>
                access.Allows(BackupPlace.OfBackedUp(name.Volume), needed)
            ),
        ];

    // A damaged backup must not hide the others, and one that was removed since it was listed is left out.
    private static async Task<ListBackupsReply> DescribeAsync(
        Repository repository,
        BackupName[] names,
        CancellationToken cancellation
    )
    {
        var reply = new ListBackupsReply();
        await OrderedReads.RunAsync(
            names.ToAsyncEnumerable(),
            (name, stop) => repository.Bucket.TryReadAsync(name.Key, stop),
            (name, bytes) =>
            {
                try
                {
                    if (bytes is not null)
                    {
                        var content = VolumeBackup.Open(repository.Vault, name, bytes, repository.ChunkSize);
                        reply.Backups.Add(BackupMessages.Describe(name, content));
                    }
                }
                catch (Wire.MalformedDataException e)
                {
                    reply.Damaged.Add(BackupMessages.Check(name, e.Message));
                }

                return Task.CompletedTask;
            },
            cancellation
        );
        return reply;
    }
}
