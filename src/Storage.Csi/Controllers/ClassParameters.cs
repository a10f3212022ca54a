using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>The parameters of a storage class.</summary>
/// <param name="Place">Where its volumes lie.</param>
/// <param name="Tier">Their wish for a tier; null for none.</param>
/// <param name="IsEncrypted">They are encrypted with the passphrase of the class's secret.</param>
/// <param name="FileSystem">The file system for capabilities that name none; null for the node's choice.</param>
/// <param name="Keep">How long a deleted volume stays in the trash, as it was typed; null if it is not given.</param>
internal sealed record ClassParameters(Place Place, string? Tier, bool IsEncrypted, string? FileSystem, string? Keep)
{
    /// <summary>What the keys begin with that Kubernetes adds.</summary>
    public const string OfKubernetes = "csi.storage.k8s.io/";

    /// <exception cref="RpcException">A key is unknown, or a value is not valid.</exception>
    public static ClassParameters Parse(IDictionary<string, string> parameters, CsiOptions options)
    {
        RefuseUnknown(parameters, "pool", "namespace", "tier", CsiKeys.Encrypted, CsiKeys.FileSystem, "keep");
        string pool = NameOf(parameters, "pool") ?? options.Pool;
        return new(
            new Place(pool, NameOf(parameters, "namespace") ?? (pool == options.Pool ? options.Namespace : null)),
            TierOf(parameters),
            Choice(parameters, CsiKeys.Encrypted, "true", "false") == "true",
            Choice(parameters, CsiKeys.FileSystem, VolumeAccess.Ext4, VolumeAccess.Xfs),
            parameters.TryGetValue("keep", out string? keep) ? keep : null
        );
    }

    /// <summary>Refuses every key but some, and those of Kubernetes.</summary>
    public static void RefuseUnknown(IDictionary<string, string> parameters, params string[] known)
    {
        if (
            parameters
                .Keys.Except(known)
                .FirstOrDefault(key => !key.StartsWith(OfKubernetes, StringComparison.Ordinal)) is
            { } unknown
        )
        {
            throw CsiErrors.Invalid(
                $"the parameter {CsiErrors.Quote(unknown)} is not known; this kind of class takes "
                    + (known.Length == 0 ? "none" : string.Join(", ", known))
            );
        }
    }

    public static string? TierOf(IDictionary<string, string> parameters) =>
        Choice(parameters, "tier", "auto", "fast", "slow");

    public static RpcException Wrong(string key, string value, string advice) =>
        CsiErrors.Invalid($"the parameter {key} is {CsiErrors.Quote(value)}: {advice}");

    /// <summary>Gives a parameter to one of the readers that commands use.</summary>
    /// <exception cref="RpcException">The reader has refused it.</exception>
    public static T Read<T>(string key, string value, Func<string, T> reader)
    {
        try
        {
            return reader(value);
        }
        catch (OperatorException e)
        {
            throw CsiErrors.Invalid($"the parameter {key}: {e.Message}");
        }
    }

    /// <summary>Reads <see cref="Keep"/>. Only a new volume needs it: a class cannot be edited, so a value that an
    /// older release has taken must not fail the calls about its volumes.</summary>
    /// <returns>Null if a deleted volume is removed at once.</returns>
    /// <exception cref="RpcException">It is no time, or can be read in two ways.</exception>
    public TimeSpan? ReadKeep(Action<string>? warn) =>
        Keep is not (null or "none")
        && Read("keep", Keep, text => Durations.ParseKept(text, warn)) is { Ticks: > 0 } time
            ? time
            : null;

    private static string? Choice(IDictionary<string, string> parameters, string key, params string[] choices) =>
        !parameters.TryGetValue(key, out string? value) || choices.Contains(value)
            ? value
            : throw Wrong(key, value, $"choose one of {string.Join(", ", choices)}");

    private static string? NameOf(IDictionary<string, string> parameters, string key) =>
        !parameters.TryGetValue(key, out string? value) || VolumeName.IsValidPart(value)
            ? value
            : throw Wrong(key, value!, $"a name has 1 to {VolumeName.LongestPart} letters, digits and '._-'");
}
