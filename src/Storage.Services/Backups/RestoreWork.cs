using Storage.Backup;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.S3Client;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Makes a volume of a backup or of an image in a bucket. It may be killed at any step and repeated. It is
/// created on the client's loop.</summary>
/// <param name="store">The volumes.</param>
/// <param name="access">The caller and the bucket.</param>
/// <param name="cancellation">Gives up; the volume then cannot be opened until the work was repeated.</param>
internal sealed class RestoreWork(VolumeStore store, BackupAccess access, CancellationToken cancellation)
{
    private const string SharedImages = "images";
    private const int LongestKey = 512;

    // The age of an image whose store tells none.
    private static readonly DateTimeOffset s_longAgo = DateTimeOffset.UnixEpoch.AddSeconds(1);

    private readonly LoopCalls _loop = new();

    /// <summary>The description of the backup that was restored.</summary>
    public VolumeBackup? Content { get; private set; }

    /// <summary>Checks that a restore can begin, and changes nothing.</summary>
    /// <returns>The backup's name with its exact time, and the <see cref="IImportSource.Identity"/> of it.</returns>
    public Task<(string Backup, string Identity)> CheckAsync(RestoreBackupRequest request)
    {
        VolumeName name = Require(request);
        return access.WithRepositoryAsync(
            RetryPolicy.Brief,
            async repository =>
            {
                BackupName from = await access.FindBackupAsync(repository, request.Backup, cancellation);
                string identity = BackupSource.IdentityOf(repository, from);
                VolumeBackup content = await repository.ReadAsync(from, cancellation);
                long size = content.Size - content.DataOffset;
                try
                {
                    await _loop.RunAsync(() => ExpectPlaceAsync(name, size, identity, request.Exclusive));
                }
                catch (VolumeException e) when (e.Problem == VolumeProblem.Exists)
                {
                    throw new VolumeException(
                        e.Problem,
                        $"{e.Message}: choose another name, or add --in-place to write the backup over it"
                    );
                }

                var identifiers = new RestoredIdentity(store, request, from, content, access.Caller.Warn);
                await _loop.RunAsync(() => identifiers.ExpectAsync(name, cancellation));
                return (from.ToString(), identity);
            },
            cancellation
        );
    }

    /// <summary>Checks that an import can begin, and changes nothing.</summary>
    /// <returns>The image's <see cref="IImportSource.Identity"/>.</returns>
    public Task<string> CheckAsync(ImportVolumeRequest request)
    {
        VolumeName name = Require(request);
        return access.WithBucketAsync(RetryPolicy.Brief, async bucket =>
        {
            (ObjectSource source, _) = await OpenImageAsync(bucket, request, _ => { });
            await _loop.RunAsync(() => ExpectPlaceAsync(name, source.Size, source.Identity, request.Exclusive));
            return source.Identity;
        });
    }

    /// <summary>Restores the backup that <see cref="CheckAsync(RestoreBackupRequest)"/> has found.</summary>
    public Task<VolumeInfo> RunAsync(RestoreBackupRequest request, FillState state, JobRun run)
    {
        VolumeName name = Require(request);
        return access
            .ForJob()
            .WithRepositoryAsync(
                RetryPolicy.Patient,
                async repository =>
                {
                    BackupName from = await access.FindBackupAsync(repository, state.Backup, cancellation);
                    VolumeBackup content = await repository.ReadAsync(from, cancellation);
                    Content = content;
                    var source = new BackupSource(repository, from, content, access.Caller.Progress);
                    Dictionary<string, string> notes = InheritedNotes.Of(
                        content.Notes ?? new Dictionary<string, string>(),
                        isOriginal: from.Volume == name.ToString()
                    );
                    var identifiers = new RestoredIdentity(store, request, from, content, access.Caller.Warn);

                    try
                    {
                        // A job trusts only its own note of progress: a command of release 1.3 may have written to the
                        // volume since another job left one.
                        return await _loop.RunAsync(() =>
                            FillAsync(
                                name,
                                source,
                                state,
                                run,
                                state.Volume is not null,
                                volume => identifiers.GiveAsync(volume, cancellation),
                                notes
                            )
                        );
                    }
                    catch (MissingChunkException)
                    {
                        if (await BackupFailures.WasRemovedAsync(repository, from, cancellation))
                        {
                            throw BackupFailures.RemovedMeanwhile(from);
                        }

                        throw;
                    }
                },
                cancellation
            );
    }

    /// <summary>Imports the image that <see cref="CheckAsync(ImportVolumeRequest)"/> has found. It always goes on where
    /// an import of the same image has ended, because it compares the whole volume afterwards.</summary>
    public Task<VolumeInfo> RunAsync(ImportVolumeRequest request, FillState state, JobRun run)
    {
        VolumeName name = Require(request);
        return access
            .ForJob()
            .WithBucketAsync(RetryPolicy.Patient, async bucket =>
            {
                var warnings = new List<string>();
                (ObjectSource source, bool isLuks) = await OpenImageAsync(bucket, request, warnings.Add);
                VolumeInfo made = await _loop.RunAsync(() =>
                    FillAsync(name, source, state, run, resumes: true, SetSerialAsync)
                );
                warnings.ForEach(access.Caller.Warn);
                if (isLuks)
                {
                    access.Caller.Warn(RawImage.AdviceForLuks(name));
                }

                return made;
            });

        ValueTask SetSerialAsync(Block.Volume volume) =>
            request.Serial.Length > 0
                ? new VolumeSerials(store).WriteAsync(volume, request.Serial, cancellation)
                : default;
    }

    /// <summary>Removes the unfinished volume of a job that was cancelled. After a failure the volume stays, so that
    /// a repeat can go on.</summary>
    public static async Task CleanUpAsync(string volume, string identity, JobRun run, CancellationToken cancellation)
    {
        if (
            run.Lease?.Stored.Record.IsCancelled is true
            && await run.Store.Import.TryGetAsync(VolumeName.Parse(volume), cancellation) is { Maker: null } left
            && await ImportRecord.ReadAsync(run.Store, left, cancellation) is { } record
            && record with { Reached = null } == ImportRecord.OfImage with { Source = identity }
        )
        {
            await run.Store.Removal.RemoveUnfinishedAsync(left, cancellation);
        }
    }

    /// <summary>Checks a request's rights and ranges, and returns the new volume's name.</summary>
    public VolumeName Require(RestoreBackupRequest request)
    {
        access.Require(BackupPlace.Of(BackupAccess.ParseBackup(request.Backup).Volume), Access.Read);
        if (request.Group)
        {
            throw new ServiceException(ErrorCode.Invalid, "a group is restored only in place: add --in-place");
        }

        RestoredIdentity.Check(request, access.Rights);
        return RequireNew(request.Volume);
    }

    /// <summary>Checks a request's rights and ranges, and returns the new volume's name. The bucket holds every
    /// tenant's backups and their key, so tenants reach only a folder of images.</summary>
    public VolumeName Require(ImportVolumeRequest request)
    {
        VolumeName name = RequireNew(request.Volume);
        string[] path = request.Object.Split('/');
        string? problem =
            request.Object.Length > LongestKey
            || request.Object.Any(char.IsControl)
            || path.Any(part => part is "" or "." or ".." || part.Contains('\\'))
                ? $"object is a key of up to {LongestKey} characters, with no backslash and no part that is empty, "
                    + "'.' or '..'"
            : request.Format is not ("" or "raw") ? "format is 'raw' or empty: gateways convert no images"
            : request.Sha256.Length is not (0 or 64) || !request.Sha256.All(char.IsAsciiHexDigit)
                ? "sha256 has 64 hexadecimal digits"
            : null;
        if (problem is not null)
        {
            throw new ServiceException(ErrorCode.Invalid, problem);
        }

        if (!access.Rights.IsOperator)
        {
            access.Require(OwnerOfImage(request.Object) ?? BackupPlace.Of(name), Access.Read);
        }

        return name;
    }

    // Null for an image that all tenants share.
    private static BackupPlace? OwnerOfImage(string key) =>
        key.Split('/') switch
        {
            [SharedImages, _] => null,
            [SharedImages, .. { Length: 1 or 2 } place, _] => BackupPlace.Parse(string.Join('/', place)),
            _ => throw new ServiceException(
                ErrorCode.NotPermitted,
                "only operators may import other objects than images/FILE, images/POOL/FILE and "
                    + "images/POOL/NAMESPACE/FILE"
            ),
        };

    private bool IsOfFormerHolder(string key, ObjectRange image) =>
        !access.Rights.IsOperator
        && OwnerOfImage(key) is { } owner
        && access.Rights.IsOfFormerHolder(owner, image.Modified ?? s_longAgo);

    private VolumeName RequireNew(string text)
    {
        var name = VolumeName.Parse(text);
        access.RequireVolumes(BackupPlace.Of(name), Access.All);
        VolumeGuards.RefuseSnapshot(name);
        return name;
    }

    private async Task<(ObjectSource Source, bool IsLuks)> OpenImageAsync(
        S3Bucket bucket,
        ImportVolumeRequest request,
        Action<string> warn
    )
    {
        ObjectRange? image = await bucket.FindAsync(request.Object, cancellation);
        if (image is null || IsOfFormerHolder(request.Object, image))
        {
            throw new ServiceException(ErrorCode.NotFound, $"the bucket has no object {request.Object}");
        }

        if (image.Length is <= 0 or > VolumeInfo.LargestSize)
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"object {request.Object} has {image.Length} bytes; an image has 1 to {VolumeInfo.LargestSize}"
            );
        }

        int headBytes = (int)Math.Min(ImageFormat.HeadBytes, image.Length);
        int footerBytes = (int)Math.Min(ImageFormat.FooterBytes, image.Length);
        byte[] head = await bucket.ReadAsync(image, 0, headBytes, cancellation);
        byte[] footer = await bucket.ReadAsync(image, image.Length - footerBytes, footerBytes, cancellation);
        if (request.Format.Length == 0 && ImageFormat.Detect(head, footer) is { Kind: not ImageKind.Raw } format)
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"object {request.Object} has the format {format.Name}, and only raw images are imported from a "
                    + "bucket: download it for 'storage volume import FILE', or store a raw image. '--format raw' "
                    + "imports its bytes as they are."
            );
        }

        if (request.Format.Length == 0)
        {
            ExpectWholeDisk(new RawContent($"object {request.Object}", head, unpacked: 0), image.Length, warn);
        }

        VolumeSizes.TellOfRounding(image.Length, VolumeSizes.WholeSectors(image.Length), warn);
        return (
            new ObjectSource(bucket, image, request.Sha256.ToLowerInvariant(), access.Caller.Progress),
            ImageFormat.IsLuks2(head)
        );
    }

    private static void ExpectWholeDisk(RawContent content, long length, Action<string> warn)
    {
        try
        {
            content.ExpectDisk(warn);
        }
        catch (Coding.OperatorException e)
        {
            throw new ServiceException(ErrorCode.Invalid, e.Message);
        }

        if (content.IsNamedVhd)
        {
            throw new ServiceException(ErrorCode.Invalid, content.LacksFooter().Message);
        }

        content.WarnIfCutOff(length, warn);
    }

    private async ValueTask<VolumeInfo> FillAsync(
        VolumeName name,
        IImportSource source,
        FillState state,
        JobRun run,
        bool resumes,
        Func<Block.Volume, ValueTask> filled,
        Dictionary<string, string>? notes = null
    )
    {
        if (source.Identity != state.Source)
        {
            throw new ServiceException(ErrorCode.Conflict, "the source was replaced or removed since the job began");
        }

        // An earlier attempt may have finished the volume, and its user may have renamed or removed it since.
        if (state.Volume is not null)
        {
            name = (await run.FindAsync(state.Volume, Access.All, cancellation)).Name;
        }

        if (await FindMadeAsync(name, source.Identity, exclusive: false) is { } made)
        {
            run.WasFoundDone = true;
            return made;
        }

        return await store.Import.MakeOfSourceAsync(
            name,
            source,
            resumes,
            async volume =>
            {
                if (notes is not null && state.Volume is null)
                {
                    // An interrupted restore of another backup may have left its notes.
                    await store.Metadata.ReplaceAllAsync(volume, notes, cancellation);
                }

                state.Volume = VolumeReferences.Of(volume);
                await run.SaveAsync(state, cancellation);
            },
            filled,
            cancellation
        );
    }

    private async ValueTask ExpectPlaceAsync(VolumeName name, long size, string identity, bool exclusive)
    {
        _ = await FindMadeAsync(name, identity, exclusive);
        if (await store.Import.TryGetAsync(name, cancellation) is null)
        {
            await store.Namespaces.ExpectRoomAsync(name, size, cancellation);
        }
    }

    // Null if the name is free, or belongs to an interrupted import. Any other volume of that name is refused.
    private async ValueTask<VolumeInfo?> FindMadeAsync(VolumeName name, string identity, bool exclusive)
    {
        if (
            !exclusive
            && await store.Import.TryGetAsync(name, cancellation) is { } there
            && await ImportRecord.IsMadeOfAsync(store, there, identity, cancellation)
        )
        {
            return there;
        }

        _ = await store.Import.FindInterruptedAsync(name, cancellation);
        return null;
    }
}
