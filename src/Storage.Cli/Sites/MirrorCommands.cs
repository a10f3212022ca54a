using System.CommandLine;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Data;
using Storage.Mirror;
using Storage.MirrorTransport;
using Storage.Services;
using Storage.Volumes;

namespace Storage.Cli.Sites;

/// <summary><c>storage mirror</c>.</summary>
internal static class MirrorCommands
{
    private const int AtOnce = 16;

    private static readonly Argument<string> s_name = new("NAME")
    {
        Description = "A group, a volume, or a pool: the first of these that has the name. POOL/ is always the pool.",
    };

    private delegate Task<string> Change(Invocation run, MirrorSite site, MirrorAdmin admin, MirrorRecord mirror);

    public static Command Build() =>
        StorageCommand.Group(
            "mirror",
            "Copies of volumes in another cluster: failover and failback.",
            MirrorPeerCommands.Build(),
            Enable(),
            Disable(),
            MirrorStatusCommand.Build(),
            Pause("pause", true),
            Pause("resume", false),
            Promote(),
            Demote(),
            Resync(),
            Test()
        );

    /// <summary>The mirror of that name, or all of that pool; says which.</summary>
    public static (MirrorRecord[] Mirrors, string? Pool) Choose(
        MirrorSite site,
        ICollection<MirrorRecord> all,
        string text
    )
    {
        string pool = text.TrimEnd('/'),
            name = VolumeName.Parse(pool).ToString();
        return pool == text && all.FirstOrDefault(one => one.Name == name) is { } named ? ([named], null)
            : pool == text && all.FirstOrDefault(one => one.Members.Contains(name)) is { } group
                ? throw new OperatorException($"volume {name} is mirrored with its group: name {group.Name}.")
            : site.Client.Map!.FindPool(pool) is not null
                ? ([.. all.Where(one => VolumeName.Parse(one.Name).Pool == pool)], pool)
            : throw new OperatorException($"no mirror {name}; 'storage mirror status' lists them.");
    }

    private static Verb Enable()
    {
        var every = new Option<string>("--every")
        {
            Description = "How often changes are sent, 1s to 30d.",
            DefaultValueFactory = _ => "5m",
        };
        var promise = new Option<string?>("--promise")
        {
            Description = "Health warns when the copy is older; default twice --every, and at least 30s.",
        };
        var to = new Option<string?>("--peer") { Description = "To which, if there are several." };
        var only = new Option<bool>("--volume") { Description = "The volume, though a group has its name too." };
        return new Verb(
            "enable",
            "Mirrors a volume, a group as one, or all of a pool, now and later. Again: changes the plan.",
            "storage mirror enable db --every 1m"
        )
        {
            s_name,
            every,
            promise,
            to,
            only,
        }.Does(
            (run, cancellation) =>
                MirrorSession.RunAsync(
                    run,
                    async site =>
                    {
                        TimeSpan interval = Durations.Parse(
                            run.Get(every)!,
                            TimeSpan.FromSeconds(1),
                            TimeSpan.FromDays(30)
                        );
                        MirrorPeer peer = await MirrorSession.FindPeerAsync(site, run.Get(to), cancellation);
                        var plan = new MirrorPlan(
                            peer.Sends
                                ? peer.Site.Fsid
                                : throw new OperatorException(
                                    $"this cluster only receives from {peer.Site.Name}: import a token for "
                                        + "both directions."
                                ),
                            interval,
                            run.Get(promise) is { } text
                                ? Durations.Parse(text, interval)
                                : TimeSpan.FromSeconds(Math.Max(30, 2 * interval.TotalSeconds))
                        );
                        string kind = await EnableAsync(site, run.Get(s_name), run.Get(only), plan, cancellation);
                        run.Print(
                            new JsonObject
                            {
                                ["name"] = run.Get(s_name),
                                ["kind"] = kind,
                                ["peer"] = peer.Site.Name,
                            },
                            $"{kind} {run.Get(s_name)} is mirrored to {peer.Site.Name} every "
                                + $"{Durations.Rough(interval)}; "
                                + "'storage mirror status' shows the copy"
                        );
                    },
                    cancellation
                )
        );
    }

    private static async Task<string> EnableAsync(
        MirrorSite site,
        string text,
        bool onlyVolume,
        MirrorPlan plan,
        CancellationToken cancellation
    )
    {
        string pool = text.TrimEnd('/');
        VolumeName name = VolumeName.Parse(pool) is { Snapshot: null } whole
            ? whole
            : throw new OperatorException($"{text} is a snapshot: name its volume.");
        var admin = new MirrorAdmin(site, cancellation);
        bool isGroup =
            !onlyVolume && await site.Volumes.Groups.GetGroupAsync(name, cancellation).OrNullAsync() is not null;
        if (pool == text && (isGroup || await site.Volumes.GetAsync(name, cancellation).OrNullAsync() is not null))
        {
            await admin.EnableAsync(name.ToString(), isGroup, plan);
            return isGroup ? "group" : "volume";
        }

        if (onlyVolume || site.Client.Map!.FindPool(pool) is not { } found || !VolumeName.MayHoldVolumes(found))
        {
            throw new OperatorException($"there is no group, volume or pool of volumes {pool}.");
        }

        // Mirrors with a plan of their own keep it.
        MirrorPlan? before = await site.Pools.FindAsync(pool, cancellation);
        foreach (
            MirrorRecord mirror in Choose(site, (await site.Mirrors.ListAsync(cancellation)).Values, pool + "/")
                .Mirrors.Where(one => one.Role == MirrorRole.Primary && one.Plan == before)
        )
        {
            await admin.EnableAsync(mirror.Name, mirror.IsGroup, plan);
        }

        await site.Pools.PutAsync(pool, plan, cancellation);
        await PoolMirrors.EnableAsync(site, pool, plan, cancellation);
        return "pool";
    }

    private static Verb Disable()
    {
        var force = new Option<bool>("--force") { Description = "At the secondary: without asking the peer." };
        return ForEach(
            new Verb(
                "disable",
                "Ends mirroring at this site, and leaves ordinary volumes. The peer keeps what it has.",
                "storage mirror disable db"
            )
            {
                force,
            },
            async (run, site, admin, mirror) =>
            {
                await admin.DisableAsync(mirror.Name, run.Get(force));
                return "is not mirrored any more";
            },
            endsPool: true
        );
    }

    private static Verb Pause(string verb, bool isPaused) =>
        ForEach(
            new Verb(
                verb,
                isPaused ? "Stops transfers. The copy grows old meanwhile." : "Goes on after 'pause' at this site.",
                $"storage mirror {verb} db"
            ),
            async (_, _, admin, mirror) =>
            {
                await admin.PauseAsync(mirror.Name, isPaused);
                return isPaused ? "is paused" : "goes on";
            }
        );

    private static Verb Promote()
    {
        var force = new Option<bool>("--force")
        {
            Description = "The other site is lost: go on from the newest whole copy.",
        };
        return ForEach(
            new Verb(
                "promote",
                "Makes this site the primary, with all that the demoted peer has.",
                "storage mirror promote db",
                "storage mirror promote volumes/ --force"
            )
            {
                force,
            },
            async (run, site, admin, mirror) =>
            {
                try
                {
                    return await admin.PromoteAsync(mirror.Name, run.Get(force)) is not { } moment
                            ? "is primary already"
                        : run.Get(force)
                            ? $"is primary, as it was at {Amount.LocalTime(moment.Taken.ToUnixTimeMilliseconds())} "
                                + $"({Durations.Rough(site.Time.GetUtcNow() - moment.Taken)} ago)"
                        : "is primary; nothing was lost";
                }
                catch (PeerUnreachableException e)
                {
                    throw new OperatorException($"{e.Message}. If that site is lost, use --force.", e);
                }
            }
        );
    }

    private static Verb Demote() =>
        ForEach(
            new Verb(
                "demote",
                "Closes the volumes for clients, so that the peer can be promoted. Stop their guests first.",
                "storage mirror demote db"
            ),
            async (_, _, admin, mirror) =>
            {
                await admin.DemoteAsync(mirror.Name);
                return "is secondary";
            }
        );

    private static Verb Resync() =>
        ForEach(
            new Verb(
                "resync",
                "After a forced failover: lets the demoted site follow the other. Only changes are copied.",
                "storage mirror resync db"
            ),
            async (_, _, admin, mirror) =>
                await admin.ResyncAsync(mirror.Name) is { } kept
                    ? $"follows the peer again; what this site had is in each volume's snapshot {kept}"
                    : "follows the peer already"
        );

    private static Verb Test()
    {
        var end = new Option<bool>("--end") { Description = "Remove the clones." };
        return ForEach(
            new Verb(
                "test-failover",
                "Makes writable clones VOLUME-test of the newest copy. Mirroring goes on.",
                "storage mirror test-failover db",
                "storage mirror test-failover db --end"
            )
            {
                end,
            },
            async (run, _, admin, mirror) =>
                run.Get(end)
                    ? $"has no rehearsal any more; {(await admin.EndTestAsync(mirror)).Count} clones removed"
                    : $"can be tried on {string.Join(", ", await admin.TestAsync(mirror.Name))}"
        );
    }

    // One that fails does not hold up the others.
    private static Verb ForEach(Verb verb, Change change, bool endsPool = false)
    {
        verb.Add(s_name);
        return verb.Does(
            (run, cancellation) =>
                MirrorSession.RunAsync(
                    run,
                    async site =>
                    {
                        (MirrorRecord[] mirrors, string? pool) = Choose(
                            site,
                            (await site.Mirrors.ListAsync(cancellation)).Values,
                            run.Get(s_name)
                        );
                        await (
                            endsPool && pool is not null
                                ? site.Pools.PutAsync(pool, null, cancellation)
                                : Task.CompletedTask
                        );
                        var results = new List<(string Name, bool IsDone, string Text)>();
                        using (var progress = new Progress(verb.Name))
                        {
                            var admin = new MirrorAdmin(
                                site with
                                {
                                    Progress = share => progress.Report((results.Count + share) / mirrors.Length),
                                },
                                cancellation
                            );
                            var places = new Places(AtOnce);
                            await Task.WhenAll(
                                mirrors.Select(mirror =>
                                    places.RunAsync(async () =>
                                        results.Add(await TryAsync(mirror.Name, change(run, site, admin, mirror)))
                                    )
                                )
                            );
                        }

                        Print(run, results);
                    },
                    cancellation
                )
        );
    }

    private static async Task<(string, bool, string)> TryAsync(string name, Task<string> change)
    {
        try
        {
            return (name, true, await change);
        }
        catch (Exception e) when (Failures.Describe(e) is { } text)
        {
            return (name, false, text);
        }
    }

    private static void Print(Invocation run, List<(string Name, bool IsDone, string Text)> results)
    {
        results.Sort();
        if (run.Json || results.Count == 0 || results.Exists(one => one.IsDone))
        {
            run.Print(
                new JsonArray([
                    .. results.Select(one => new JsonObject
                    {
                        ["name"] = one.Name,
                        ["done"] = one.IsDone,
                        ["message"] = one.Text,
                    }),
                ]),
                string.Join(
                    '\n',
                    results
                        .Where(one => one.IsDone)
                        .Select(one => $"{one.Name} {one.Text}")
                        .DefaultIfEmpty("the pool has no mirrors")
                )
            );
        }

        if (results.Exists(one => !one.IsDone))
        {
            throw new OperatorException(
                string.Join('\n', results.Where(one => !one.IsDone).Select(one => $"{one.Name}: {one.Text}"))
            );
        }
    }
}
