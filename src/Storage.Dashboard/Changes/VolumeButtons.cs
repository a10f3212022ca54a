using Storage.Coding;
using Storage.Contracts;
using Storage.Services;
using Volume = Storage.Contracts.Volume;

namespace Storage.Dashboard;

/// <summary>The buttons for volumes and jobs. Each calls one method of a service, in the user's name.</summary>
internal static class VolumeButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        new("volume create", Privilege.Volumes, "{+name} --size={size}", CreateAsync),
        new("volume resize", Privilege.Volumes, "{volume} --size={size}", ResizeAsync),
        new("volume resize --allow-shrink", Privilege.Volumes, "!{volume} --size={size}", ResizeAsync)
        {
            Warning = "Makes the volume smaller. The data beyond its new end is lost: shrink its file system first.",
        },
        new("volume rename", Privilege.Volumes, "{volume} {+name}", RenameAsync),
        new("volume set", Privilege.Volumes, "{volume} --tier={tier}", SetTierAsync),
        new("volume set serial", Privilege.Volumes, "{volume} --serial={serial}", SetSerialAsync)
        {
            Command = "volume set",
        },
        new("volume qos", Privilege.Volumes, "{volume} --iops={iops} --bandwidth={bandwidth}", LimitAsync),
        new("volume rm", Privilege.Volumes, "!{*volume} --with-snapshots", RemoveAsync),
        new("volume clone", Privilege.Volumes, "{snapshot} {+name}", CloneAsync),
        new(
            "volume snapshot create",
            Privilege.Volumes,
            "{*volume}@{name} --freeze? --require-freeze?",
            TakeSnapshotAsync
        ),
        new("volume snapshot rm", Privilege.Volumes, "!{snapshot}", RemoveSnapshotAsync),
        new("volume snapshot rollback", Privilege.Volumes, "!{snapshot}", RollBackAsync),
        new("volume trash restore", Privilege.Volumes, "{volume}", RestoreAsync),
        new("volume trash purge", Privilege.Volumes, "!{volume}", PurgeAsync),
        new("volume detach", Privilege.Volumes, "{volume} --from={node}", run => DetachAsync(run, force: false)),
        new("volume detach --force", Privilege.Volumes, "!{volume} --from={node}", run => DetachAsync(run, force: true))
        {
            Warning =
                "Fences the node: its clients lose the disk at once, and writes that they have not flushed may be "
                + "lost. The node cannot open the volume until it is attached again.",
        },
        new("job cancel", Privilege.Volumes, "!{id}", CancelJobAsync),
        Proof(ProofSubject.Volume, "volume"),
    ];

    /// <summary>Makes the button that compares all copies of a volume or a bucket.</summary>
    public static Button Proof(ProofSubject subject, string noun) =>
        new($"prove {noun}", Privilege.Cluster, $"{{{noun}}} --now", async run =>
        {
            // The service is for administrators. The dashboard offers it to whoever may order scrubs.
            Caller monitor = run.Caller with { Principal = Caller.Self.Principal };
            ProofReport report = await run.CallAsync(services =>
                services.Proofs.ProveAsync(subject, run.Subject, renews: true, monitor, default)
            );
            string text = string.Join('\n', ProofText.LinesOf($"{noun} {run.Subject}", report));
            return report.Verified ? text : throw new OperatorException(text);
        }) { Kind = WorkKind.Data };

    private static long SizeOf(ChangeRun run) => VolumeSizes.Parse(run.Change.Option("size"), run.Caller.Warn);

    private static async Task<string> CreateAsync(ChangeRun run)
    {
        var request = new CreateVolumeRequest
        {
            Volume = run.Subject,
            Size = SizeOf(run),
            Exclusive = true,
        };
        Volume volume = await run.CallAsync(all => all.Volumes.CreateAsync(request, run.Caller, default));
        return $"volume {volume.FullName} has {Amount.Bytes(volume.Size)}";
    }

    private static async Task<string> SetTierAsync(ChangeRun run)
    {
        var request = new SetVolumeTierRequest { Volume = run.Subject, Tier = run.Change.Option("tier") };
        Volume volume = await run.CallAsync(all => all.Wishes.SetOfVolumeAsync(request, run.Caller, default));
        return $"volume {volume.FullName}: tier {(volume.HasTierWish ? volume.TierWish : "auto")}";
    }

    private static async Task<string> SetSerialAsync(ChangeRun run)
    {
        var request = new SetVolumeSerialRequest { Volume = run.Subject, Serial = run.Change.Option("serial") };
        Volume volume = await run.CallAsync(all => all.Volumes.SetSerialAsync(request, run.Caller, default));
        return $"volume {volume.FullName}: serial {volume.Serial}";
    }

    private static async Task<string> LimitAsync(ChangeRun run)
    {
        var limits = new Rates { Iops = Find("iops", countsBytes: false), Bandwidth = Find("bandwidth", true) };
        var request = new SetVolumeQosRequest { Volume = run.Subject, Limits = limits };
        VolumeQos qos = await run.CallAsync(all => all.Qos.SetAsync(request, run.Caller, default));
        return $"volume {qos.Volume}: {Show.LimitsOf(qos)}";

        Rate Find(string name, bool countsBytes) =>
            RateText.Parse(run.Change.Option(name), countsBytes, run.Caller.Warn);
    }

    private static async Task<string> ResizeAsync(ChangeRun run)
    {
        var request = new ResizeVolumeRequest
        {
            Volume = run.Subject,
            Size = SizeOf(run),
            AllowShrink = run.Change.Verb.Contains("--allow-shrink"),
        };
        Volume volume = await run.CallAsync(all => all.Volumes.ResizeAsync(request, run.Caller, default));
        return string.Join('\n', [$"volume {volume.FullName} has {Amount.Bytes(volume.Size)}", .. volume.Advice]);
    }

    private static async Task<string> RenameAsync(ChangeRun run)
    {
        var request = new RenameVolumeRequest
        {
            Volume = run.Subject,
            NewName = run.Change.Values[1],
            MustExist = true,
        };
        Volume volume = await run.CallAsync(all => all.Volumes.RenameAsync(request, run.Caller, default));
        return $"volume {request.Volume} is now {volume.FullName}";
    }

    private static async Task<string> RemoveAsync(ChangeRun run)
    {
        var request = new RemoveVolumeRequest
        {
            Volume = run.Subject,
            WithSnapshots = true,
            MustExist = true,
        };
        return
            (await run.CallAsync(all => all.Volumes.RemoveAsync(request, run.Caller, default))).Trashed is { } trashed
            ? $"volume {trashed.FullName} removed; it stays in the trash until {trashed.Expires}"
            : $"volume {run.Subject} removed";
    }

    private static async Task<string> CloneAsync(ChangeRun run)
    {
        var request = new CloneVolumeRequest
        {
            Snapshot = run.Subject,
            Volume = run.Change.Values[1],
            Exclusive = true,
        };
        Volume clone = await run.CallAsync(all => all.Clones.CreateAsync(request, run.Caller, default));
        return $"volume {clone.FullName} is a clone of {clone.Parent}";
    }

    private static async Task<string> TakeSnapshotAsync(ChangeRun run)
    {
        var request = new CreateSnapshotRequest { Snapshot = run.Subject, Exclusive = true };
        (request.Freeze, request.RequireFreeze) = (run.Change.Has("freeze"), run.Change.Has("require-freeze"));
        await run.CallAsync(all => all.Snapshots.CreateAsync(request, run.Caller, default));
        return $"snapshot {run.Subject} taken";
    }

    private static async Task<string> RemoveSnapshotAsync(ChangeRun run)
    {
        var request = new RemoveSnapshotRequest { Snapshot = run.Subject, MustExist = true };
        await run.CallAsync(all => all.Snapshots.RemoveAsync(request, run.Caller, default));
        return $"snapshot {run.Subject} removed";
    }

    // If the monitor ends meanwhile, a gateway takes the job over.
    private static async Task<string> RollBackAsync(ChangeRun run)
    {
        var request = new RollBackVolumeRequest { Snapshot = run.Subject };
        Job job = await run.CallAsync(all => all.Jobs.RunAsync(all.Rollback, request, run.Caller, default));
        return $"volume {job.Volume.FullName} is what it was at {run.Subject}";
    }

    private static async Task<string> RestoreAsync(ChangeRun run)
    {
        var request = new RestoreFromTrashRequest { Volume = run.Subject, MustExist = true };
        Volume volume = await run.CallAsync(all => all.Trash.RestoreAsync(request, run.Caller, default));
        return $"volume {volume.FullName} is back";
    }

    private static async Task<string> PurgeAsync(ChangeRun run)
    {
        var request = new PurgeFromTrashRequest { Volume = run.Subject, MustExist = true };
        PurgeResult result = await run.CallAsync(all => all.Trash.PurgeAsync(request, run.Caller, default));
        return result.Failures.Count == 0
            ? $"volume {result.Purged.FirstOrDefault()?.FullName ?? run.Subject} is gone"
            : throw new OperatorException(string.Join('\n', result.Failures));
    }

    private static async Task<string> DetachAsync(ChangeRun run, bool force)
    {
        var request = new DetachVolumeRequest
        {
            Volume = run.Subject,
            Node = run.Change.Option("from"),
            Force = force,
        };
        DetachVolumeReply reply = await run.CallAsync(all => all.Attachments.DetachAsync(request, run.Caller, default));
        return $"volume {reply.Volume} {(reply.Detached.Count == 0 ? "was not attached to" : "is detached from")} "
            + request.Node
            + (reply.CacheDropped ? "; writes that the guest had not flushed may be lost, as after a power cut" : "");
    }

    private static async Task<string> CancelJobAsync(ChangeRun run)
    {
        Job job = await run.CallAsync(all =>
            all.Jobs.CancelAsync(new CancelJobRequest { Id = run.Subject }, run.Caller, default)
        );
        return $"job {job.Id} ({job.Kind} {job.Description}): {job.State}";
    }
}
