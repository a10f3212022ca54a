namespace Storage.Targets.Tests.Iscsi;

/// <summary>Commands and parameter lists, written in hexadecimal as the standards and traces show them.</summary>
internal static class Cdbs
{
    public static byte[] TestUnitReady => new byte[6];

    public static byte[] ReportPortGroups => Hex("A3 0A 00000000 00001000 00 00");

    public static byte[] Hex(string digits) => Convert.FromHexString(digits.Replace(" ", ""));

    public static byte[] Read(long block, int count) => Hex($"88 00 {block:X16} {count:X8} 00 00");

    public static byte[] Write(long block, int count) => Hex($"8A 00 {block:X16} {count:X8} 00 00");

    public static byte[] Page(int code) => Hex($"12 01 {code:X2} 1000 00");

    public static byte[] Pattern(int length, int seed = 1)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    /// <summary>Runs PERSISTENT RESERVE OUT.</summary>
    public static string Reserve(this IscsiHost host, int action, int type, long key, long actionKey, int flags = 0) =>
        host.Run(
            Hex($"5F {action:X2} {type:X2} 0000 00000018 00"),
            data: Hex($"{key:X16} {actionKey:X16} 00000000 {flags:X2} 000000")
        ).Outcome;
}
