using Storage.Coding;
using Storage.Messaging.Links;

namespace Storage.Faults.Scenarios;

/// <summary>A range of time to choose from.</summary>
public readonly record struct TimeRange(TimeSpan Least, TimeSpan Most)
{
    internal TimeSpan Draw(Random random) => Least + (Most - Least) * random.NextDouble();
}

/// <summary>What to do to whom when a step comes up; whom is decided then.</summary>
public sealed record FaultTemplate
{
    /// <summary>What is done to the target; it decides which other fields count.</summary>
    public required FaultKind Kind { get; init; }

    /// <summary>A daemon's name, or a choice such as <c>mon.leader</c> that is made when the step comes up.</summary>
    public required string Target { get; init; }

    /// <summary>Cut: the other side, named as <see cref="Target"/> is; null for everyone.</summary>
    public string? Peer { get; init; }

    /// <summary>Cut: only what the target sends is lost.</summary>
    public bool OneWay { get; init; }

    /// <summary>See <see cref="FaultRequest.Defect"/>.</summary>
    public LinkDefect? Defect { get; init; }

    /// <summary>The range from which the fault's duration is drawn.</summary>
    public TimeRange Duration { get; init; }

    /// <summary>Slow disk: how long each operation waits.</summary>
    public TimeSpan Delay { get; init; }

    /// <summary>Disk error: <c>read</c>, <c>write</c> or <c>sync</c>.</summary>
    public string Operation { get; init; } = "write";

    /// <summary>Bit flip: how many.</summary>
    public int Count { get; init; }
}

/// <summary>When to inject one of some faults.</summary>
public sealed record ScenarioStep(TimeSpan At, TimeSpan? Every, IReadOnlyList<FaultTemplate> Among);

/// <summary>A scenario that was read and checked.</summary>
public sealed record Scenario
{
    private static readonly TimeSpan s_longest = TimeSpan.FromHours(1);

    /// <summary>The name under which lists and reports show it.</summary>
    public required string Name { get; init; }

    /// <summary>Where it was read from.</summary>
    public required string File { get; init; }

    /// <summary>What it tries, for people.</summary>
    public required string Description { get; init; }

    /// <summary>How long faults are injected.</summary>
    public required TimeSpan Length { get; init; }

    /// <summary>The clients that work while the faults are injected.</summary>
    public required WorkloadFile Workload { get; init; }

    /// <summary>How long a client pauses between its operations.</summary>
    public required TimeSpan Pause { get; init; }

    /// <summary>Which faults are injected, and when.</summary>
    public required IReadOnlyList<ScenarioStep> Steps { get; init; }

    /// <summary>Whether all daemons are killed and started again before the data is read back.</summary>
    public required bool KillAllAtEnd { get; init; }

    /// <summary>The longest that a client may get nothing done before the run fails; null for no bound.</summary>
    public required TimeSpan? ExpectedStall { get; init; }

    /// <summary>See <see cref="ExpectationFile.Headline"/>; null if any will do.</summary>
    public string? ExpectedHeadline { get; init; }

    /// <summary>Whether clients may be answered with errors without failing the run.</summary>
    public required bool ErrorsAllowed { get; init; }

    /// <summary>Health checks that may stay when the cluster has recovered.</summary>
    public required IReadOnlyList<string> AcceptedHealth { get; init; }

    /// <summary>Whether it may end or pause a monitor, such as <c>mon.a</c>.</summary>
    public bool MayStopMonitor(string name) =>
        KillAllAtEnd
        || Steps
            .SelectMany(step => step.Among)
            .Where(fault => fault.Kind is FaultKind.Kill or FaultKind.Pause or FaultKind.Restart or FaultKind.OldState)
            .Select(fault => fault.Target.Split('*')[0])
            .Any(target => target == name || target is "all" or "mons" or "mon.leader" or "mon.follower" or "mon.any");

    /// <summary>Checks what a file says.</summary>
    /// <exception cref="OperatorException">It makes no sense; the message says what.</exception>
    internal static Scenario From(string name, string path, ScenarioFile file)
    {
        if (file.Version != ScenarioFile.FormatVersion)
        {
            throw Wrong($"it has version {file.Version}; this program knows {ScenarioFile.FormatVersion}");
        }

        WorkloadFile work = file.Workload;
        Require(work.NbdConnections is >= 0 and <= 16, "nbd_connections is 0 to 16");
        Require(work.NbdDepth is >= 1 and <= 64, "nbd_depth is 1 to 64");
        Require(work.Blocks is >= 64 and <= 262_144, "blocks is 64 to 262144");
        Require(work.S3Clients is >= 0 and <= 32, "s3_clients is 0 to 32");
        Require(work.S3Keys is >= 1 and <= 900, "s3_keys is 1 to 900");
        Require(work.NbdConnections + work.S3Clients > 0, "a workload needs clients");
        TimeSpan length = Time(file.Duration);
        Require(length > TimeSpan.Zero && length <= s_longest, "duration is up to an hour");
        return new Scenario
        {
            Name = name,
            File = path,
            Description = file.Description,
            Length = length,
            Workload = work,
            Pause = Time(work.Pause),
            Steps = [.. file.Steps.Select(StepOf)],
            KillAllAtEnd = file.KillAllAtEnd,
            ExpectedStall = file.Expect.Stall is { } stall ? Time(stall) : null,
            ExpectedHeadline = file.Expect.Headline is { } pattern ? Pattern(pattern) : null,
            ErrorsAllowed = file.Expect.Errors,
            AcceptedHealth = file.Expect.Health,
        };

        ScenarioStep StepOf(StepFile step)
        {
            TimeSpan? every = step.Every is { } text ? Time(text) : null;
            Require(every is null || every >= TimeSpan.FromSeconds(1), "every is 1s or more");
            bool any = step.Fault == "any";
            Require(
                any == step.Among is { Count: > 0 },
                "a step whose fault is 'any', and no other, has a list 'among'"
            );
            return new ScenarioStep(
                Time(step.At),
                every,
                any ? [.. step.Among!.Select(TemplateOf)] : [TemplateOf(step)]
            );
        }

        FaultTemplate TemplateOf(StepFile step)
        {
            FaultKind kind;
            LinkDefect? defect;
            try
            {
                defect = FaultRequest.DefectOf(step.Loss, step.LargeFrames);
                kind = FaultRequest.ParseKind(step.Fault);
            }
            catch (OperatorException e)
            {
                throw Wrong(e.Message);
            }

            Require(kind == FaultKind.Cut || defect is null, "only a cut can have loss or large_frames");
            Require(step.Among is null, "only a step whose fault is 'any' has a list 'among'");
            Require(!string.IsNullOrEmpty(step.Target), $"the step '{step.Fault}' has no target");
            Require(
                kind == FaultKind.Cut || (step.Peer is null && !step.OneWay),
                $"the step '{step.Fault}' has a peer or one_way, which only a cut can have"
            );
            Require(
                step.Operation is null or "read" or "write" or "sync",
                $"'{step.Operation}' is no disk operation; there are read, write and sync"
            );
            Require(step.Count is null or (>= 1 and <= 100_000), "count is 1 to 100000");
            return new FaultTemplate
            {
                Kind = kind,
                Target = step.Target!,
                Peer = step.Peer,
                OneWay = step.OneWay,
                Defect = defect,
                Duration = Range(step.For, FaultRequest.DefaultDuration(kind)),
                Delay = step.Delay is { } delay ? Time(delay) : TimeSpan.FromMilliseconds(50),
                Operation = step.Operation ?? (kind == FaultKind.HungDisk ? "all" : "write"),
                Count = step.Count ?? 16,
            };
        }

        string Pattern(string text)
        {
            Require(text.Length <= 500, "headline has at most 500 characters");
            try
            {
                _ = Running.HeadlineWatch.Compile(text, []);
                return text;
            }
            catch (Exception e) when (e is ArgumentException or NotSupportedException)
            {
                throw Wrong($"headline is no simple regular expression: {e.Message}");
            }
        }

        TimeRange Range(string? text, TimeSpan otherwise)
        {
            if (text is null)
            {
                return new TimeRange(otherwise, otherwise);
            }

            string[] ends = text.Split('-');
            Require(ends.Length <= 2, $"'{text}' is no range of time; write 5s or 2s-6s");
            var range = new TimeRange(Time(ends[0]), Time(ends[^1]));
            Require(
                range.Least > TimeSpan.Zero && range.Least <= range.Most,
                $"'{text}' is no range of time; write 5s or 2s-6s"
            );
            return range;
        }

        TimeSpan Time(string text)
        {
            try
            {
                return Durations.Parse(text, most: FaultRequest.LongestDuration);
            }
            catch (OperatorException e)
            {
                throw Wrong(e.Message);
            }
        }

        void Require(bool condition, string rule)
        {
            if (!condition)
            {
                throw Wrong(rule);
            }
        }

        OperatorException Wrong(string why) => new($"{path}: {why}.");
    }
}
