using Storage.Coding;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using static Storage.Rpc.Admin.Monitor;

namespace Storage.Dashboard;

/// <summary>The buttons for pools and their tiers. They call the monitors in the user's name, because some changes of
/// a pool decide who reaches its data, and the monitors allow those only to administrators.</summary>
internal static class PoolButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        Of(
            "pool create",
            "{name} --redundancy={redundancy} --application={application} --device-class={class}?",
            CreateAsync
        ),
        Of("pool set", "{pool} {key} {value}", SetAsync),
        Of("pool set redundancy", "!{pool} redundancy {value}", SetAsync) with
        {
            Command = "pool set",
            Warning = "Converts the pool to another redundancy. That may move all of its data, while clients go on.",
        },
        Of("pool rm", "!{pool} --now?", RemoveAsync) with
        {
            Stakes = NameContentsAsync,
            Warning = "Moves the pool with all of its data to the trash. With --now, it destroys the data for good.",
        },
        Of("pool trash restore", "{pool} --as={name}?", RestoreAsync),
        Of("pool trash purge", "!{pool}", async (admin, run) =>
            (await admin.PoolTrashPurgeAsync(new() { Pool = run.Subject })).Message
        ),
        Of("pool tier add", "!{pool} {class}:{redundancy} --failure-domain={domain}?", AddTierAsync),
        Of("pool tier drain", "!{pool} {tier}", (admin, run) => DrainAsync(admin, run, cancels: false)),
        Of("pool tier cancel", "{pool} {tier}", (admin, run) => DrainAsync(admin, run, cancels: true)),
        Of("pool tier pause", "{pool}", (admin, run) => PauseAsync(admin, run, pauses: true)),
        Of("pool tier resume", "{pool}", (admin, run) => PauseAsync(admin, run, pauses: false)),
    ];

    private static Button Of(string verb, string pattern, Func<MonitorClient, ChangeRun, Task<string>> work) =>
        new(verb, Privilege.Cluster, pattern, run => work(run.View.AdminAs(run.User.Principal, run.Guard), run));

    private static string Tell(string done, IEnumerable<string> summary, IEnumerable<string> warnings) =>
        string.Join('\n', [done, .. summary, .. warnings.Select(warning => $"Warning: {warning}")]);

    private static async Task<string> CreateAsync(MonitorClient admin, ChangeRun run)
    {
        (uint copies, Cluster.StripeLayout? code) = RedundancyText.Parse(run.Change.Option("redundancy"));
        var request = new PoolCreateRequest
        {
            Name = run.Subject,
            Type = code is null ? PoolType.Replicated : PoolType.Erasure,
            Size = copies,
            DataChunks = (uint)(code?.DataShards ?? 0),
            CodingChunks = (uint)(code?.ParityShards ?? 0),
            Application = run.Change.Option("application"),
            DeviceClass = run.Change.FindOption("device-class") ?? "",
            Confirmed = run.Change.Insists,
        };
        PoolCreateReply reply = await admin.PoolCreateAsync(request);
        return Tell($"pool {request.Name} created, id {reply.PoolId}", reply.Summary, reply.Warnings);
    }

    private static async Task<string> SetAsync(MonitorClient admin, ChangeRun run)
    {
        (string key, string value) = (run.Change.Values[1], run.Change.Values[2]);
        var request = new PoolSetRequest
        {
            Name = run.Subject,
            Key = key,
            Value = Services.PoolSettings.ToMonitors(key, value, run.Caller.Warn),
            Confirmed = run.Change.Insists,
        };
        return ChangeText.Of(
            await admin.PoolSetAsync(request),
            $"pool {request.Name}: {Services.PoolSettings.Describe(key, request.Value)}"
        );
    }

    private static async Task<IEnumerable<string>> NameContentsAsync(ChangeRun run)
    {
        var removal = new PoolRemoveRequest
        {
            Name = run.Subject,
            Confirmed = true,
            DependentsChecked = true,
        };
        Task<Services.Outage> clients = run.Outages.OfRequestAsync("PoolRemove", removal, default);
        string contents = "";
        if (run.View.Map.FindPool(run.Subject) is { } pool && Block.VolumeName.IsListed(pool))
        {
            using var patience = new CancellationTokenSource(Services.Outage.Patience);
            try
            {
                var request = new Contracts.ListVolumesRequest { Pool = pool.Name, PageSize = 10 };
                var page = await run.CallAsync(all => all.Volumes.ListAsync(request, run.Caller, patience.Token));
                contents =
                    "Its volumes, without those in namespaces: "
                    + string.Join(", ", page.Volumes.Select(volume => volume.Name).DefaultIfEmpty("none"))
                    + (page.NextPageToken.Length > 0 ? " and more." : ".");
            }
            catch (Exception e) when (e is OperationCanceledException || Services.Failures.Describe(e) is not null)
            {
                contents =
                    $"Its volumes are not known: {Services.Failures.Describe(e) ?? "it does not answer in time."}";
            }
        }

        return [.. contents is "" ? [] : new[] { contents }, .. (await clients).Lines];
    }

    private static async Task<string> RemoveAsync(MonitorClient admin, ChangeRun run)
    {
        bool now = run.Change.Has("now");
        if (run.Change.Insists)
        {
            ChangeReply reply = await run.CallAsync(services =>
                services.Dependents.RemovePoolAsync(
                    run.Subject,
                    Services.Waiver.None,
                    now,
                    (isChecked, ties) => PoolRemoval.RemoveAsync(admin, run.Subject, now, isChecked, ties, default),
                    run.Caller,
                    default
                )
            );
            return reply.Message;
        }

        await run.CallAsync(async services =>
        {
            await services.Dependents.CheckPoolRemovalAsync(
                run.Subject,
                Services.Waiver.None,
                now,
                run.Caller,
                default
            );
            return true;
        });
        var removal = new PoolRemoveRequest
        {
            Name = run.Subject,
            Confirmed = true,
            DependentsChecked = true,
        };
        Services.Outage outage = await run.Outages.OfRequestAsync("PoolRemove", removal, default);
        outage.Lines.ToList().ForEach(run.Caller.Warn);
        throw new OperatorException(
            $"this removes pool {run.Subject} with all of its data "
                + $"{await PoolRemoval.DescribeAsync(admin, now, default)}; add {Change.Insist} to do it."
        );
    }

    private static async Task<string> RestoreAsync(MonitorClient admin, ChangeRun run)
    {
        var request = new PoolTrashRestoreRequest { Pool = run.Subject, NewName = run.Change.FindOption("as") ?? "" };
        return (await admin.PoolTrashRestoreAsync(request)).Message;
    }

    private static async Task<string> AddTierAsync(MonitorClient admin, ChangeRun run)
    {
        string[] parts = run.Change.Values[1].Split(':', 2);
        var request = new PoolTierAddRequest
        {
            Pool = run.Subject,
            Tier = new PoolTierSpec
            {
                DeviceClass = parts[0],
                Redundancy = parts[1],
                FailureDomain = run.Change.FindOption("failure-domain") ?? "",
            },
            Confirmed = run.Change.Insists,
        };
        PoolTierReply reply = await admin.PoolTierAddAsync(request);
        return Tell($"pool {request.Pool} has the tier {run.Change.Values[1]}", reply.Summary, reply.Warnings);
    }

    private static async Task<string> DrainAsync(MonitorClient admin, ChangeRun run, bool cancels)
    {
        var request = new PoolTierDrainRequest
        {
            Pool = run.Subject,
            Tier = run.Change.Values[1],
            Cancel = cancels,
            Confirmed = run.Change.Insists,
        };
        PoolTierReply reply = await admin.PoolTierDrainAsync(request);
        string done = $"pool {request.Pool} {(cancels ? "keeps" : "drains")} its tier {request.Tier}";
        return Tell(done, reply.Summary, reply.Warnings);
    }

    private static async Task<string> PauseAsync(MonitorClient admin, ChangeRun run, bool pauses)
    {
        PoolTierReply reply = await admin.PoolTierPauseAsync(new() { Pool = run.Subject, Paused = pauses });
        string done = $"the moves of pool {run.Subject} {(pauses ? "are paused" : "go on")}";
        return Tell(done, reply.Summary, reply.Warnings);
    }
}
