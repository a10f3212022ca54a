using System.CommandLine;
using Grpc.Core;
using Storage.Cli.Commands;
using Storage.Nodes.Benchmark;
using Storage.Nodes.Results;
using Storage.Security;
using Storage.Services;

namespace Storage.Cli.Admin;

/// <summary><c>bench</c>: rates and latencies of scratch volumes and a scratch bucket, and what has limited them.
/// </summary>
internal sealed class BenchCommand
{
    private const int Interrupted = 130;

    // For the removal of the scratch data after a signal.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromMinutes(5);
    private static readonly BenchSettings s_usual = new();

    // `rados bench` and `rbd bench` take a time, a mode or an image here.
    private readonly Argument<string[]> _words = new("WORDS")
    {
        Description = "Not taken: the benchmark makes its own volumes.",
        Arity = ArgumentArity.ZeroOrMore,
        DefaultValueFactory = _ => [],
        Hidden = true,
    };
    private readonly Option<string?> _pool = new("--pool", "-p")
    {
        Description = $"The pool of the scratch volumes. Default: {s_usual.Pool}.",
    };
    private readonly Option<string?> _bucketPool = new("--bucket-pool")
    {
        Description = "The pool for the scratch bucket's data. Default: that of other buckets.",
        HelpName = "POOL",
    };
    private readonly Option<string?> _only = new("--only") { Description = "Measure only the volumes or the bucket." };
    private readonly Option<string?> _seconds = new("--seconds", "--runtime")
    {
        Description = $"For how long each of the 11 loads is measured: 1 to 3600. Default: {s_usual.Duration.Seconds}.",
    };
    private readonly Option<string?> _size = new("--size")
    {
        Description =
            "The size of each job's volume, and the most that it puts into large objects: 64MiB or more. Default: "
            + "1GiB, or less in a small pool.",
    };
    private readonly Option<string?> _blockSize = new("--block-size", "--bs", "--io-size", "-b")
    {
        Description = "The size of the volumes' random requests: 4KiB to 256KiB. Default: 4KiB.",
        HelpName = "SIZE",
    };
    private readonly Option<int> _depth = new("--depth", "--iodepth", "--io-threads", "-t")
    {
        Description =
            $"Small requests that each job has under way: 1 to {BenchSettings.MostDepth}. It has a quarter as many "
            + "large ones.",
        DefaultValueFactory = _ => s_usual.Depth,
    };
    private readonly Option<int?> _jobs = new("--jobs", "--numjobs")
    {
        Description =
            $"Volumes that are loaded at once, each by a core of its own: 1 to {BenchSettings.MostJobs}. Default: one "
            + "for three OSDs, up to 16 and to half of this machine's cores.",
    };
    private readonly Option<string?> _caFile = new("--ca-file")
    {
        Description = "Authorities of the S3 gateways' certificates beside the cluster's and the system's, as PEM.",
        HelpName = "FILE",
    };
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "Also load a cluster that is in use." };
    private readonly Option<bool> _clean = new("--clean")
    {
        Description = "Measure nothing, and only remove what killed runs have left.",
    };

    public static Verb Build() => new BenchCommand().BuildVerb();

    private Verb BuildVerb()
    {
        _only.AcceptOnlyFromAmong("volume", "bucket");
        var verb = new Verb(
            "bench",
            "Measures rates and latencies with scratch volumes and a scratch bucket, and names the disk, link or core "
                + "that was the limit. Takes about a minute, and removes what it has made.",
            "storage bench",
            "storage bench --only volume --pool fast --jobs 8 --size 32GiB --seconds 30",
            "storage bench --yes --json"
        )
        {
            _words,
            _pool,
            _bucketPool,
            _only,
            _seconds,
            _size,
            _blockSize,
            _depth,
            _jobs,
            _caFile,
            _yes,
            _clean,
        };
        verb.IsDaemon = true; // other commands are cut off 2 s after a signal, which is too short for the removal
        return verb.Does((run, _) => RunAsync(run));
    }

    private async Task<int> RunAsync(Invocation run)
    {
        BenchSettings settings = SettingsOf(run);
        settings.Check();
        using var signals = new StopSignals(s_stopLimit, _ => ServiceCalls.Warn(ClusterBench.CleanAdvice));
        using var view = new BenchView();
        try
        {
            await using ClientSession session = await DataSession.OpenAsync(run, signals.Stopping);
            var bench = new ClusterBench(run.Cluster, session, run.Admin)
            {
                Warn = BenchView.Warn,
                Progress = view.Show,
                CaPem = OutsideTrust.ReadFile(run.Get(_caFile)),
            };
            if (run.Get(_clean))
            {
                BenchCleaning cleaned = await bench.CleanAsync(signals.Stopping);
                run.Print(cleaned, BenchView.TextOf(cleaned));
                return cleaned.Problems.Count > 0 ? Verb.Failure : 0;
            }

            BenchReport report = await bench.RunAsync(
                settings,
                uses => ConfirmAsync(run, uses, signals.Stopping),
                signals.Stopping
            );
            Progress.ClearLine();
            run.Print(report, console => BenchView.Print(report, console));
            return 0;
        }
        catch (Exception e)
            when (signals.Stopping.IsCancellationRequested
                && e is OperationCanceledException or RpcException { StatusCode: StatusCode.Cancelled }
            )
        {
            return Interrupted;
        }
    }

    private BenchSettings SettingsOf(Invocation run)
    {
        if (run.Get(_words) is [var word, ..])
        {
            throw new OperatorException(
                $"'storage bench' does not take {ShellWord.Quote(word)}. It makes its own volumes and runs all loads; "
                    + "'storage bench --help' lists its options."
            );
        }

        return new BenchSettings
        {
            Pool = run.Get(_pool) ?? s_usual.Pool,
            BucketPool = run.Get(_bucketPool),
            HasVolumes = run.Get(_only) != "bucket",
            HasBucket = run.Get(_only) != "volume",
            Duration = run.Get(_seconds) is { } time
                ? Durations.Parse(time is [.., >= '0' and <= '9'] ? time + "s" : time, warn: ServiceCalls.Warn)
                : s_usual.Duration,
            Size = run.Get(_size) is { } size ? Amount.ParseBytes(size, ServiceCalls.Warn) : null,
            BlockSize = run.Get(_blockSize) is { } block
                ? Amount.ParseBytes(block, ServiceCalls.Warn, isUsuallySmall: true)
                : s_usual.BlockSize,
            Depth = run.Get(_depth),
            Jobs = run.Get(_jobs),
        };
    }

    // Unlike a change, a benchmark is never urgent, so a script that has not said yes is refused.
    private async Task ConfirmAsync(Invocation run, IReadOnlyList<string> uses, CancellationToken cancellation)
    {
        BenchView.Warn(
            $"warning: the cluster is in use, and the benchmark will slow it down: {string.Join("; ", uses)}."
        );
        if (
            !run.Get(_yes)
            && !run.IsConfirmed
            && !(OutagePrompt.HasPerson() && await OutagePrompt.AskAsync(cancellation))
        )
        {
            throw new OperatorException("nothing was measured. Add --yes to load a cluster that is in use.");
        }
    }
}
