using System.Globalization;

namespace Storage.Iscsi;

/// <summary>Answers the operational keys that a host offers (RFC 7143 §13).</summary>
internal static class OperationalKeys
{
    public const string SegmentLength = "MaxRecvDataSegmentLength";
    public const string Reject = "Reject";
    public const string NotUnderstood = "NotUnderstood";

    private const int LongestBurst = 4 << 20;
    private const int LongestFirstBurst = 64 << 10;
    private const int LeastLength = 512,
        MostLength = (1 << 24) - 1;

    /// <summary>Settles one key.</summary>
    /// <returns>The answer; null for a declaration, which has none.</returns>
    public static string? Answer(SessionParameters agreed, string key, string offer) =>
        key switch
        {
            "HeaderDigest" => Choose(offer, ["CRC32C", "None"], choice => agreed.HasHeaderDigest = choice != "None"),
            "DataDigest" => Choose(offer, ["CRC32C", "None"], choice => agreed.HasDataDigest = choice != "None"),
            "InitialR2T" => Choose(offer, ["Yes", "No"], choice => agreed.InitialR2T = choice == "Yes"),
            "ImmediateData" => Choose(offer, ["Yes", "No"], choice => agreed.ImmediateData = choice == "Yes"),
            "MaxBurstLength" => Lower(offer, LeastLength, MostLength, LongestBurst, length => agreed.MaxBurst = length),
            "FirstBurstLength" => Lower(offer, LeastLength, MostLength, LongestFirstBurst, length =>
                agreed.FirstBurst = length
            ),
            SegmentLength => Lower(offer, LeastLength, MostLength, MostLength, length => agreed.HostSegment = length)
            == Reject
                ? Reject
                : null,
            "MaxConnections" or "MaxOutstandingR2T" => Lower(offer, 1, ushort.MaxValue, 1),
            "DefaultTime2Wait" => Lower(offer, 0, 3600, 3600),
            "DefaultTime2Retain" => Lower(offer, 0, 3600, 0),
            "ErrorRecoveryLevel" => Lower(offer, 0, 2, 0),
            "iSCSIProtocolLevel" => Lower(offer, 0, 31, 1),
            "TaskReporting" => Choose(offer, ["RFC3720"]),
            "DataPDUInOrder" or "DataSequenceInOrder" => offer is "Yes" or "No" ? "Yes" : Reject,
            "IFMarker" or "OFMarker" => "No",
            "IFMarkInt" or "OFMarkInt" => Reject,
            "InitiatorAlias" => null,
            _ => NotUnderstood,
        };

    // The host lists its values in the order of its preference.
    private static string Choose(string offer, string[] supported, Action<string>? take = null)
    {
        if (offer.Split(',').FirstOrDefault(supported.Contains) is not { } choice)
        {
            return Reject;
        }

        take?.Invoke(choice);
        return choice;
    }

    private static string Lower(string offer, int least, int most, int ours, Action<int>? take = null)
    {
        if (TextKeys.Number(offer) is not { } number || number < least || number > most)
        {
            return Reject;
        }

        int result = Math.Min((int)number, ours);
        take?.Invoke(result);
        return result.ToString(CultureInfo.InvariantCulture);
    }
}
