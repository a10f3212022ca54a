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
    // Current_Pending_ECC_Cnt is left out, because it changes between 0 and 1 on sound disks.
    private static readonly (string[] Names, long Least, string Meaning)[] s_ataCounters =
    [
        (["Current_Pending_Sector", "Pending_Sector_Count"], 1, "sectors that cannot be read"),
        (
            ["Offline_Uncorrectable", "Offline_UErr_Media_Scan", "Uncorrectable_Sector_Ct", "Uncor_Read_Error_Ct"],
            1,
            "sectors that its own scan could not read"
        ),
        (["Reallocated_Sector_Ct"], ManyReplacedSectors, "replaced sectors"),
        (
            [
                "Reallocate_NAND_Blk_Cnt",
                "Reallocated_Block_Count",
                "Realloc_Flash_Blocks_Ct",
                "Retired_Block_Count",
                "New_Bad_Blk_Count",
                "New_Bad_Block_Count",
            ],
            ManyReplacedSectors,
            "replaced blocks"
        ),
        (
            [
                "Reported_Uncorrect",
                "Reported_Uncorr_Errors",
                "Reported_UE_Counts",
                "Uncorrectable_Error_Cnt",
                "Uncorrectable_Err_Ct",
                "Uncorrectable_ECC_Ct",
                "Uncorrectable_ECC_Cnt",
                "Uncorrectable_Sectors",
                "Total_Unc_Read_Failures",
            ],
            ManyUncorrectedErrors,
            "uncorrected errors"
        ),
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
            .. HasFailedSelfTest(root) ? ["a self-test has failed"] : Array.Empty<string>(),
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

            foreach ((_, long least, string meaning) in s_ataCounters.Where(counter => counter.Names.Contains(name)))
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

    // A failure counts until a later long test has passed, because a short one does not read the whole disk. smartctl
    // follows that rule for ATA, and sets a bit of its exit status. For SCSI that bit also counts outdated failures.
    private static bool HasFailedSelfTest(JsonElement root)
    {
        const long SelfTestErrors = 1 << 7;
        (bool HasFailed, bool IsLongPass)[] newestFirst =
        [
            .. AtaSelfTests(root),
            .. ScsiSelfTests(root),
            .. NvmeSelfTests(root),
        ];
        return newestFirst.TakeWhile(test => !test.IsLongPass).Any(test => test.HasFailed)
            || (
                !ScsiSelfTests(root).Any()
                && !NvmeSelfTests(root).Any()
                && (root.At("smartctl").At("exit_status").Number() & SelfTestErrors) > 0
            );
    }

    private static IEnumerable<(bool HasFailed, bool IsLongPass)> AtaSelfTests(JsonElement root) =>
        from log in (string[])["extended", "standard"]
        from test in root.At("ata_smart_self_test_log").At(log).At("table").Items()
        let passed = test.At("status").At("passed").ValueKind
        select (
            passed == JsonValueKind.False,
            passed == JsonValueKind.True && test.CodeOf("status") == 0 && (test.CodeOf("type") & 0x7f) == 2
        );

    private static IEnumerable<(bool HasFailed, bool IsLongPass)> ScsiSelfTests(JsonElement root) =>
        from index in Enumerable.Range(0, 20)
        let test = root.At($"scsi_self_test_{index}")
        let result = test.CodeOf("result")
        where result is not null
        select (result is >= 3 and <= 7, result == 0 && test.CodeOf("code") is 2 or 6);

    private static IEnumerable<(bool HasFailed, bool IsLongPass)> NvmeSelfTests(JsonElement root) =>
        from test in root.At("nvme_self_test_log").At("table").Items()
        let result = test.CodeOf("self_test_result")
        select (result is >= 5 and <= 7, result == 0 && test.CodeOf("self_test_code") == 2);

    private static long? CodeOf(this JsonElement parent, string name) => parent.At(name).At("value").Number();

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
