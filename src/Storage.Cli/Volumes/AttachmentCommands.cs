using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume attach</c>, <c>volume detach</c> and <c>volume attachments</c>.</summary>
internal static class AttachmentCommands
{
    public static Verb Attach()
    {
        var verb = new Verb(
            "attach",
            "Reserves a volume for one node: gateways refuse all other clients.",
            "storage volume attach vm1 --to node1",
            "storage volume attach vm1 --to 10.0.0.8 --live-migration"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var to = verb.Option<string>(
            "--to",
            "The node: its IP address, its identity, or its host name if it uses a gateway of its own.",
            "NAME",
            isRequired: true
        );
        var readOnly = verb.Option<bool>("--read-only", "The node may only read.");
        var migration = verb.Option<bool>(
            "--live-migration",
            "Allow this second attachment, while the guest moves from the other node."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new AttachVolumeRequest
                {
                    Volume = run.Get(name),
                    Node = run.Get(to),
                    ReadOnly = run.Get(readOnly),
                    LiveMigration = run.Get(migration),
                };
                AttachmentList list = await run.CallAsync(
                    (services, caller) => services.Attachments.AttachAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(list, $"volume {list.Volume} is attached to {Describe(list.Attachments)}");
            }
        );
    }

    public static Verb Detach()
    {
        var verb = new Verb(
            "detach",
            "Ends an attachment, after its node has closed the volume.",
            "storage volume detach vm1",
            "storage volume detach vm1 --from node1 --force"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var from = verb.Option<string?>("--from", "The node. Default: all.", "NAME");
        var force = verb.Option<bool>(
            "--force",
            "Fence the node instead of waiting for it. It is refused until it is attached again."
        );
        var unfence = verb.Option<bool>(
            "--unfence",
            "Forget an earlier forced detach, after the node's guest was stopped."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                // An empty variable in a script must not mean all nodes.
                string? node = run.Get(from);
                var request = new DetachVolumeRequest
                {
                    Volume = run.Get(name),
                    Node = node is "" ? throw new OperatorException("--from needs the name of a node.") : node ?? "",
                    Force = run.Get(force),
                    Unfence = run.Get(unfence),
                };
                DetachVolumeReply reply = await run.CallAsync(
                    (services, caller) => services.Attachments.DetachAsync(request, caller, cancellation),
                    cancellation
                );
                if (reply.CacheDropped)
                {
                    ServiceCalls.Warn("writes that the guest had not flushed may be lost, as after a power cut");
                }

                string done = Outcome(request, reply);
                string left = reply.Attachments.Count == 0 ? "" : $"; it is attached to {Describe(reply.Attachments)}";
                string fenced = reply.Fenced.Count == 0 ? "" : $"; it refuses {Describe(reply.Fenced)}";
                run.Print(reply, $"volume {reply.Volume} {done}{left}{fenced}");
            }
        );
    }

    public static Verb List()
    {
        var verb = new Verb(
            "attachments",
            "The nodes that a volume is attached to, and those that it was detached from by force.",
            "storage volume attachments vm1"
        );
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ListAttachmentsRequest { Volume = run.Get(name) };
                AttachmentList list = await run.CallAsync(
                    (services, caller) => services.Attachments.ListAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(list, console => Show(console, list));
            }
        );
    }

    /// <summary>Names the nodes, and says what is special about each.</summary>
    public static string Describe(IEnumerable<Attachment> attachments) =>
        string.Join(
            " and ",
            attachments.Select(attachment =>
                attachment switch
                {
                    { State: "detaching" } => $"{attachment.Node} (its forced detach is not finished)",
                    { State: "attached", ReadOnly: true } => $"{attachment.Node} (read-only)",
                    _ => attachment.Node,
                }
            )
        );

    private static string Outcome(DetachVolumeRequest request, DetachVolumeReply reply)
    {
        string detached = $"is detached from {string.Join(" and ", reply.Detached)}";
        string unfenced = $"no longer refuses {string.Join(" and ", reply.Unfenced)}";
        return (reply.Detached.Count, reply.Unfenced.Count) switch
        {
            (0, 0) when request.Unfence => $"had not fenced {(request.Node is "" ? "any node" : request.Node)}",
            (0, 0) => $"was not attached{(request.Node is "" ? "" : $" to {request.Node}")}",
            (0, _) => unfenced,
            (_, 0) => detached,
            _ => $"{detached}, and {unfenced}",
        };
    }

    private static void Show(IAnsiConsole console, AttachmentList list)
    {
        if (list.Attachments.Count + list.Fenced.Count == 0)
        {
            console.WriteLine($"volume {list.Volume} is not attached");
            return;
        }

        var table = new LongTable("NODE", "STATE", "ACCESS", "OPEN", "SINCE");
        foreach (Attachment one in list.Attachments.Concat(list.Fenced))
        {
            string access =
                one.State != "attached" ? "none"
                : one.ReadOnly ? "read-only"
                : "read-write";
            table.Row(one.Node, one.State, access, one.Open ? "yes" : "no", one.Since);
        }

        table.Print(console);
    }
}
