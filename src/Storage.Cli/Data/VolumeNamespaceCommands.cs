using System.CommandLine;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume namespace</c>: parts of a pool, each with names and limits of its own.</summary>
internal static class VolumeNamespaceCommands
{
    private const string Unlimited = "none";

    private static readonly Option<string?> s_size = new("--max-size")
    {
        Description = $"What its volumes may have together, by their sizes; '{Unlimited}' for no limit.",
        HelpName = "SIZE",
    };

    private static readonly Option<string?> s_volumes = new("--max-volumes")
    {
        Description = $"How many volumes it may have; '{Unlimited}' for no limit.",
        HelpName = "N",
    };

    public static Command Build() =>
        StorageCommand.Group(
            "namespace",
            "Namespaces: parts of a pool with volumes' names and limits of their own.",
            Create(),
            Set(),
            List(),
            Remove()
        );

    private static Argument<string> Name() =>
        new("NAMESPACE") { Description = "POOL/NAMESPACE, or NAMESPACE in the pool 'volumes'." };

    private static Verb Create()
    {
        Argument<string> name = Name();
        return new Verb(
            "create",
            "Makes a namespace.",
            "storage volume namespace create fast/shop --max-size 500GiB --max-volumes 20",
            "storage volume create fast/shop/db --size 10GiB"
        )
        {
            name,
            s_size,
            s_volumes,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeNamespace made = Limit(run, Parse(run.Get(name)));
                    await volumes.Namespaces.CreateNamespaceAsync(made, cancellation).ConfigureAwait(false);
                    Print(run, [new NamespaceUsage(made, 0, 0)]);
                }));
    }

    private static Verb Set()
    {
        Argument<string> name = Name();
        return new Verb(
            "set",
            "Changes a namespace's limits. Volumes that are beyond them stay.",
            "storage volume namespace set fast/shop --max-size 1TiB"
        )
        {
            name,
            s_size,
            s_volumes,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeNamespace wanted = Parse(run.Get(name));
                    await volumes
                        .Namespaces.ChangeNamespaceAsync(
                            wanted.Pool,
                            wanted.Name,
                            before => Limit(run, before),
                            cancellation
                        )
                        .ConfigureAwait(false);
                    Print(
                        run,
                        (
                            await volumes
                                .Namespaces.ListNamespacesAsync(wanted.Pool, cancellation)
                                .ConfigureAwait(false)
                        ).Where(usage => usage.Namespace.Name == wanted.Name)
                    );
                }));
    }

    private static Verb List()
    {
        var pool = new Argument<string>("POOL")
        {
            Description = "The pool.",
            DefaultValueFactory = _ => VolumeName.DefaultPool,
        };
        return new Verb("ls", "A pool's namespaces, and how full they are.", "storage volume namespace ls fast")
        {
            pool,
        }.Does(
            (run, cancellation) =>
                VolumeCommands.RunAsync(run, cancellation, async volumes =>
                    Print(
                        run,
                        await volumes.Namespaces.ListNamespacesAsync(run.Get(pool), cancellation).ConfigureAwait(false)
                    )
                )
        );
    }

    private static Verb Remove()
    {
        Argument<string> name = Name();
        return new Verb("rm", "Removes a namespace without volumes.", "storage volume namespace rm fast/shop")
        {
            name,
        }.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    VolumeNamespace wanted = Parse(run.Get(name));
                    await volumes
                        .Namespaces.RemoveNamespaceAsync(wanted.Pool, wanted.Name, cancellation)
                        .ConfigureAwait(false);
                    if (!run.Json)
                    {
                        run.Out.WriteLine($"namespace {wanted} removed");
                    }
                }));
    }

    internal static VolumeNamespace Parse(string text)
    {
        var name = VolumeName.Parse(text); // the same form
        return name is { Namespace: null, Snapshot: null }
            ? new VolumeNamespace(name.Pool, name.Name, null, null)
            : throw new OperatorException($"'{text}' names no namespace: write POOL/NAMESPACE.");
    }

    private static VolumeNamespace Limit(Invocation run, VolumeNamespace before)
    {
        string? size = run.Get(s_size),
            volumes = run.Get(s_volumes);
        return before with
        {
            MostBytes = size switch
            {
                null => before.MostBytes,
                Unlimited => null,
                _ => Amount.ParseBytes(size),
            },
            MostVolumes = volumes switch
            {
                null => before.MostVolumes,
                Unlimited => null,
                _ when uint.TryParse(volumes, out uint count) => count,
                _ => throw new OperatorException($"'{volumes}' is no number of volumes."),
            },
        };
    }

    private static void Print(Invocation run, IEnumerable<NamespaceUsage> usages)
    {
        if (run.Json)
        {
            Console.Out.WriteLine(
                MessageJson.Write(writer =>
                {
                    writer.WriteStartArray();
                    foreach (NamespaceUsage usage in usages)
                    {
                        writer.WriteStartObject();
                        writer.WriteString("name", usage.Namespace.Name);
                        writer.WriteString("pool", usage.Namespace.Pool);
                        writer.WriteNumber("volumes", usage.Volumes);
                        writer.WriteNumber("size", usage.Bytes);
                        WriteLimit("max_volumes", usage.Namespace.MostVolumes);
                        WriteLimit("max_size", usage.Namespace.MostBytes);
                        writer.WriteEndObject();

                        void WriteLimit(string name, long? limit)
                        {
                            if (limit is { } most)
                            {
                                writer.WriteNumber(name, most);
                            }
                            else
                            {
                                writer.WriteNull(name);
                            }
                        }
                    }

                    writer.WriteEndArray();
                })
            );
            return;
        }

        Table table = Terminal.Table("NAMESPACE", ">VOLUMES", ">OF", ">SIZE", ">OF");
        foreach (NamespaceUsage usage in usages)
        {
            table.Row(
                usage.Namespace,
                usage.Volumes,
                usage.Namespace.MostVolumes?.ToString(System.Globalization.CultureInfo.InvariantCulture) ?? "-",
                Amount.Bytes(usage.Bytes),
                usage.Namespace.MostBytes is { } most ? Amount.Bytes(most) : "-"
            );
        }

        run.Out.Write(table);
    }
}
