using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Volumes;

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
        var verb = new Verb(
            "create",
            "Makes a namespace.",
            "storage volume namespace create fast/shop --max-size 500GiB --max-volumes 20",
            "storage volume create fast/shop/db --size 10GiB"
        );
        var name = verb.Takes(Name());
        verb.Add(s_size);
        verb.Add(s_volumes);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new CreateNamespaceRequest
                {
                    Namespace = run.Get(name),
                    MaxSize = SizeOf(run) ?? NamespaceService.NoLimit,
                    MaxVolumes = VolumesOf(run) ?? NamespaceService.NoLimit,
                    Exclusive = true,
                };
                Print(
                    run,
                    [
                        await run.CallAsync(
                            (services, caller) => services.Namespaces.CreateAsync(request, caller, cancellation),
                            cancellation
                        ),
                    ]
                );
            }
        );
    }

    private static Verb Set()
    {
        var verb = new Verb(
            "set",
            "Changes a namespace's limits or its tier preference. Volumes that are beyond the limits stay.",
            "storage volume namespace set fast/shop --max-size 1TiB",
            "storage volume namespace set vms/archive --tier slow"
        );
        var name = verb.Takes(Name());
        verb.Add(s_size);
        verb.Add(s_volumes);
        var tier = verb.Takes(VolumeSetCommand.Tier("Where the data of its volumes without a preference should lie."));
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new SetNamespaceRequest { Namespace = run.Get(name) };
                if (SizeOf(run) is { } size)
                {
                    request.MaxSize = size;
                }

                if (VolumesOf(run) is { } volumes)
                {
                    request.MaxVolumes = volumes;
                }

                if (run.Get(tier) is { } wish)
                {
                    var wanted = new SetNamespaceTierRequest { Namespace = request.Namespace, Tier = wish };
                    await run.CallAsync(
                        (services, caller) => services.Wishes.SetOfNamespaceAsync(wanted, caller, cancellation),
                        cancellation
                    );
                }

                Print(
                    run,
                    [
                        await run.CallAsync(
                            (services, caller) => services.Namespaces.SetAsync(request, caller, cancellation),
                            cancellation
                        ),
                    ]
                );
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb("ls", "A pool's namespaces, and how full they are.", "storage volume namespace ls fast");
        var pool = verb.Argument<string>("POOL", "The pool.", byDefault: _ => VolumeName.DefaultPool);
        return verb.Does(
            async (run, cancellation) =>
            {
                List<Namespace> all = await run.ListAllAsync(
                    (services, caller, token) =>
                        services.Namespaces.ListAsync(
                            new()
                            {
                                Pool = run.Get(pool),
                                PageSize = Pages.Largest,
                                PageToken = token,
                            },
                            caller,
                            cancellation
                        ),
                    page => page.Namespaces,
                    page => page.NextPageToken,
                    cancellation
                );
                Print(run, all);
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb(
            "rm",
            "Removes an empty namespace, and ends the rights to it.",
            "storage volume namespace rm fast/shop"
        );
        var name = verb.Takes(Name());
        verb.Add(WaiverOptions.SkipUnreadable);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new RemoveNamespaceRequest
                {
                    Namespace = run.Get(name),
                    MustExist = true,
                    SkipUnreadable = run.Get(WaiverOptions.SkipUnreadable),
                };
                await run.CallAsync(
                    (services, caller) => services.Namespaces.RemoveAsync(request, caller, cancellation),
                    cancellation
                );
                if (!run.Json)
                {
                    var removed = VolumeName.Parse(request.Namespace); // a volume's name has the same form
                    run.Out.WriteLine($"namespace {removed.Pool}/{removed.Name} removed");
                }
            }
        );
    }

    private static long? SizeOf(Invocation run) =>
        run.Get(s_size) switch
        {
            null => null,
            Unlimited => NamespaceService.NoLimit,
            string text => Amount.ParseBytes(text, ServiceCalls.Warn),
        };

    private static long? VolumesOf(Invocation run) =>
        run.Get(s_volumes) switch
        {
            null => null,
            Unlimited => NamespaceService.NoLimit,
            string text => Amount.ParseCount(text, "volumes") is <= uint.MaxValue and var count
                ? count
                : throw new OperatorException($"a limit is at most {uint.MaxValue} volumes; '{Unlimited}' lifts it."),
        };

    private static void Print(Invocation run, List<Namespace> namespaces)
    {
        Table table = Terminal.Table(
            "NAMESPACE",
            ">VOLUMES",
            ">OF",
            ">SIZE",
            ">OF",
            "TIER",
            ">IN TRASH",
            ">REMOVED PARENTS"
        );
        foreach (Namespace one in namespaces)
        {
            table.Row(
                $"{one.Pool}/{one.Name}",
                one.Volumes,
                one.MaxVolumes?.ToString(CultureInfo.InvariantCulture) ?? "-",
                Amount.Bytes(one.Size),
                one.MaxSize is { } most ? Amount.Bytes(most) : "-",
                one.HasTierWish ? one.TierWish : "auto",
                Held(one.TrashVolumes, one.TrashBytes),
                Held(one.RemovedParents, one.RemovedParentBytes)
            );
        }

        run.Print(namespaces, console => console.Write(table));

        static string Held(int volumes, long bytes) => volumes == 0 ? "-" : $"{Amount.Bytes(bytes)} in {volumes}";
    }
}
