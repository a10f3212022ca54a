using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Services;

namespace Storage.Cli.Admin;

/// <summary><c>object</c>: single objects of a pool.</summary>
internal static class ObjectCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "object",
            "Objects of a pool, one by one.",
            NativeCommand.IsRunning ? null : Put(),
            NativeCommand.IsRunning ? null : Get(),
            Remove(),
            List(),
            Stat(),
            NativeCommand.IsRunning ? null : Bench()
        );

    private static Option<string> Pool() => new("--pool", "-p") { Description = "The pool.", Required = true };

    private static Argument<string> Name() => new("OBJECT") { Description = "The object's name." };

    private static Verb Put()
    {
        var verb = new Verb(
            "put",
            "Stores a file as an object.",
            "storage object put greeting hello.txt --pool scratch",
            "echo hi | storage object put greeting - --pool scratch"
        );
        var name = verb.Takes(Name());
        var file = verb.Argument<string>("FILE", "The file to store; - for standard input.");
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                using Stream content = UserText.OpenFileOrInput(run.Get(file));
                await run.DoAsync(
                    (services, caller) =>
                        services.Objects.PutAsync(run.Get(pool)!, run.Get(name), content, caller, cancellation),
                    cancellation
                );
            }
        );
    }

    private static Verb Get()
    {
        var verb = new Verb("get", "Reads an object into a file.", "storage object get greeting --pool scratch");
        var name = verb.Takes(Name());
        var file = verb.Argument<string>("FILE", "Where to; - for standard output.", byDefault: _ => "-");
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                using UserOutputStream output = UserOutputStream.Open(run.Get(file));
                await run.DoAsync(
                    (services, caller) =>
                        services.Objects.GetAsync(run.Get(pool)!, run.Get(name), output, caller, cancellation),
                    cancellation
                );
                output.Commit();
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb("rm", "Removes objects.", "storage object rm greeting --pool scratch");
        var names = verb.Argument<string[]>("OBJECT", "The objects' names.", ArgumentArity.OneOrMore);
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                await run.DoAsync(
                    (services, caller) =>
                        services.Objects.RemoveAsync(run.Get(pool)!, run.Get(names), caller, cancellation),
                    cancellation
                );
            }
        );
    }

    private static Verb List()
    {
        var verb = new Verb(
            "ls",
            "Names of all objects in a pool, in no order that means anything.",
            "storage object ls --pool scratch",
            "storage object ls --pool scratch --json"
        );
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                var all = new ObjectNames();
                Action<string> take = run.Json ? all.Names.Add : Console.Out.WriteLine;
                await run.DoAsync(
                    (services, caller) => services.Objects.ListAsync(run.Get(pool)!, take, caller, cancellation),
                    cancellation
                );
                if (run.Json)
                {
                    Console.Out.WriteLine(MessageJson.Write(all.Names));
                }
            }
        );
    }

    private static Verb Stat()
    {
        var verb = new Verb(
            "stat",
            "An object's size, version and place.",
            "storage object stat greeting --pool scratch"
        );
        var name = verb.Takes(Name());
        var pool = verb.Takes(Pool());
        return verb.Does(
            async (run, cancellation) =>
            {
                ObjectDescription found = await run.CallAsync(
                    (services, caller) =>
                        services.Objects.StatAsync(run.Get(pool)!, run.Get(name), caller, cancellation),
                    cancellation
                );
                run.Print(
                    found,
                    $"{found.Name}: {Amount.Bytes(found.Size)} ({found.Size} bytes), version {found.Version}, pg "
                        + $"{found.Pgid} on {PgCommands.Members(found.Acting, found.Shards)}, "
                        + $"primary {new OsdId(found.Primary)}"
                        + (found.HasTier ? $", tier {found.Tier}" : "")
                );
            }
        );
    }

    private static Verb Bench()
    {
        var verb = new Verb(
            "bench",
            "Measures a pool with a client of its own and no gateway in between. Makes objects, works at random "
                + "places of them, and removes them.",
            "storage object bench write --pool scratch --depth 32",
            "storage object bench read --pool scratch --block-size 1MiB --depth 8 --json"
        );
        var mode = verb.Argument<string>("MODE", "What to measure: write (overwrites) or read.");
        var pool = verb.Takes(Pool());
        var depth = verb.Option<int>("--depth", "Operations under way at once, 1 to 4096.", byDefault: _ => 16);
        var objectSize = verb.Option<string>("--object-size", "Bytes of an object, at most 4MiB.", byDefault: _ =>
            "4MiB"
        );
        var blockSize = verb.Option<string>(
            "--block-size",
            "Bytes of an operation; divides the object's size.",
            byDefault: _ => "4KiB"
        );
        var objects = verb.Option<int>("--objects", "How many objects to make and use, 1 to 1000000.", byDefault: _ =>
            64
        );
        var seconds = verb.Option<int>("--seconds", "Length of the measured part.", byDefault: _ => 10);
        mode.AcceptOnlyFromAmong("write", "read");
        return verb.Does(
            async (run, cancellation) =>
            {
                var load = new ObjectBenchLoad(
                    run.Get(mode) == "write",
                    run.Get(depth),
                    Amount.ParseBytes(run.Get(objectSize)!, ServiceCalls.Warn, isUsuallySmall: true),
                    Amount.ParseBytes(run.Get(blockSize)!, ServiceCalls.Warn, isUsuallySmall: true),
                    run.Get(objects),
                    run.Get(seconds)
                );
                ObjectBenchResult result = await run.CallAsync(
                    (services, caller) =>
                        services.Objects.BenchAsync(
                            run.Get(pool)!,
                            load,
                            caller with
                            {
                                Warn = Console.Error.WriteLine,
                            },
                            cancellation
                        ),
                    cancellation
                );
                run.Print(result, console => console.Write(TableOf(result)));
            }
        );
    }

    private static Table TableOf(ObjectBenchResult result)
    {
        (string Name, double Value, string Format)[] figures =
        [
            ("iops", result.Iops, "0"),
            ("mb_s", result.MbS, "0.0"),
            ("mean_ms", result.MeanMs, "0.000"),
            ("p99_ms", result.P99Ms, "0.000"),
            ("p999_ms", result.P999Ms, "0.000"),
            ("max_ms", result.MaxMs, "0.000"),
            ("client_cpu_us_per_op", result.ClientCpuUsPerOp, "0.0"),
        ];
        Table table = Terminal.Table([.. figures.Select(figure => ">" + figure.Name)]);
        table.Row([
            .. figures.Select(figure => (object)figure.Value.ToString(figure.Format, CultureInfo.InvariantCulture)),
        ]);
        return table;
    }
}
