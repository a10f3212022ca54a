using Rate = Storage.Contracts.Rate;

namespace Storage.Csi.Controllers;

/// <summary>The parameters of a volume attributes class. The specification forbids changes because a key is absent, so
/// a limit is lifted by the value 0.</summary>
/// <param name="Qos">The changes of limits and guarantee, without a volume; null for none.</param>
/// <param name="Tier">The wish for a tier; null if it stays.</param>
internal sealed record MutableParameters(Contracts.SetVolumeQosRequest? Qos, string? Tier)
{
    private const long Highest = 1L << 50;

    private static readonly string[] s_ofQos =
    [
        "iopsLimit",
        "readIopsLimit",
        "writeIopsLimit",
        "bandwidthLimit",
        "readBandwidthLimit",
        "writeBandwidthLimit",
        "iopsGuarantee",
    ];

    public bool IsEmpty => Qos is null && Tier is null;

    /// <exception cref="RpcException">A key is unknown, or a value is not valid.</exception>
    public static MutableParameters Parse(IDictionary<string, string> parameters, Action<string>? warn = null)
    {
        ClassParameters.RefuseUnknown(parameters, [.. s_ofQos, "tier"]);
        var qos = new Contracts.SetVolumeQosRequest
        {
            Limits = new()
            {
                Iops = RateOf("iopsLimit"),
                ReadIops = RateOf("readIopsLimit"),
                WriteIops = RateOf("writeIopsLimit"),
                Bandwidth = RateOf("bandwidthLimit", isBytes: true),
                ReadBandwidth = RateOf("readBandwidthLimit", isBytes: true),
                WriteBandwidth = RateOf("writeBandwidthLimit", isBytes: true),
            },
        };
        if (RateOf("iopsGuarantee") is { } guarantee)
        {
            qos.MinIops = guarantee.PerSecond;
        }

        return new(s_ofQos.Any(parameters.ContainsKey) ? qos : null, ClassParameters.TierOf(parameters));

        Rate? RateOf(string key, bool isBytes = false) =>
            !parameters.TryGetValue(key, out string? text) ? null
            : ClassParameters.Read<long>(key, text, isBytes ? BytesOf : CountOf) is <= Highest and long number
                ? new Rate { PerSecond = number }
            : throw ClassParameters.Wrong(key, text, $"write at most {Highest}, or 0 for no limit");

        long BytesOf(string text) => ByteRates.ParseForKubernetes(text, warn);

        static long CountOf(string text) => Amount.ParseCount(text, "operations");
    }

    /// <summary>Refuses if the driver's identity may not make these changes in a pool.</summary>
    public async Task RequireRightsAsync(ControllerCall call, string pool)
    {
        try
        {
            if (Qos is not null)
            {
                await call.RequireAsync(new Place(pool, null));
            }
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotPermitted)
        {
            throw CsiErrors.Of(
                StatusCode.PermissionDenied,
                $"limits and guarantees affect all tenants of pool {pool}, so {e.Message}"
            );
        }
    }

    /// <summary>Changes a volume; may be repeated.</summary>
    public async Task ApplyAsync(ControllerCall call, VolumeId volume)
    {
        if (Qos?.Clone() is { } qos)
        {
            qos.Volume = volume.Reference;
            await call.Services.Qos.SetAsync(qos, call.Caller, call.Cancellation);
        }

        if (Tier is not null)
        {
            await call.Services.Wishes.SetOfVolumeAsync(
                new() { Volume = volume.Reference, Tier = Tier },
                call.Caller,
                call.Cancellation
            );
        }
    }
}
