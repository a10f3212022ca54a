using System.Globalization;
using System.Text.Json;
using System.Text.RegularExpressions;
using Storage.Crush;
using Storage.Crush.Text;
using Storage.Tests.Kit.Tools;

namespace Storage.Tests.Kit.Crush;

/// <summary>The golden data under tests/vectors/crush, made with Ceph 16.2's own tools.</summary>
internal static partial class CrushVectors
{
    /// <summary>Other vectors of the same form may be put to the test by naming their directory here.</summary>
    private const string DirectoryVariable = "STORAGE_CRUSH_VECTORS";

    public static string Directory { get; } = Environment.GetEnvironmentVariable(DirectoryVariable) ?? SourceDirectory;

    /// <summary>The names of the maps that have mappings.</summary>
    public static IEnumerable<string> Names =>
        System
            .IO.Directory.GetFiles(Directory, "*.vectors.json")
            .Select(f => Path.GetFileName(f)[..^".vectors.json".Length])
            .Where(n => n != "osdmap")
            .Order(StringComparer.Ordinal);

    /// <summary>The names of all maps.</summary>
    public static IEnumerable<string> MapNames =>
        System
            .IO.Directory.GetFiles(Directory, "*.crush.txt")
            .Select(f => Path.GetFileName(f)[..^".crush.txt".Length])
            .Order(StringComparer.Ordinal);

    public static byte[] Binary(string name) =>
        File.ReadAllBytes(Path.Combine(Directory, name == "osdmap" ? "osdmap.crush.bin" : name + ".bin"));

    public static string Text(string name) => File.ReadAllText(Path.Combine(Directory, name + ".crush.txt"));

    public static JsonElement Json(string file)
    {
        using FileStream stream = File.OpenRead(Path.Combine(Directory, file));
        return JsonDocument.Parse(stream).RootElement;
    }

    public static CrushMap Map(string name) => CrushMap.Decode(Binary(name));

    public static uint[] Integers(JsonElement array) => [.. array.EnumerateArray().Select(v => v.GetUInt32())];

    public static string SourceDirectory => Checkout.PathOf("tests/vectors/crush");

    /// <summary>A text map of ours with its weights as Ceph 16.2 writes them: in three decimals.</summary>
    public static string WithThreeDecimals(string text) =>
        FiveDecimals()
            .Replace(text, match =>
            {
                decimal weight = FixedPoint.Parse(match.Value)!.Value / 65536m;
                return Math.Round(weight, 3).ToString("F3", CultureInfo.InvariantCulture);
            });

    [GeneratedRegex(@"\b\d+\.\d{5}\b")]
    private static partial Regex FiveDecimals();
}
