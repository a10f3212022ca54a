using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.MirrorTransport;
using Storage.Services;

namespace Storage.Cli.Sites;

/// <summary><c>storage mirror peer</c>.</summary>
internal static class MirrorPeerCommands
{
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
            async (run, cancellation) =>
            {
                var request = new CreatePeerTokenRequest { Site = OwnSiteOf(run) };
                CreatePeerTokenReply reply = await run.CallAsync(
                    (services, caller) => services.Peers.CreateTokenAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(reply, _ => Console.Out.WriteLine(reply.Token));
            }
        );

    private static Verb Import()
    {
        var verb = new Verb(
            "import",
            "Makes this cluster and a token's maker peers.",
            "storage mirror peer import --site-name paris token"
        );
        var token = verb.Argument<string>("TOKEN", "The token, a file that holds it, or - for standard input.");
        verb.Add(s_name);
        verb.Add(s_direction);
        verb.Add(s_addresses);
        verb.Add(s_insecure);
        return verb.Does(
            async (run, cancellation) =>
            {
                string given = run.Get(token);
                var request = new ImportPeerRequest
                {
                    Token =
                        given.TrimStart().StartsWith(PeerToken.Prefix, StringComparison.Ordinal) && !File.Exists(given)
                            ? given
                            : UserText.ReadDocument(given, 1 << 20),
                    Site = OwnSiteOf(run),
                };
                Print(
                    run,
                    [
                        await run.CallAsync(
                            (services, caller) => services.Peers.ImportAsync(request, caller, cancellation),
                            cancellation
                        ),
                    ]
                );
            }
        );
    }

    private static Verb List() =>
        new Verb("ls", "All peers.", "storage mirror peer ls").Does(
            async (run, cancellation) =>
            {
                List<Peer> all = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Peers.ListAsync(
                            new() { PageSize = Pages.Largest, PageToken = token },
                            caller,
                            cancellation
                        ),
                    page => page.Peers,
                    page => page.NextPageToken,
                    cancellation
                );
                Print(run, all);
            }
        );

    private static Verb Set()
    {
        var verb = new Verb(
            "set",
            "Limits what this cluster fetches from a peer, for all mirrors together.",
            "storage mirror peer set berlin --limit 50MiB"
        );
        verb.Add(s_peer);
        var limit = verb.Option<string>(
            "--limit",
            "Bytes a second on the link, from 64KiB; or none, the default.",
            isRequired: true
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SetPeerRequest
                {
                    Peer = run.Get(s_peer),
                    LimitBytesPerSecond = run.Get(limit) is "none" or "0"
                        ? 0
                        : ByteRates.Parse(run.Get(limit)!, ServiceCalls.Warn),
                };
                Print(
                    run,
                    [
                        await run.CallAsync(
                            (services, caller) => services.Peers.SetAsync(request, caller, cancellation),
                            cancellation
                        ),
                    ]
                );
            }
        );
    }

    private static Verb Remove() =>
        new Verb("rm", "Withdraws a peer's rights at once. Mirrors and copies stay.", "storage mirror peer rm berlin")
        {
            s_peer,
        }.Does(
            async (run, cancellation) =>
            {
                var request = new RemovePeerRequest { Peer = run.Get(s_peer), MustExist = true };
                RemovePeerReply reply = await run.CallAsync(
                    (services, caller) => services.Peers.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(reply, $"{reply.Removed} is no peer any more");
            }
        );

    private static OwnSite OwnSiteOf(Invocation run)
    {
        var site = new OwnSite
        {
            Direction = run.Get(s_direction),
            Addresses = { run.Get(s_addresses) ?? [] },
            InsecureNetwork = run.Get(s_insecure),
        };
        if (run.Get(s_name) is { } name)
        {
            site.SiteName = name;
        }

        return site;
    }

    private static void Print(Invocation run, List<Peer> peers)
    {
        Table table = Terminal.Table("PEER", "DIRECTION", "LIMIT", "TLS", "ADDRESSES");
        foreach (Peer peer in peers)
        {
            table.Row(
                peer.Name,
                peer.Direction,
                peer.LimitBytesPerSecond == 0 ? "none" : Amount.Bytes(peer.LimitBytesPerSecond) + "/s",
                peer.Tls ? "yes" : "no",
                string.Join(' ', peer.Addresses)
            );
        }

        run.Print(peers, console => console.Write(table));
    }
}
