using System.Security.Cryptography;
using Storage.Backup;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3Client;

namespace Storage.Services;

/// <summary>Adds, lists and removes backup targets: buckets whose keys the cluster keeps.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class BackupTargetService(ServiceContext context)
{
    private const int MostTargets = 100;
    private static readonly TimeSpan s_keySearch = TimeSpan.FromSeconds(5);

    private readonly BackupTargetTable _table = new(context.Store);

    /// <summary>Adds a target after trying it out. Only operators may, because gateways dial its address.</summary>
    /// <exception cref="ServiceException">The name belongs to another target, or the store refuses.</exception>
    public async Task<BackupTarget> AddAsync(
        AddBackupTargetRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        var target = BackupTargetRecord.From(request);
        if (target.Allowed.Any(BackupTargetRecord.IsForRestores))
        {
            await JobService.RequireLevelAsync(
                context,
                "targets for restores alone",
                cancellation,
                FormatLevel.Protection
            );
        }

        await StoreAuthorities.RequireLevelAsync(context, target.CaPem, cancellation);
        byte[] value = target.Encode();
        BackupTargetTable.Entry? before = await FindReplaceableAsync();
        await BackupFailures.OffLoopAsync(() => TryOutAsync(target, request.CreateBucket, cancellation));
        while (!await _table.TryReplaceAsync(target.Name, before, value, cancellation))
        {
            before = await FindReplaceableAsync();
        }

        await RenewCopiesAsync(caller, cancellation);
        if (!target.IsReadOnly)
        {
            await AdviseAsync(target, caller, cancellation);
        }

        return target.Describe(forOperator: true);

        async Task<BackupTargetTable.Entry?> FindReplaceableAsync()
        {
            (List<BackupTargetTable.Entry> all, _) = await _table.ListAsync(cancellation);
            BackupTargetTable.Entry? found = all.Find(entry => entry.Name == target.Name);
            if (found is null && all.Count >= MostTargets)
            {
                throw new ServiceException(ErrorCode.Full, $"a cluster has up to {MostTargets} targets: remove one");
            }

            return found is null || request.Replace || found.Value.AsSpan().SequenceEqual(value)
                ? found
                : throw new ServiceException(
                    ErrorCode.Exists,
                    $"backup target {target.Name} exists with other settings: --replace changes it"
                );
        }
    }

    /// <summary>Lists the targets: all of them for operators, and the names of those that are open to them for others.
    /// </summary>
    public async Task<ListBackupTargetsReply> ListAsync(
        ListBackupTargetsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupRights rights = await BackupRights.OfAsync(context, caller, cancellation);
        int size = Pages.SizeOf(request.PageSize);
        string after = Pages.KeyOf(request.PageToken);
        var reply = new ListBackupTargetsReply();
        (List<BackupTargetTable.Entry> all, IReadOnlyList<string> unread) = await _table.ListAsync(cancellation);
        caller.Report(unread.Where(rights.MayKnowPool), reply.UnreadPools);
        foreach (BackupTargetTable.Entry entry in all)
        {
            if (string.CompareOrdinal(entry.Name, after) <= 0 || TryDecode(entry) is not { } target)
            {
                continue;
            }

            if (rights.MayKnow(target) && reply.Targets.Count == size)
            {
                reply.NextPageToken = Pages.TokenOf(reply.Targets[^1].Name);
                break;
            }

            if (rights.MayKnow(target))
            {
                reply.Targets.Add(target.Describe(rights.IsOperator));
            }
        }

        return reply;

        // A damaged target must not hide the others.
        BackupTargetRecord? TryDecode(BackupTargetTable.Entry entry)
        {
            try
            {
                return BackupTargetRecord.Decode(entry.Name, entry.Value);
            }
            catch (Wire.MalformedDataException e)
            {
                caller.Warn(rights.IsOperator ? e.Message : "a backup target is damaged");
                return null;
            }
        }
    }

    /// <summary>Forgets a target; its backups stay in the bucket. For operators.</summary>
    public async Task<RemoveBackupTargetReply> RemoveAsync(
        RemoveBackupTargetRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        BackupTargetRecord.CheckName(request.Name);
        var change = new PlannedChange(ChangeKind.RemoveBackupTarget, request.Name)
        {
            Waiver = request.SkipUnreadable ? Waiver.Unreadable : Waiver.None,
        };
        if ((await _table.ListAsync(cancellation)).Targets.Exists(one => one.Name == request.Name))
        {
            await context.Dependents.SettleAsync(change, caller, cancellation);
        }

        bool removed = false;
        while ((await _table.ListAsync(cancellation)).Targets.Find(one => one.Name == request.Name) is { } entry)
        {
            removed |= await _table.TryReplaceAsync(entry.Name, entry, null, cancellation);
        }

        await RenewCopiesAsync(caller, cancellation);
        return new RemoveBackupTargetReply { Removed = removed };
    }

    // Both matter on the day on which the cluster is lost, when it is too late to learn of them.
    private async Task AdviseAsync(BackupTargetRecord target, Caller caller, CancellationToken cancellation)
    {
        if (target.Passphrase is not null)
        {
            caller.Warn("the backups are encrypted: keep a copy of the passphrase outside this cluster");
        }

        var s3 = new S3Context(context);
        if (context.Client.Map!.FindPool(s3.Options.IndexPool) is null)
        {
            return;
        }

        // Gateways have many names, and may stand behind a proxy. The keys tell whose store it is.
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_keySearch);
        try
        {
            string? secret = await Task.Run(() =>
                s3.Users.FindSecretAsync(target.Keys.AccessKey, patience.Token).AsTask()
            );
            if (secret == target.Keys.SecretKey)
            {
                caller.Warn(
                    "these are the keys of an S3 user of this cluster. If the bucket lies here too, the backups are "
                        + "lost together with the volumes: add a target in another store"
                );
            }
        }
        catch (Exception e)
            when (e is OperationCanceledException or IOException or S3.Protocol.S3Exception
                && !cancellation.IsCancellationRequested
            )
        {
            // The target is stored, and an S3 that does not answer is not the store that has just been tried.
        }
    }

    private async Task RenewCopiesAsync(Caller caller, CancellationToken cancellation)
    {
        foreach (string pool in await _table.RenewCopiesAsync(cancellation))
        {
            caller.Warn($"pool {pool} does not answer: its copy of the targets is renewed when it is back");
        }
    }

    // Does what a backup will do. A wrong passphrase or a missing right should show now, and not at night.
    private static async Task<bool> TryOutAsync(BackupTargetRecord target, bool creates, CancellationToken cancellation)
    {
        using S3Bucket bucket = target.Open(RetryPolicy.Brief, null);
        if (creates)
        {
            await bucket.CreateAsync(cancellation);
        }

        bool hasBackups = await bucket
            .ListAsync(RepositorySettings.Key, cancellation)
            .ContainsAsync(RepositorySettings.Key, cancellationToken: cancellation);
        if (!target.IsReadOnly)
        {
            await ProbeAsync(bucket, cancellation);
        }

        if (hasBackups || !target.IsReadOnly)
        {
            using Repository opened = await Repository.OpenAsync(
                bucket,
                target.Passphrase,
                create: !target.IsReadOnly,
                TimeProvider.System,
                new SessionOptions(),
                cancellation
            );
        }

        return true;
    }

    private static async Task ProbeAsync(S3Bucket bucket, CancellationToken cancellation)
    {
        byte[] content = RandomNumberGenerator.GetBytes(16);
        string name = "probe-" + Convert.ToHexStringLower(content);
        await bucket.WriteAsync(name, content, cancellation);
        bool isShown =
            (await bucket.TryReadAsync(name, cancellation)).AsSpan().SequenceEqual(content)
            && await bucket.ListAsync(name, cancellation).AnyAsync(cancellation);
        await bucket.RemoveAsync(name, cancellation);
        if (!isShown)
        {
            throw new BackupException("the store does not show at once what was written, and backups rely on that");
        }
    }
}
