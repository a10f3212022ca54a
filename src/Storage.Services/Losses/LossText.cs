using Storage.Contracts;

namespace Storage.Services;

/// <summary>The words for a loss that commands and the dashboard share.</summary>
public static class LossText
{
    /// <summary>The kind of a lost index shard.</summary>
    public const string BucketIndex = "bucket_index";

    /// <summary>The kind of a record of S3 that has no place left which is known to be up to date.</summary>
    public const string S3Record = "s3_record";

    /// <summary>What to do after an I/O error.</summary>
    internal const string Advice = "If data is lost, 'storage lost ls' names the bytes to write again.";

    /// <summary>What the bytes belong to, as in <c>volume vm1</c>.</summary>
    public static string SubjectOf(Loss loss) =>
        loss.Kind switch
        {
            "volume" => $"volume {loss.Volume}",
            "bucket" => $"bucket {loss.Bucket}, key {loss.Key}"
                + (loss.VersionId.Length > 0 ? $", version {loss.VersionId}" : ""),
            BucketIndex => $"the index of bucket {loss.Bucket}: {ShareOf(loss)}"
                + (loss.Keys.From.Length > 0 ? $" from '{loss.Keys.From}'" : "")
                + (loss.Keys.To.Length > 0 ? $" before '{loss.Keys.To}'" : ""),
            S3Record => loss.Bucket.Length > 0
                ? $"the record of bucket {loss.Bucket}"
                : $"the record {loss.Object} of S3",
            "encryption_header" => $"the encryption header of volume {loss.Volume}",
            "object_map" => $"the object map of volume {loss.Volume} (run 'storage lost repair')",
            "outside_volume" => $"no data of volume {loss.Volume} (run 'storage lost repair')",
            _ => $"object {loss.Object} of pool {loss.Pool}",
        } + (loss.Removed ? " (in the trash, or kept for clones)" : "");

    /// <summary>The same for those who may not see the keys of objects.</summary>
    public static string SubjectWithoutKeysOf(Loss loss) =>
        loss.Kind switch
        {
            "bucket" => $"bucket {loss.Bucket}",
            BucketIndex => $"the index of bucket {loss.Bucket}: {ShareOf(loss)}"
                + (loss.Keys.Ranges > 1 ? $" in range {loss.Keys.Range} of {loss.Keys.Ranges}" : ""),
            _ => SubjectOf(loss),
        };

    /// <summary>The command that accepts a loss, in a sentence, for each bucket and record that has one.</summary>
    public static IEnumerable<string> AdviceOf(LossList list) =>
        list
            .Losses.Where(loss => loss.Kind is BucketIndex or S3Record)
            .Select(loss => loss.Bucket.Length > 0 ? loss.Bucket : loss.Object)
            .Distinct()
            .Select(name =>
                $"To accept the loss of {name}, run: storage lost repair --accept '{name}' --yes-i-really-mean-it"
            );

    /// <summary>A line for each file of a share that has lost bytes, and for each notice about a share.</summary>
    public static IEnumerable<string> FilesOf(LossList list) =>
        list.Losses.SelectMany(loss =>
            loss.Files.Select(file =>
                    (file.Path.Length > 0 ? file.Path : $"file {file.Number}, which has no name,")
                    + FormattableString.Invariant($" lacks {file.Length} bytes at offset {file.Offset}")
                )
                .Concat(
                    loss.FilesNotice.Length == 0
                        ? []
                        : [FormattableString.Invariant($"at offset {loss.Offset}: {loss.FilesNotice}")]
                )
                .Select(line => $"share {loss.Volume}: {line}")
        );

    /// <summary>The number of bytes, or a word if it is not known.</summary>
    public static string LengthOf(Loss loss) => loss.HasLength ? FormattableString.Invariant($"{loss.Length}") : "all";

    /// <summary>A sentence on what a list lacks; empty if it lacks nothing.</summary>
    public static string GapsOf(LossList list) =>
        list.IncompletePgs.Count == 0
            ? ""
            : $"These PGs did not answer, or have more than is listed: {string.Join(", ", list.IncompletePgs)}.";

    // A shard's name ends with its number, or with that and its generation.
    private static string ShareOf(Loss loss) =>
        loss.Keys.Shards == 1 ? "all keys" : $"shard {loss.Object.Split('.')[2]}, with 1 in {loss.Keys.Shards} keys";
}
