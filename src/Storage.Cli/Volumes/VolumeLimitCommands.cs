using System.CommandLine;
using System.Globalization;
using System.Text;
using Google.Protobuf.Reflection;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Contracts;

namespace Storage.Cli.Volumes;

/// <summary><c>volume qos</c>: how fast a volume's clients may be.</summary>
internal static class VolumeLimitCommands
{
    private const string NoLimit = Services.RateText.None;

    private static readonly Limit[] s_limits =
    [
        new(Rates.IopsFieldNumber, "iops", "Reads and writes a second"),
        new(Rates.ReadIopsFieldNumber, "read-iops", "Reads a second"),
        new(Rates.WriteIopsFieldNumber, "write-iops", "Writes a second"),
        new(Rates.BandwidthFieldNumber, "bandwidth", "Bytes read and written a second"),
        new(Rates.ReadBandwidthFieldNumber, "read-bandwidth", "Bytes read a second"),
        new(Rates.WriteBandwidthFieldNumber, "write-bandwidth", "Bytes written a second"),
    ];

    private static readonly Argument<string?> s_volume = new("VOLUME")
    {
        Description = "NAME, POOL/NAME for another pool than 'volumes', or POOL/NAMESPACE/NAME.",
        DefaultValueFactory = _ => null,
    };

    private static readonly Option<string?> s_namespace = new("--namespace")
    {
        Description = "The limits of all volumes of a namespace together, at each gateway.",
        HelpName = "POOL/NAMESPACE",
    };

    private static readonly Option<string?> s_least = new("--min-iops")
    {
        Description = "Operations of up to 16 KiB a second for which the pool's other volumes give way, or 'none'.",
        HelpName = "RATE",
    };

    private static readonly Option<bool> s_measure = new("--measure")
    {
        Description = "Measure anew what the volume's pool can promise; loads it for 5 seconds.",
    };

    private static readonly Option<string?> s_size = new("--iops-size")
    {
        Description = $"A request above this size counts as several; '{NoLimit}': each counts as one.",
        HelpName = "SIZE",
    };

    private static readonly Option<bool> s_unlimited = new("--unlimited")
    {
        Description = "Lift all limits that are not given.",
    };

    private static readonly Option[] s_limitOptions = [.. s_limits.Select(limit => limit.Option), s_size, s_unlimited];

    public static Verb Build()
    {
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
            s_volume,
            s_namespace,
            s_least,
            s_measure,
        };
        Array.ForEach(s_limitOptions, verb.Add);
        return verb.Does(
            (run, cancellation) =>
                run.Get(s_namespace) is { } name
                    ? RunForNamespaceAsync(run, name, cancellation)
                    : RunForVolumeAsync(run, cancellation)
        );
    }

    private static bool NamesGuarantee(Invocation run) => run.Has(s_least) || run.Get(s_measure);

    private static async Task RunForVolumeAsync(Invocation run, CancellationToken cancellation)
    {
        var request = new SetVolumeQosRequest
        {
            Volume = run.Get(s_volume)
                ?? throw new OperatorException("name a volume, or a namespace with --namespace."),
            Limits = RatesOf(run),
            Unlimited = run.Get(s_unlimited),
            Measure = run.Get(s_measure),
        };
        if (OperationSizeOf(run) is { } bytes)
        {
            request.IopsSize = bytes;
        }

        if (run.Get(s_least) is { } text)
        {
            request.MinIops = text == NoLimit ? 0 : Amount.ParseCount(text, "operations");
        }

        VolumeQos qos = await run.CallAsync(
            (services, caller) =>
                s_limitOptions.Any(run.Has) || NamesGuarantee(run)
                    ? services.Qos.SetAsync(request, caller with { Warn = Console.Error.WriteLine }, cancellation)
                    : services.Qos.GetAsync(new() { Volume = request.Volume, Activity = true }, caller, cancellation),
            cancellation
        );
        run.Print(qos, console =>
        {
            console.WriteLine($"volume {qos.Volume}: {Describe(qos.Limits, qos.IopsSize)}");
            if (qos.MinIops > 0)
            {
                console.WriteLine($"  {"min-iops:", -17}{Amount.Count(qos.MinIops)}/s are guaranteed");
            }

            if (qos.Activity.Count > 0)
            {
                console.Write(VolumeTopCommand.Table(qos.Activity));
            }
        });
    }

    private static async Task RunForNamespaceAsync(Invocation run, string name, CancellationToken cancellation)
    {
        if (NamesGuarantee(run))
        {
            throw new OperatorException("guarantees are given to volumes, not to namespaces.");
        }

        if (run.Get(s_volume) is not null)
        {
            throw new OperatorException("name a volume or a namespace, not both.");
        }

        var request = new SetNamespaceQosRequest
        {
            Namespace = name,
            Limits = RatesOf(run),
            Unlimited = run.Get(s_unlimited),
        };
        if (OperationSizeOf(run) is { } bytes)
        {
            request.IopsSize = bytes;
        }

        NamespaceQos qos = await run.CallAsync(
            (services, caller) =>
                s_limitOptions.Any(run.Has)
                    ? services.Qos.SetOfNamespaceAsync(request, caller, cancellation)
                    : services.Qos.GetOfNamespaceAsync(new() { Namespace = name }, caller, cancellation),
            cancellation
        );
        run.Print(qos, $"all volumes of {qos.Namespace} together: {Describe(qos.Limits, qos.IopsSize)}");
    }

    private static long? OperationSizeOf(Invocation run) =>
        run.Get(s_size) switch
        {
            null => null,
            NoLimit => 0,
            string text => Amount.ParseBytes(text, ServiceCalls.Warn, isUsuallySmall: true),
        };

    // Null if the command line gives no rate.
    private static Rates? RatesOf(Invocation run)
    {
        Rates? rates = null;
        foreach (Limit limit in s_limits)
        {
            if (run.Get(limit.Option) is { } text)
            {
                limit.Field.SetValue(
                    rates ??= new(),
                    Services.RateText.Parse(text, limit.CountsBytes, ServiceCalls.Warn)
                );
            }
        }

        return rates;
    }

    private static string Describe(Rates rates, long operationBytes)
    {
        var text = new StringBuilder();
        foreach (Limit limit in s_limits)
        {
            if (limit.Field.GetValue(rates) is Rate rate)
            {
                text.Append(CultureInfo.InvariantCulture, $"\n  {limit.Name + ":", -17}{Shown(rate.PerSecond)}");
                text.Append(
                    rate.Burst == 0
                        ? ""
                        : $", {Shown(rate.Burst)} for up to {rate.BurstSeconds:0.#} s after a quiet time"
                );
            }

            string Shown(long count) => limit.CountsBytes ? $"{Amount.Bytes(count)}/s" : $"{Amount.Count(count)}/s";
        }

        if (operationBytes > 0)
        {
            text.Append(
                CultureInfo.InvariantCulture,
                $"\n  {"iops-size:", -17}{Amount.Bytes(operationBytes)}: larger requests count as several"
            );
        }

        return text.Length == 0 ? "no limits" : text.ToString();
    }

    /// <summary>A field of <see cref="Rates"/>, and the option that sets it.</summary>
    private sealed record Limit(int FieldNumber, string Name, string What)
    {
        public Option<string?> Option { get; } =
            new("--" + Name)
            {
                Description = $"{What}: RATE, or RATE:BURST:TIME to allow more for a while, or '{NoLimit}'.",
                HelpName = "RATE",
            };

        public IFieldAccessor Field => Rates.Descriptor.FindFieldByNumber(FieldNumber).Accessor;

        public bool CountsBytes => FieldNumber >= Rates.BandwidthFieldNumber;
    }
}
