using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Nodes.Guests;

namespace Storage.Cli.Volumes;

/// <summary><c>gateway vhost</c>: the sockets that <c>volume attach-line --vhost</c> has made on this machine.
/// </summary>
internal static class VhostCommands
{
    public static Option<string?> ApiSocket { get; } =
        new("--api-socket")
        {
            HelpName = "PATH",
            Description = "The API's Unix socket of the gateway that serves vhost, if you have started it by hand.",
        };

    public static Command Build() =>
        StorageCommand.Group("vhost", "The vhost-user sockets of this machine's block gateway.", List(), Remove());

    public static LocalGateway GatewayOf(Invocation run) => new(run.Cluster, run.Get(ApiSocket));

    private static Verb List() =>
        new Verb(
            "ls",
            "The sockets, their guests, and why a guest's requests wait or fail.",
            "storage gateway vhost ls"
        )
        {
            ApiSocket,
        }.Does(
            async (run, cancellation) =>
            {
                VhostSockets reply = await GatewayOf(run)
                    .CallAsync((api, options) => api.ListVhostSocketsAsync(new(), options), cancellation);
                Table table = Terminal.Table("VOLUME", "MODE", "GUESTS", "SOCKET", "PROBLEM");
                foreach (VhostSocket one in reply.Sockets)
                {
                    table.Row(one.Volume, one.ReadOnly ? "ro" : "rw", one.Guests, one.Path, one.Problem);
                }

                run.Print(reply, console => console.Write(table));
            }
        );

    private static Verb Remove()
    {
        var verb = new Verb("rm", "Removes sockets that no guest uses.", "storage gateway vhost rm vm1");
        var name = verb.Argument<string?>(
            "NAME",
            "The volume or snapshot. Default: all that no longer exist.",
            ArgumentArity.ZeroOrOne
        );
        verb.Add(ApiSocket);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveVhostSocketsRequest { Volume = run.Get(name) ?? "" };
                VhostSockets reply = await GatewayOf(run)
                    .CallAsync((api, options) => api.RemoveVhostSocketsAsync(request, options), cancellation);
                IEnumerable<string> lines = reply.Sockets.Select(socket => $"removed {socket.Path}");
                run.Print(reply, string.Join('\n', lines.DefaultIfEmpty("there was no socket to remove")));
            }
        );
    }
}
