using Storage.Contracts;

namespace Storage.Services;

/// <summary>The words for a loss that commands and the dashboard share.</summary>
public static class LossText
{
    /// <summary>What to do after an I/O error.</summary>
    internal const string Advice = "If data is lost, 'storage lost ls' names the bytes to write again.";

    /// <summary>What the bytes belong to, as in <c>volume vm1</c>.</summary>
    public static string SubjectOf(Loss loss) =>
        loss.Kind switch
        {
            "volume" => $"volume {loss.Volume}",
            "bucket" => $"bucket {loss.Bucket}, key {loss.Key}"
                + (loss.VersionId.Length > 0 ? $", version {loss.VersionId}" : ""),
            "encryption_header" => $"the encryption header of volume {loss.Volume}",
            "object_map" => $"the object map of volume {loss.Volume} (run 'storage lost repair')",
            "outside_volume" => $"no data of volume {loss.Volume} (run 'storage lost repair')",
            _ => $"object {loss.Object} of pool {loss.Pool}",
        } + (loss.Removed ? " (in the trash, or kept for clones)" : "");

    /// <summary>The number of bytes, or a word if it is not known.</summary>
    public static string LengthOf(Loss loss) => loss.HasLength ? FormattableString.Invariant($"{loss.Length}") : "all";

    /// <summary>A sentence on what a list lacks; empty if it lacks nothing.</summary>
    public static string GapsOf(LossList list) =>
        list.IncompletePgs.Count == 0
            ? ""
            : $"These PGs did not answer, or have more than is listed: {string.Join(", ", list.IncompletePgs)}.";
}
