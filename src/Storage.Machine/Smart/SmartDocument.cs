using System.Globalization;
using System.Text.Json;
using Storage.Messaging;

namespace Storage.Machine.Smart;

/// <summary>Judges a disk by what <c>smartctl --json --all</c> prints for it: ATA, SCSI or NVMe.</summary>
internal static class SmartDocument
{
    // Sound disks collect a few of these over the years, and the counters never fall.
    private const long ManyReplacedSectors = 100;
    private const long ManyUncorrectedErrors = 10;
    private const long WornPercent = 95;

    // By smartctl's names, which follow its list of drives: vendors give the same number different meanings.
    private static readonly (string Name, long Least, string Meaning)[] s_ataCounters =
    [
        ("Current_Pending_Sector", 1, "sectors that cannot be read"),
        ("Offline_Uncorrectable", 1, "sectors that its own scan could not read"),
        ("Reallocated_Sector_Ct", ManyReplacedSectors, "replaced sectors"),
        ("Reported_Uncorrect", ManyUncorrectedErrors, "uncorrected errors"),
        ("Uncorrectable_Error_Cnt", ManyUncorrectedErrors, "uncorrected errors"),
    ];

    // The bits of the critical warning in the NVMe health log, from bit 0 on.
    private static readonly string[] s_nvmeWarnings =
    [
        "its spare blocks run out",
        "its temperature is beyond its limits",
        "its reliability is degraded",
        "it has become read-only",
        "its protection against power loss has failed",
    ];

    /// <summary>Judges a document; whatever is no such document gives <see cref="DiskCondition.Unknown"/>.</summary>
    public static DiskHealth Judge(string device, ReadOnlyMemory<byte> document)
    {
        try
        {
            using JsonDocument json = JsonDocument.Parse(document);
            return Judge(device, json.RootElement);
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException) // the latter: text that is no UTF-8
        {
            return new DiskHealth(device, DiskCondition.Unknown, "smartctl printed no JSON; version 7 is needed");
        }
    }

    private static DiskHealth Judge(string device, JsonElement root)
    {
        JsonElement nvme = root.At("nvme_smart_health_information_log");
        JsonValueKind passed = root.At("smart_status").At("passed").ValueKind;
        long? wear = nvme.At("percentage_used").Number()
            ?? root.At("scsi_percentage_used_endurance_indicator").Number()
            ?? AtaWear(root);
        string[] problems =
        [
            .. passed == JsonValueKind.False ? ["its self-assessment has failed"] : Array.Empty<string>(),
            .. AtaProblems(root),
            .. ScsiProblems(root),
            .. NvmeProblems(nvme),
            .. Counted(wear, WornPercent, "% of its rated writes used"),
        ];
        (DiskCondition condition, string detail) =
            problems.Length > 0 ? (DiskCondition.Failing, string.Join(", ", problems))
            : passed == JsonValueKind.True ? (DiskCondition.Good, "")
            : (DiskCondition.Unknown, FirstMessage(root) ?? "the disk has no SMART data");
        return new DiskHealth(device, condition, detail)
        {
            Model = root.At("model_name").Text() ?? root.At("scsi_model_name").Text() ?? "",
            Serial = root.At("serial_number").Text() ?? "",
            Temperature = root.At("temperature").At("current").Number() is > 0 and <= 255 and var c ? (int)c : null,
            WearPercent = wear is >= 0 and var used ? (int)Math.Min(used, 255) : null,
        };
    }

    // The standard's "Percentage Used Endurance Indicator". The "endurance_used" of smartctl 7.5 is no substitute:
    // where this page is missing, it is a guess from an attribute whose direction differs between makers.
    private static long? AtaWear(JsonElement root) =>
        (
            from page in root.At("ata_device_statistics").At("pages").Items()
            where page.At("number").Number() == 7
            from entry in page.At("table").Items()
            where entry.At("offset").Number() == 8
            select entry.At("value").Number()
        ).FirstOrDefault();

    private static IEnumerable<string> AtaProblems(JsonElement root)
    {
        foreach (JsonElement attribute in root.At("ata_smart_attributes").At("table").Items())
        {
            string? name = attribute.At("name").Text();
            if (attribute.At("when_failed").Text() == "now")
            {
                yield return $"{name} is past the maker's threshold";
            }

            foreach ((_, long least, string meaning) in s_ataCounters.Where(counter => counter.Name == name))
            {
                // The raw value may pack several counters; its text begins with the one that the name means.
                string digits = string.Concat(
                    (attribute.At("raw").At("string").Text() ?? "").TakeWhile(char.IsAsciiDigit)
                );
                if (long.TryParse(digits, CultureInfo.InvariantCulture, out long count) && count >= least)
                {
                    yield return $"{count} {meaning}";
                }
            }
        }
    }

    private static IEnumerable<string> ScsiProblems(JsonElement root) =>
        [
            .. Counted(root.At("scsi_grown_defect_list").Number(), ManyReplacedSectors, "replaced sectors"),
            .. Counted(root.At("scsi_pending_defects").At("count").Number(), 1, "sectors that cannot be read"),
            .. ((string[])["read", "write", "verify"]).SelectMany(operation =>
                Counted(
                    root.At("scsi_error_counter_log").At(operation).At("total_uncorrected_errors").Number(),
                    ManyUncorrectedErrors,
                    $"uncorrected {operation} errors"
                )
            ),
        ];

    private static IEnumerable<string> NvmeProblems(JsonElement log)
    {
        long warning = log.At("critical_warning").Number() ?? 0;
        return s_nvmeWarnings
            .Where((_, bit) => (warning >> bit & 1) != 0)
            .Concat(Counted(log.At("media_errors").Number(), ManyUncorrectedErrors, "media errors"));
    }

    private static string[] Counted(long? count, long least, string what) => count >= least ? [$"{count} {what}"] : [];

    private static string? FirstMessage(JsonElement root) =>
        root.At("smartctl").At("messages").Items().Select(message => message.At("string").Text()).FirstOrDefault();

    // What is missing, or of another type than expected, reads as nothing.
    private static JsonElement At(this JsonElement parent, string name) =>
        parent.ValueKind == JsonValueKind.Object && parent.TryGetProperty(name, out JsonElement child)
            ? child
            : default;

    private static JsonElement[] Items(this JsonElement array) =>
        array.ValueKind == JsonValueKind.Array ? [.. array.EnumerateArray().Take(256)] : [];

    private static long? Number(this JsonElement value) =>
        value.ValueKind == JsonValueKind.Number && value.TryGetInt64(out long number) ? number : null;

    private static string? Text(this JsonElement value) =>
        value.ValueKind == JsonValueKind.String
            ? string.Concat(value.GetString()!.Take(120).Select(c => c is >= ' ' and <= '~' ? c : '?'))
            : null;
}
