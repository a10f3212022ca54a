using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Shares;

/// <summary><c>share clients</c> and <c>share evict</c>.</summary>
internal static class ShareClientCommands
{
    public static Verb List()
    {
        var verb = new Verb(
            "clients",
            "The machines that use a share, with their open files and locks.",
            "storage share clients team"
        );
        var name = verb.Takes(ShareCommands.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ListShareClientsRequest { Volume = run.Get(name) };
                ShareClientList list = await run.CallAsync(
                    (services, caller) => services.ShareClients.ListAsync(request, caller, cancellation),
                    cancellation
                );
                ShareClient[] clients = [.. list.Clients];
                run.Print(clients, console => Show(clients).Print(console));
            }
        );
    }

    public static Verb Evict()
    {
        var verb = new Verb(
            "evict",
            "Ends one client's open files, locks and connections. A machine that still runs comes back, unless "
                + "'share deny' keeps it out.",
            "storage share evict team 10.0.0.7",
            "storage share evict team web7"
        );
        var name = verb.Takes(ShareCommands.Name());
        var client = verb.Argument<string>("CLIENT", "Its address, host name or id, as 'share clients' shows them.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new EvictShareClientRequest
                {
                    Volume = run.Get(name),
                    Client = run.Get(client),
                    MustExist = true,
                };
                ShareClientList evicted = await run.CallAsync(
                    (services, caller) => services.ShareClients.EvictAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(evicted, ShareClientText.TellEviction(evicted));
            }
        );
    }

    private static LongTable Show(ShareClient[] clients)
    {
        var table = new LongTable("ADDRESS", "NAME", "NFS", ">OPENS", ">LOCKS", ">SILENT", "STATE", "ID", "LOCKED");
        foreach (ShareClient client in clients)
        {
            table.Row(
                client.Address,
                client.Name,
                client.Version,
                $"{client.Opens}",
                $"{client.Locks}",
                ShareClientText.SilenceOf(client),
                ShareClientText.StateOf(client),
                client.Id,
                string.Join(", ", client.LockedFiles.Select(ShareClientText.NameOf))
            );
        }

        return table;
    }
}
