using System.CommandLine;
using System.Text.Json.Nodes;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Coding;
using Storage.Mirror;
using Storage.MirrorTransport;

namespace Storage.Cli.Sites;

/// <summary><c>storage mirror peer</c>.</summary>
internal static class MirrorPeerCommands
{
    private const long LowestLimit = 64 << 10;

    private static readonly Argument<string> s_peer = new("PEER") { Description = "Its name." };
    private static readonly Option<string?> s_name = new("--site-name")
    {
        Description = "What the peer calls this cluster; default the beginning of its id.",
    };
    private static readonly Option<string[]> s_addresses = new("--address")
    {
        Description =
            "Where the peer reaches a monitor's web server, as behind NAT; default all monitors' own addresses.",
        HelpName = "HOST:PORT",
    };
    private static readonly Option<bool> s_insecure = new("--insecure-network")
    {
        Description = "Allow plain text beyond loopback, for a cluster without identities.",
    };
    private static readonly Option<string> s_direction = new Option<string>("--direction")
    {
        Description = "Whether this cluster receives copies, sends them, or both, which failback needs.",
        DefaultValueFactory = _ => "rx-tx",
    }.AcceptOnlyFromAmong("rx-tx", "rx-only", "tx-only");

    public static Command Build() =>
        StorageCommand.Group("peer", "Other clusters.", Create(), Import(), List(), Set(), Remove());

    private static Verb Create() =>
        new Verb(
            "create",
            "Prints a token, by which one other cluster can become a peer within a day.",
            "storage mirror peer create --site-name berlin > token"
        )
        {
            s_name,
            s_direction,
            s_addresses,
            s_insecure,
        }.Does(
            (run, cancellation) =>
                MirrorSession.RunAsync(
                    run,
                    async site =>
                    {
                        string token = await new Pairing(site, cancellation).InviteAsync(
                            Own(run, site),
                            run.Get(s_direction) != "rx-only",
                            run.Get(s_direction) != "tx-only"
                        );
                        run.Print(new JsonObject { ["token"] = token }, token);
                    },
                    cancellation,
                    prepares: true
                )
        );

    private static Verb Import()
    {
        var token = new Argument<string>("TOKEN")
        {
            Description = "The token, a file that holds it, or - for standard input.",
        };
        return new Verb(
            "import",
            "Makes this cluster and a token's maker peers.",
            "storage mirror peer import --site-name paris token"
        )
        {
            token,
            s_name,
            s_direction,
            s_addresses,
            s_insecure,
        }.Does(
            (run, cancellation) =>
            {
                string given = run.Get(token);
                MirrorPeer maker = PeerToken.Parse(
                    given.TrimStart().StartsWith(PeerToken.Prefix, StringComparison.Ordinal) && !File.Exists(given)
                        ? given
                        : UserText.Decode(UserText.ReadFileOrInput(given, 1 << 20))
                );
                Guard(run, maker.Site);
                return MirrorSession.RunAsync(
                    run,
                    async site =>
                        Print(
                            run,
                            [
                                await new Pairing(site, cancellation).ImportAsync(
                                    maker,
                                    Own(run, site),
                                    run.Get(s_direction) != "rx-only",
                                    run.Get(s_direction) != "tx-only"
                                ),
                            ]
                        ),
                    cancellation,
                    prepares: true
                );
            }
        );
    }

    private static Verb List() =>
        new Verb("ls", "All peers.", "storage mirror peer ls").Does(
            (run, cancellation) =>
                MirrorSession.LookAsync(
                    run,
                    async site =>
                        Print(run, site is null ? [] : [.. (await site.Peers.ListAsync(cancellation)).Values]),
                    cancellation
                )
        );

    private static Verb Set()
    {
        var limit = new Option<string>("--limit")
        {
            Description = "Bytes a second on the link, from 64KiB; or none, the default.",
            Required = true,
        };
        return new Verb(
            "set",
            "Limits what this cluster fetches from a peer, for all mirrors together.",
            "storage mirror peer set berlin --limit 50MiB"
        )
        {
            s_peer,
            limit,
        }.Does(
            (run, cancellation) =>
                MirrorSession.RunAsync(
                    run,
                    async site =>
                    {
                        long bytes = run.Get(limit) is "none" or "0"
                            ? 0
                            : Amount.ParseBytes(run.Get(limit)!.Replace("/s", "", StringComparison.Ordinal));
                        MirrorPeer peer = await MirrorSession.FindPeerAsync(site, run.Get(s_peer), cancellation) with
                        {
                            Limit = bytes is 0 or >= LowestLimit
                                ? bytes
                                : throw new OperatorException("a limit is at least 64KiB a second."),
                        };
                        await site.Peers.PutAsync(peer.Site.Fsid.ToString(), peer, cancellation);
                        Print(run, [peer]);
                    },
                    cancellation
                )
        );
    }

    private static Verb Remove() =>
        new Verb("rm", "Withdraws a peer's rights at once. Mirrors and copies stay.", "storage mirror peer rm berlin")
        {
            s_peer,
        }.Does(
            (run, cancellation) =>
                MirrorSession.RunAsync(
                    run,
                    async site =>
                    {
                        SiteContact peer = (
                            await MirrorSession.FindPeerAsync(site, run.Get(s_peer), cancellation)
                        ).Site;
                        await site.Peers.PutAsync(peer.Fsid.ToString(), null, cancellation);
                        run.Print(new JsonObject { ["removed"] = peer.Name }, $"{peer.Name} is no peer any more");
                    },
                    cancellation
                )
        );

    private static SiteContact Own(Invocation run, MirrorSite site)
    {
        string[] given = run.Get(s_addresses) ?? [];
        return Guard(
            run,
            new SiteContact(
                site.Fsid,
                run.Get(s_name) ?? site.Fsid.ToString()[..8],
                run.Cluster.OpenIdentity()?.Current?.Trust.Root ?? [],
                given.Length > 0 ? given : Pairing.AddressesIn(site.Client.Map!),
                given.Length > 0
            )
        );
    }

    private static SiteContact Guard(Invocation run, SiteContact contact) =>
        contact.Root.Length > 0
        || run.Get(s_insecure)
        || contact.Addresses.Select(AddressRules.Parse).All(AddressRules.IsLoopback)
            ? contact
            : throw new OperatorException(
                $"cluster {contact.Fsid} has no identities, so data would travel in plain text: run "
                    + "'storage cluster secure' there, or give --insecure-network."
            );

    private static void Print(Invocation run, MirrorPeer[] peers)
    {
        Table table = Terminal.Table("PEER", "DIRECTION", "LIMIT", "TLS", "ADDRESSES");
        var json = new JsonArray();
        foreach ((SiteContact site, _, bool sends, bool receives, long limit) in peers)
        {
            string direction =
                !sends ? "rx-only"
                : receives ? "rx-tx"
                : "tx-only";
            table.Row(
                site.Name,
                direction,
                limit == 0 ? "none" : Amount.Bytes(limit) + "/s",
                site.Root.Length > 0 ? "yes" : "no",
                string.Join(' ', site.Addresses)
            );
            json.Add(
                (JsonNode)
                    new JsonObject
                    {
                        ["name"] = site.Name,
                        ["fsid"] = site.Fsid,
                        ["direction"] = direction,
                        ["limit_bytes_per_second"] = limit,
                        ["tls"] = site.Root.Length > 0,
                        ["addresses"] = new JsonArray([.. site.Addresses]),
                    }
            );
        }

        run.Print(json, table);
    }
}
