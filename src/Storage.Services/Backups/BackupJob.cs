using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.S3Client;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Backs volumes up. A later attempt sends only what is missing in the bucket, passes over the volumes that
/// are done, and removes the snapshots that earlier attempts have left.</summary>
/// <param name="context">The process.</param>
public sealed class BackupJob(ServiceContext context) : JobKind<CreateBackupRequest, BackupState>
{
    /// <inheritdoc/>
    public override string Name => "backup";

    /// <inheritdoc/>
    public override bool IsBeyondTenants => true;

    /// <summary>The bucket that a command names in place of a target; the job then stays in this process.</summary>
    public DirectBucket? Bucket { get; init; }

    /// <summary>Told of each backup that this process has made, on any thread.</summary>
    public Action<Contracts.Backup>? Made { get; init; }

    /// <summary>Leaves out the volumes of pools that do not exist, for which nobody has rights to check.</summary>
    internal static VolumeName[] InKnownPools(ServiceContext context, IEnumerable<VolumeName> volumes) =>
        [.. volumes.Where(name => context.Client.Map?.FindPool(name.Pool) is not null)];

    /// <inheritdoc/>
    protected override VolumeReference? SourceOf(BackupState state) => state.Volume;

    /// <inheritdoc/>
    protected override async ValueTask<JobScope> AuthorizeAsync(
        CreateBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        BackupAccess access = await BackupAccess.FindAsync(context, request.Target, Bucket, caller, cancellation);
        _ = BackupMessages.RulesOf(request.Keep);
        if (request.Series.Length > 0 && !VolumeName.IsValidPart(request.Series))
        {
            throw new ServiceException(ErrorCode.Invalid, "a series is named by the same rules as a volume.");
        }

        if (DoneSinceOf(request) is not null)
        {
            await JobService.RequireLevelAsync(
                context,
                "repeats with done_since",
                cancellation,
                FormatLevel.PoolSchedules
            );
        }

        request = await WithNamesAsync(request, caller, cancellation);
        (List<VolumeName> named, string what) = Parse(request);
        named.ForEach(name => access.Require(BackupPlace.Of(name), Access.All));
        if (request.Freeze || request.RequireFreeze)
        {
            await GuestFreezer.RequireAsync(context, named[0], cancellation);
            if (named.Find(name => name.Snapshot is not null) is { } snapshot)
            {
                throw new ServiceException(
                    ErrorCode.Invalid,
                    $"no guest can be frozen for {snapshot}, which was taken earlier: name the volume, or leave the "
                        + "freeze out, and the backup says whether that snapshot was frozen"
                );
            }
        }

        if (request.Group.Length > 0)
        {
            VolumeGroup group = await context.Store.Groups.GetGroupAsync(named[0], cancellation);
            IReadOnlyList<VolumeInfo> members = await BackupRun.ReadMembersAsync(
                context.Store,
                access,
                group,
                cancellation
            );
            named.AddRange(members.Select(member => member.Name));
        }

        string where = Bucket is null ? request.Target : $"{Bucket.Endpoint} {Bucket.Place}";
        string all = string.Join('\n', [where, request.Group, request.All, .. request.Volumes]);
        VolumeName[] known = InKnownPools(context, named);
        return new JobScope(
            known.FirstOrDefault() ?? named[0],
            "backup " + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(all)).AsSpan(0, 16)),
            $"{what} to {(Bucket is null ? request.Target : "a bucket")}",
            known
        );
    }

    /// <inheritdoc/>
    protected override bool ClearSecrets(CreateBackupRequest request)
    {
        if (Bucket is not null)
        {
            request.Volumes.Clear(); // no other process reads them, and a command may name more than a record holds
        }

        return Bucket is not null;
    }

    /// <inheritdoc/>
    protected override async ValueTask<BackupState> PrepareAsync(
        CreateBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        var state = new BackupState { BeganUnixMilliseconds = context.Time.GetUtcNow().ToUnixTimeMilliseconds() };
        state.Tag = request.Freeze || request.RequireFreeze ? (uint)context.Store.Random.Next() : 0;
        if (await WithNamesAsync(request, caller, cancellation) is { Volumes: [string only], All: "" })
        {
            VolumeInfo volume = await context.Store.GetAsync(VolumeName.Parse(only), cancellation);
            VolumeGuards.RefuseMoved(volume);
            state.Volume = VolumeReferences.Of(volume);
        }

        return state;
    }

    /// <inheritdoc/>
    protected override async Task<Job> RunAsync(
        CreateBackupRequest request,
        BackupState state,
        JobRun run,
        CancellationToken cancellation
    )
    {
        BackupAccess access = (
            await BackupAccess.FindAsync(context, request.Target, Bucket, run.Caller, cancellation)
        ).ForJob();
        request = await WithNamesAsync(request, run.Caller, cancellation);
        if (run.IsResumed && state.Volume is not null)
        {
            // The volume may have been renamed while the job waited.
            VolumeName now = (await run.FindAsync(state.Volume, Access.All, cancellation)).Name;
            request.Volumes[0] = (now with { Snapshot = VolumeName.Parse(request.Volumes[0]).Snapshot }).ToString();
        }

        var loop = new LoopCalls();
        var history = new BackupHistory(context.Store, cancellation);
        var began = DateTimeOffset.FromUnixTimeMilliseconds(state.BeganUnixMilliseconds);
        FreezeWish wish = FreezeResults.WishOf(request.Freeze, request.RequireFreeze);
        var freezer = new GuestFreezer(run.Store, context.Freezes, run.Caller, wish)
        {
            Admits = disk => access.Allows(BackupPlace.Of(disk.Name), Access.All),
        };
        CreateBackupResult result = await access.WithRepositoryAsync(
            RetryPolicy.Patient,
            repository =>
                new BackupRun(run.Store, loop, access, repository, cancellation)
                {
                    ResumedJobBegan = run.IsResumed ? began : null,
                    Guests = wish == FreezeWish.None ? null : new GuestBackups(run.Store, freezer, began, state.Tag),
                    DoneSince = DoneSinceOf(request),
                    Made = Made,
                    Series = request.Series.Length > 0 ? request.Series : null,
                    History = history,
                }.RunAsync(request, state.Volume?.Id),
            cancellation,
            create: true
        );
        return new Job { Backup = result };
    }

    private static DateTimeOffset? DoneSinceOf(CreateBackupRequest request) =>
        request.DoneSince.Length == 0 ? null
        : request.Group.Length == 0 ? TypedFields.Read(request.DoneSince, time => Coding.Dates.ParseMoment(time, null))
        : throw new ServiceException(ErrorCode.Invalid, "a group is backed up as a whole: leave done_since out.");

    // A copy of the request in which names stand in place of identifiers.
    private async Task<CreateBackupRequest> WithNamesAsync(
        CreateBackupRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        CreateBackupRequest named = request.Clone();
        var names = new Dictionary<string, string>(StringComparer.Ordinal);
        foreach ((int index, string text) in request.Volumes.Index())
        {
            named.Volumes[index] = names[text] = names.GetValueOrDefault(text)
                ?? (await context.Rights.RequireAsync(caller, text, Access.All, cancellation)).ToString();
        }

        return named;
    }

    // The volumes, the group or the place that a request names, and the words for them.
    private static (List<VolumeName> Named, string What) Parse(CreateBackupRequest request)
    {
        List<VolumeName> named = [.. request.Volumes.Select(VolumeName.Parse)];
        List<string> words = [.. named.Take(3).Select(name => name.ToString())];
        if (named.Count > words.Count)
        {
            words.Add($"{named.Count - words.Count} more");
        }

        if (request.All.Length > 0)
        {
            var place = BackupPlace.Parse(request.All);
            named.Insert(0, new VolumeName(place.Pool, place.Namespace is null ? "" : place.Namespace + "/"));
            words.Add($"all of {place}");
        }

        if (request.Group.Length == 0)
        {
            return named.Count > 0
                ? (named, string.Join(", ", words))
                : throw new ServiceException(ErrorCode.Invalid, "name volumes, or a pool with --all.");
        }

        var group = VolumeName.Parse(request.Group);
        return group.Snapshot is null && named.Count == 0
            ? ([group], $"group {group}")
            : throw new ServiceException(
                ErrorCode.Invalid,
                "name the group alone: its backup takes a snapshot of its own."
            );
    }
}
