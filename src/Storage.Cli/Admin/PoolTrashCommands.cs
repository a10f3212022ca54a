using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>pool trash</c>: removed pools, until they are purged.</summary>
internal static class PoolTrashCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "trash",
            "Removed pools. They are purged after a day, or when OSDs need their room.",
            List(),
            Restore(),
            Purge()
        );

    private static Argument<string> Name() => new("POOL") { Description = "The name that it had, or its id." };

    private static Verb List() =>
        new Verb("ls", "The pools that can be restored.", "storage pool trash ls").Does(
            async (run, cancellation) =>
            {
                PoolTrashListReply reply = await run.Admin.PoolTrashListAsync(new(), cancellationToken: cancellation);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table(">ID", "NAME", ">STORED", ">USED", "REMOVED", "EXPIRES", "~PGS");
                    foreach (TrashedPool pool in reply.Pools)
                    {
                        table.Row(
                            pool.Id,
                            pool.Name,
                            Amount.Bytes(pool.StoredBytes),
                            Amount.Bytes(pool.UsedBytes),
                            Amount.LocalTime(pool.RemovedUnixMs),
                            Amount.LocalTime(pool.ExpiresUnixMs),
                            string.Join(", ", pool.PgStates.Select(some => $"{some.Count} {some.State}"))
                        );
                    }

                    console.Write(table);
                });
            }
        );

    private static Verb Restore()
    {
        var verb = new Verb(
            "restore",
            "Brings a removed pool back.",
            "storage pool trash restore vms",
            "storage pool trash restore vms --as vms-old"
        );
        var name = verb.Takes(Name());
        var target = verb.Option<string?>("--as", "Another name for it, if its own is taken.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTrashRestoreRequest { Pool = run.Get(name), NewName = run.Get(target) ?? "" };
                ChangeReply reply = await run.Admin.PoolTrashRestoreAsync(request, cancellationToken: cancellation);
                run.Print(reply, ChangeText.Of(reply, $"pool {request.Pool} is restored"));
            }
        );
    }

    private static Verb Purge()
    {
        var verb = new Verb(
            "purge",
            "Destroys a removed pool's data, and frees its space.",
            "storage pool trash purge vms"
        );
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new PoolTrashPurgeRequest { Pool = run.Get(name) };
                ChangeReply reply = await run.Admin.PoolTrashPurgeAsync(request, cancellationToken: cancellation);
                run.Print(reply, ChangeText.Of(reply, $"pool {request.Pool} is purged"));
            }
        );
    }
}
