using System.Globalization;
using Storage.Crush;
using Storage.Crush.Text;
using Xunit;

namespace Storage.Crush.Tests;

/// <summary>Weights in text: 16.16 fixed point in five decimals, there and back.</summary>
public class CrushWeightTests
{
    [Fact]
    public void Every_weight_comes_back_from_its_text()
    {
        var random = new Random(20);
        for (uint weight = 0; weight < 70_000; weight++)
        {
            Check(weight);
            Check(uint.MaxValue - weight);
            Check((1u << 24) - 35_000 + weight);
            Check((uint)random.NextInt64(1L << random.Next(17, 33)));
        }

        static void Check(uint weight)
        {
            string text = FixedPoint.Format(weight);
            Assert.Equal(6, text.Length - text.IndexOf('.', StringComparison.Ordinal));
            Assert.Equal(weight, FixedPoint.Parse(text));
        }
    }

    // Crushtool (from 17 on) prints a float with five decimals, reads a float, and cuts off what is below 1/65536.
    [Fact]
    public void What_crushtool_keeps_is_written_as_crushtool_writes_it()
    {
        var random = new Random(21);
        int kept = 0;
        for (int i = 0; i < 100_000; i++)
        {
            uint weight = (uint)random.NextInt64(1L << random.Next(1, 24));
            string text = Math.Round(weight / 65536m, 5).ToString("F5", CultureInfo.InvariantCulture);
            if ((uint)(float.Parse(text, CultureInfo.InvariantCulture) * 65536f) == weight)
            {
                kept++;
                Assert.Equal(text, FixedPoint.Format(weight));
            }
        }

        Assert.InRange(kept, 40_000, 90_000);
    }

    [Fact]
    public void Exporting_and_importing_a_map_changes_no_byte()
    {
        var random = new Random(22);
        CrushMap map = CrushMap.CreateFlat(6, 4);
        for (int device = 0; device < 24; device++)
        {
            double weight = Math.Pow(2, random.Next(-16, 12)) * (1 + random.NextDouble());
            map = map.WithReweightedItem($"osd.{device}", weight)
                .WithDeviceClass(device, device % 3 == 0 ? "ssd" : "hdd");
        }

        Assert.Equal(
            Convert.ToHexString(map.Encode()),
            Convert.ToHexString(CrushMap.CompileText(map.DecompileText()).Encode())
        );
    }

    [Fact]
    public void A_small_device_keeps_its_weight()
    {
        CrushMap map = CrushMap.CreateFlat(1, 1, 0.0004);
        Assert.Equal(26u, map.GetDeviceWeight(0));
        Assert.Equal(26u, CrushMap.CompileText(map.DecompileText()).GetDeviceWeight(0));
    }
}
