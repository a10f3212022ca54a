using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>osd blocklist</c>: clients and former lock owners whose writes OSDs refuse.</summary>
internal static class BlocklistCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "blocklist",
            "Clients, and former owners of volumes' locks, whose writes OSDs refuse.",
            List(),
            Add(),
            Remove()
        );

    private static Argument<string> Client() => new("CLIENT") { Description = "Its number, as in client.1f3a." };

    private static Verb List() =>
        new Verb("ls", "Who is fenced, as what, and until when.", "storage osd blocklist ls").Does(
            async (run, cancellation) =>
            {
                BlocklistListReply reply = await run
                    .Admin.BlocklistListAsync(new BlocklistListRequest(), cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, console =>
                {
                    Table table = Terminal.Table("CLIENT", "KIND", "UNTIL");
                    foreach (BlocklistEntry entry in reply.Entries)
                    {
                        table.Row(entry.ClientId, KindOf(entry), UntilOf(entry));
                    }

                    console.Write(table);
                    console.WriteLine($"{reply.Entries.Count} fenced, epoch {reply.Epoch}");
                });
            }
        );

    private static string KindOf(BlocklistEntry entry) =>
        entry.Kind switch
        {
            BlocklistKind.Client => "client",
            BlocklistKind.LockOwner => "lock owner",
            _ => "not known",
        };

    private static string UntilOf(BlocklistEntry entry) =>
        entry.UntilUnixMs == 0 ? "for ever" : Amount.LocalTime(entry.UntilUnixMs);

    private static Verb Add()
    {
        var verb = new Verb(
            "add",
            "Fences a client: nothing that it sends is carried out any more.",
            "storage osd blocklist add client.1f3a --for 4h"
        );
        var client = verb.Takes(Client());
        var duration = verb.Option<string?>("--for", "Ends by itself after this time, as 30m, 4h or 2d; default 1h.");
        return verb.Does(
            async (run, cancellation) =>
            {
                uint seconds = run.Get(duration) is { } text
                    ? (uint)Durations.Parse(text, least: TimeSpan.FromSeconds(1), warn: ServiceCalls.Warn).TotalSeconds
                    : 0;
                var request = new BlocklistAddRequest
                {
                    ClientId = run.Get(client),
                    DurationSeconds = seconds,
                    Kind = BlocklistKind.Client,
                };
                ChangeReply reply = await run
                    .Admin.BlocklistAddAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                string time = seconds == 0 ? "" : $" for {Durations.Words(TimeSpan.FromSeconds(seconds))}";
                run.Print(reply, ChangeText.Of(reply, $"{run.Get(client)} is fenced{time}"));
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb("rm", "Takes a fence away before its time.", "storage osd blocklist rm client.1f3a");
        var client = verb.Takes(Client());
        var sure = verb.Option<bool>(
            "--yes-i-really-mean-it",
            "Confirm: the gateway that held a volume's lock under this number is gone for certain."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new BlocklistRemoveRequest { ClientId = run.Get(client), Confirmed = run.Get(sure) };
                ChangeReply reply = await run
                    .Admin.BlocklistRemoveAsync(request, cancellationToken: cancellation)
                    .ConfigureAwait(false);
                run.Print(reply, ChangeText.Of(reply, $"{run.Get(client)} is fenced no longer"));
            }
        );
    }
}
