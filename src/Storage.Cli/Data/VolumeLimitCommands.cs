using System.CommandLine;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Volumes;

namespace Storage.Cli.Data;

/// <summary><c>volume qos</c>: how fast a volume's clients may be.</summary>
internal static class VolumeLimitCommands
{
    private const string NoLimit = "none";

    private static readonly Limit[] s_limits =
    [
        new(LimitKind.Operations, "iops", "Reads and writes a second"),
        new(LimitKind.ReadOperations, "read-iops", "Reads a second"),
        new(LimitKind.WriteOperations, "write-iops", "Writes a second"),
        new(LimitKind.Bytes, "bandwidth", "Bytes read and written a second"),
        new(LimitKind.ReadBytes, "read-bandwidth", "Bytes read a second"),
        new(LimitKind.WriteBytes, "write-bandwidth", "Bytes written a second"),
    ];

    public static Verb Build()
    {
        var name = new Argument<string?>("VOLUME")
        {
            Description = "NAME, POOL/NAME for another pool than 'volumes', or POOL/NAMESPACE/NAME.",
            DefaultValueFactory = _ => null,
        };
        var group = new Option<string?>("--namespace")
        {
            Description = "The limits of all volumes of a namespace together, at each gateway.",
            HelpName = "POOL/NAMESPACE",
        };
        Option<string?>[] rates =
        [
            .. s_limits.Select(limit => new Option<string?>("--" + limit.Name)
            {
                Description = $"{limit.What}: RATE, or RATE:BURST:TIME to allow more for a while, or '{NoLimit}'.",
                HelpName = "RATE",
            }),
        ];
        var size = new Option<string?>("--iops-size")
        {
            Description = $"A request above this size counts as several; '{NoLimit}': each counts as one.",
            HelpName = "SIZE",
        };
        var unlimited = new Option<bool>("--unlimited") { Description = "Lift all limits that are not given." };
        var verb = new Verb(
            "qos",
            "Shows or changes how fast a volume's clients may be. A change holds at once, also for running guests.",
            "storage volume qos vm1",
            "storage volume qos vm1 --iops 2000 --write-bandwidth 100MiB",
            "storage volume qos vm1 --iops 2000:8000:60s    (8000 for up to 60 s after a quiet time)",
            "storage volume qos vm1 --min-iops 500",
            "storage volume qos vm1 --unlimited",
            "storage volume qos --namespace fast/shop --iops 10000"
        )
        {
            name,
            group,
            VolumeGuaranteeOptions.Least,
            VolumeGuaranteeOptions.Measure,
        };
        Option[] options = [.. rates, size, unlimited];
        Array.ForEach(options, verb.Add);
        return verb.Does((run, cancellation) => VolumeCommands.RunAsync(run, cancellation, async volumes =>
                {
                    if (run.Get(group) is { } shared)
                    {
                        await RunForGroupAsync(run, volumes, shared, cancellation).ConfigureAwait(false);
                        return;
                    }

                    VolumeName wanted = VolumeName.Parse(
                        run.Get(name) ?? throw new OperatorException("name a volume, or a namespace with --namespace.")
                    );
                    VolumeInfo info = await volumes.GetAsync(wanted, cancellation).ConfigureAwait(false);
                    if (options.Any(run.Has) || Promises(run))
                    {
                        await ChangeAsync(run, volumes, info, cancellation).ConfigureAwait(false);
                        Print(run, await volumes.GetAsync(wanted, cancellation).ConfigureAwait(false), []);
                        return;
                    }

                    var request = new Contracts.ListVolumeTrafficRequest { Pool = wanted.Pool };
                    Contracts.VolumeTrafficList all = await run.CallAsync(
                        (services, caller) => services.VolumeUsage.ListTrafficAsync(request, caller, cancellation),
                        cancellation
                    );
                    Print(run, info, [.. all.Volumes.Where(one => one.Volume.Split('@')[0] == info.Name.ToString())]);
                }));

        static bool Promises(Invocation run) =>
            run.Has(VolumeGuaranteeOptions.Least) || run.Get(VolumeGuaranteeOptions.Measure);

        async Task ChangeAsync(Invocation run, VolumeStore volumes, VolumeInfo info, CancellationToken cancellation)
        {
            long least = VolumeGuaranteeOptions.Wanted(run) ?? info.GuaranteedOperations;
            if (Change(run, info.Limits)[LimitKind.Operations] is { IsSet: true } most && most.PerSecond < least)
            {
                throw new OperatorException($"a limit of {most.PerSecond} is below the guarantee of {least}.");
            }

            await VolumeGuaranteeOptions.ApplyAsync(run, volumes, info, cancellation).ConfigureAwait(false);
            if (options.Any(run.Has))
            {
                await volumes
                    .Settings.ChangeLimitsAsync(info.Name, before => Change(run, before), cancellation)
                    .ConfigureAwait(false);
            }
        }

        async Task RunForGroupAsync(Invocation run, VolumeStore volumes, string shared, CancellationToken cancellation)
        {
            if (Promises(run))
            {
                throw new OperatorException("guarantees are given to volumes, not to namespaces.");
            }

            if (run.Get(name) is not null)
            {
                throw new OperatorException("name a volume or a namespace, not both.");
            }

            VolumeNamespace wanted = VolumeNamespaceCommands.Parse(shared);
            VolumeLimits limits = options.Any(run.Has)
                ? await volumes
                    .Namespaces.ChangeGroupLimitsAsync(
                        wanted.Pool,
                        wanted.Name,
                        before => Change(run, before),
                        cancellation
                    )
                    .ConfigureAwait(false)
                : (
                    await volumes
                        .Namespaces.GetNamespaceAsync(wanted.Pool, wanted.Name, cancellation)
                        .ConfigureAwait(false)
                ).Limits;
            if (run.Json)
            {
                Console.Out.WriteLine(
                    MessageJson.Write(writer =>
                    {
                        writer.WriteStartObject();
                        writer.WriteString("namespace", wanted.ToString());
                        Write(writer, limits);
                        writer.WriteEndObject();
                    })
                );
            }
            else
            {
                run.Out.WriteLine($"all volumes of {wanted} together: {Describe(limits)}");
            }
        }

        VolumeLimits Change(Invocation run, VolumeLimits limits)
        {
            limits = run.Get(unlimited) ? VolumeLimits.None : limits;
            foreach ((Limit limit, Option<string?> rate) in s_limits.Zip(rates))
            {
                if (run.Get(rate) is { } text)
                {
                    limits = limits.With(limit.Kind, Parse(text, limit.CountsBytes));
                }
            }

            return run.Get(size) is { } bytes
                ? limits.WithOperationBytes(bytes == NoLimit ? 0 : Amount.ParseBytes(bytes))
                : limits;
        }
    }

    /// <summary>Reads RATE, RATE:BURST, RATE:BURST:TIME or 'none'.</summary>
    /// <exception cref="OperatorException">It is none of these.</exception>
    internal static RateLimit Parse(string text, bool bytes)
    {
        if (text == NoLimit)
        {
            return default;
        }

        string[] parts = text.Split(':');
        if (parts.Length > 3)
        {
            throw new OperatorException($"'{text}' is no limit; write for example 2000 or 2000:8000:60s.");
        }

        long rate = Number(parts[0]);
        if (rate == 0)
        {
            throw new OperatorException($"a limit of 0 would stop the volume; '{NoLimit}' lifts a limit.");
        }

        return parts.Length == 1
            ? new RateLimit(rate)
            : new RateLimit(
                rate,
                Number(parts[1]),
                parts.Length < 3
                    ? TimeSpan.FromSeconds(1)
                    : Durations.Parse(parts[2], TimeSpan.FromMilliseconds(100), RateLimit.LongestBurst)
            );

        long Number(string part) =>
            bytes ? Amount.ParseBytes(part)
            : long.TryParse(part, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number
            : throw new OperatorException($"'{part}' is no number of operations; write for example 2000.");
    }

    private static void Print(Invocation run, VolumeInfo volume, List<Contracts.VolumeTraffic> activity)
    {
        if (run.Json)
        {
            Console.Out.WriteLine(
                MessageJson.Write(writer =>
                {
                    writer.WriteStartObject();
                    writer.WriteString("volume", volume.Name.ToString());
                    Write(writer, volume.Limits);
                    writer.WriteNumber("min_iops", volume.GuaranteedOperations);
                    writer.WriteStartArray("activity");
                    activity.ForEach(one => MessageJson.WriteMessage(writer, one));
                    writer.WriteEndArray();
                    writer.WriteEndObject();
                })
            );
            return;
        }

        run.Out.WriteLine($"volume {volume.Name}: {Describe(volume.Limits)}");
        if (volume.GuaranteedOperations > 0)
        {
            run.Out.WriteLine($"  {"min-iops:", -17}{Amount.Count(volume.GuaranteedOperations)}/s are guaranteed");
        }

        if (activity.Count > 0)
        {
            run.Out.Write(Volumes.VolumeTopCommand.Table(activity));
        }
    }

    private static string Describe(VolumeLimits limits)
    {
        var text = new StringBuilder();
        foreach (Limit kind in s_limits)
        {
            if (limits[kind.Kind] is { IsSet: true } limit)
            {
                text.Append(CultureInfo.InvariantCulture, $"\n  {kind.Name + ":", -17}{Rate(limit.PerSecond)}");
                text.Append(
                    limit.Burst == 0
                        ? ""
                        : $", {Rate(limit.Burst)} for up to {limit.BurstLength.TotalSeconds:0.#} s after a quiet time"
                );
            }

            string Rate(long rate) => kind.CountsBytes ? $"{Amount.Bytes(rate)}/s" : $"{Amount.Count(rate)}/s";
        }

        if (limits.OperationBytes > 0)
        {
            text.Append(
                CultureInfo.InvariantCulture,
                $"\n  {"iops-size:", -17}{Amount.Bytes(limits.OperationBytes)}: larger requests count as several"
            );
        }

        return text.Length == 0 ? "no limits" : text.ToString();
    }

    private static void Write(Utf8JsonWriter writer, VolumeLimits limits)
    {
        writer.WriteStartObject("limits");
        foreach (Limit kind in s_limits)
        {
            if (limits[kind.Kind] is { IsSet: true } limit)
            {
                writer.WriteStartObject(kind.Name.Replace('-', '_'));
                writer.WriteNumber("per_second", limit.PerSecond);
                writer.WriteNumber("burst", limit.Burst);
                writer.WriteNumber("burst_seconds", limit.BurstLength.TotalSeconds);
                writer.WriteEndObject();
            }
        }

        writer.WriteEndObject();
        writer.WriteNumber("iops_size", limits.OperationBytes);
    }

    private sealed record Limit(LimitKind Kind, string Name, string What)
    {
        public bool CountsBytes => Kind >= LimitKind.Bytes;
    }
}
