using System.CommandLine;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Data;
using Storage.Cluster;
using Storage.Rpc.Admin;
using Storage.S3.Users;
using Storage.Volumes;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Cli.Monitoring;

/// <summary><c>prove</c>: since when all copies of something are known to be equal.</summary>
internal static class ProveCommands
{
    private const int MostListed = 20;

    private static readonly Option<bool> s_now = new("--now") { Description = "Read and compare all copies first." };

    public static Command Build() =>
        StorageCommand.Group(
            "prove",
            "Since when all copies are known to be equal, and what is not known. Exit code 1 if something is not.",
            Of("volume", "vm1", "The PGs that may hold a volume, its snapshots and its parents.", GroupsOfVolumeAsync),
            Of("bucket", "photos", "The PGs that may hold a bucket: those of all pools of S3.", GroupsOfBucketAsync),
            Of("pool", "volumes", "The PGs of a pool.", GroupsOfPoolAsync),
            Receipts()
        );

    private static Verb Of(
        string kind,
        string example,
        string description,
        Func<Invocation, string, CancellationToken, Task<HashSet<string>>> find
    )
    {
        var name = new Argument<string>(kind.ToUpperInvariant()) { Description = $"The {kind}." };
        return new Verb(kind, description, $"storage prove {kind} {example}", $"storage prove {kind} {example} --now")
        {
            name,
            s_now,
        }.Does(
            async (run, cancellation) =>
            {
                var groups = new GroupProofs(run.Admin, await find(run, run.Get(name), cancellation));
                if (run.Get(s_now))
                {
                    using var progress = new Data.Progress("comparing copies");
                    await groups.RenewAsync(progress.Report, cancellation);
                }

                return Print(run, $"{kind} {run.Get(name)}", await groups.ListAsync(cancellation));
            }
        );
    }

    private static int Print(Invocation run, string subject, PgInfo[] groups)
    {
        var sum = new ProofSummary();
        Array.ForEach(groups, group => sum.Add(group.Proof));
        PgInfo[] unknown = [.. groups.Where(group => group.Proof.Unknown.Length > 0)];
        int copies = groups.Select(group => group.Acting.Count).DefaultIfEmpty().Min();
        JsonNode json = JsonNode.Parse(MessageJson.Write(sum))!;
        json["verified"] = unknown.Length == 0;
        json["copies"] = copies;
        json["unknown"] = new JsonArray([
            .. unknown.Select(group => new JsonObject
            {
                ["pgid"] = group.Pgid,
                ["state"] = group.State,
                ["why"] = group.Proof.Unknown,
                ["last_unix_ms"] = group.Proof.TimeUnixMs,
            }),
        ]);
        run.Print(
            json,
            string.Join(
                '\n',
                [
                    $"{subject}: {sum.Describe(Amount.LocalTime)}",
                    $"  {sum.VerifiedPgs} of {groups.Length} pgs were equal on "
                        + $"{(unknown.Length == 0 ? copies : "all")} copies",
                    .. unknown
                        .Take(MostListed)
                        .Select(group =>
                            $"  pg {group.Pgid} is {group.State}: {group.Proof.Unknown}"
                            + (
                                group.Proof.TimeUnixMs == 0
                                    ? ""
                                    : $"; last verified {Amount.LocalTime(group.Proof.TimeUnixMs)}"
                            )
                        ),
                    "  not known: what disks have done to data since then, and to what was written later",
                ]
            )
        );
        return unknown.Length == 0 ? 0 : Verb.Failure;
    }

    private static Verb Receipts()
    {
        var group = new Argument<string>("PG") { Description = "The PG, as in 1.2a." };
        return new Verb(
            "pg",
            "A PG's newest receipts, each chained to the one before. Exit code 1 if there is a gap.",
            "storage prove pg 1.2a"
        )
        {
            group,
        }.Does(
            async (run, cancellation) =>
            {
                PgQueryReply reply = await run.Admin.PgQueryAsync(
                    new PgQueryRequest { Pgid = run.Get(group) },
                    cancellationToken: cancellation
                );
                JsonArray receipts = JsonNode.Parse(reply.Json)!["receipts"]?.AsArray() ?? [];
                Table table = Terminal.Table(
                    ">NUMBER",
                    "TIME",
                    ">EPOCH",
                    "AFTER",
                    ">OBJECTS",
                    ">BYTES",
                    ">EQUAL ON",
                    "HASH"
                );
                foreach (JsonNode one in receipts.OfType<JsonNode>())
                {
                    table.Row(
                        one["number"]!,
                        Amount.LocalTime((long)one["time_unix_ms"]!),
                        one["epoch"]!,
                        one["cause"]!,
                        one["objects"]!,
                        Amount.Bytes((long)one["bytes"]!),
                        one["copies"]!,
                        ((string)one["hash"]!)[..16] + ((bool)one["gap"]! ? " does not follow the one before" : "")
                    );
                }

                run.Print(receipts, table);
                return receipts.Any(one => (bool)one!["gap"]!) ? Verb.Failure : 0;
            }
        );
    }

    private static Task<HashSet<string>> GroupsOfVolumeAsync(
        Invocation run,
        string text,
        CancellationToken cancellation
    ) => VolumeCommands.RunOnLoopAsync(run, cancellation, async store =>
        {
            var all = new HashSet<string>();
            for (
                VolumeInfo? volume = await store.GetAsync(
                    (await store.OpenAsync(VolumeName.Parse(text), null, cancellation)).Info.Name with
                    {
                        Snapshot = null,
                    },
                    cancellation
                );
                volume is not null;
                volume = volume.Parent is { } parent
                        ? await store.ReadHeaderAsync(parent.PoolId, volume.Name, parent.VolumeId, cancellation)
                        : null
            )
            {
                all.UnionWith(GroupsOf(volume, store.Client.Map!.FindPool(volume.PoolId)!));
            }

            return all;
        });

    private static IEnumerable<string> GroupsOf(VolumeInfo volume, PoolInfo pool)
    {
        long largest = volume.Snapshots.All.Select(snapshot => snapshot.Size).Append(volume.Size).Max();
        return Enumerable
            .Sequence(0, largest >> volume.ObjectOrder, 1)
            .Select(volume.DataObject)
            .Concat([volume.HeaderObject, ObjectMap.NameOf(volume.Id), VolumeStore.Directory])
            .Select(name => ClusterMap.GroupOf(pool, Placement.HashName(name)))
            .Distinct()
            .Take(pool.PgCount)
            .Select(group => group.ToString());
    }

    private static async Task<HashSet<string>> GroupsOfBucketAsync(
        Invocation run,
        string name,
        CancellationToken cancellation
    )
    {
        var all = new HashSet<string>();
        await DataSession.RunAsync(run, cancellation, async client =>
        {
            var buckets = new OperatorBuckets(client, TimeProvider.System, NullLogger.Instance);
            await buckets.FindAsync(name, cancellation);
            all.UnionWith(
                buckets.Pools.SelectMany(pool =>
                    Enumerable.Range(0, pool.PgCount).Select(seed => new PgId(pool.Id, (uint)seed).ToString())
                )
            );
        });
        return all;
    }

    private static async Task<HashSet<string>> GroupsOfPoolAsync(
        Invocation run,
        string name,
        CancellationToken cancellation
    ) =>
        [
            .. (
                await run.Admin.PgListAsync(new PgListRequest { Pool = name }, cancellationToken: cancellation)
            ).Pgs.Select(group => group.Pgid),
        ];
}
