using System.Text.Json;
using Storage.Crush;
using Storage.Tests.Kit.Crush;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Crush.Tests;

public class CrushMappingTests
{
    public static TheoryData<string> Maps => [.. CrushVectors.Names];

    [Theory]
    [MemberData(nameof(Maps))]
    public void Binary_map_places_every_input_as_the_reference(string name) =>
        CheckMappings(CrushVectors.Map(name), CrushVectors.Json(name + ".vectors.json"), name);

    [Theory]
    [MemberData(nameof(Maps))]
    public void Text_map_compiles_to_the_same_placement(string name)
    {
        // The text rounds weights to three decimals, which may move a few inputs. So the map compiled from text gets
        // its exact weights back from the binary one; everything else must come from the text.
        CrushMap exact = CrushVectors.Map(name);
        CrushMap compiled = CrushMap.CompileText(CrushVectors.Text(name));
        if (!SameWeights(exact, compiled))
        {
            compiled = CrushMap.Decode(WithWeightsOf(exact, compiled));
        }

        Assert.Equal(Convert.ToHexString(exact.Encode()), Convert.ToHexString(compiled.Encode()));
        CheckMappings(compiled, CrushVectors.Json(name + ".vectors.json"), name);
    }

    // The digest is that of a mapper which makes every try, as release 1.5 does.
    [Fact]
    public void A_rule_that_asks_for_more_hosts_than_there_are_places_as_if_it_made_every_try()
    {
        var random = new Random(7);
        var placed = new List<int>();
        for (int round = 0; round < 40; round++)
        {
            CrushMap map = CrushMap.CreateDefault("osd");
            int hosts = random.Next(2, 8);
            for (int osd = 0; osd < 16; osd++)
            {
                int host = random.Next(hosts);
                (string, string)[] flat = [("host", $"host{host}"), ("root", "default")];
                map = map.WithDevice(
                    osd,
                    $"osd.{osd}",
                    random.Next(4),
                    osd % 3 == 0 ? "ssd" : "hdd",
                    round % 2 == 0 ? flat : [flat[0], ("rack", $"rack{host % 3}"), flat[1]]
                );
            }

            string? kind = round % 3 == 0 ? "ssd" : null;
            map = map.WithShardRule("shards", "default", "host", 2, kind)
                .WithReplicatedRule("copies", "default", "host", kind);
            uint[] weights = [.. Enumerable.Range(0, 16).Select(_ => random.Next(8) == 0 ? 0 : CrushMap.WeightOne)];
            for (uint x = 0; x < 20; x++)
            {
                int[] result = new int[6];
                placed.AddRange(result[..map.Map(map.FindRule(x % 2 == 0 ? "shards" : "copies"), x, result, weights)]);
            }
        }

        Assert.Equal(
            "D32DD971974EFBD9",
            Convert.ToHexString(System.Security.Cryptography.SHA256.HashData([.. placed.Select(osd => (byte)osd)]))[
                ..16
            ]
        );
    }

    [Fact]
    public void Unknown_rule_places_nothing()
    {
        CrushMap map = CrushVectors.Map("s01_flat10");
        Assert.Equal(0, map.Map(7, 1, new int[3], Full(map)));
        Assert.Equal(0, map.Map(-1, 1, new int[3], Full(map)));
    }

    [Fact]
    public void Mapping_allocates_nothing()
    {
        CrushMap map = CrushVectors.Map("s08_rack10x10x5_500");
        uint[] weights = Full(map);
        var result = new int[3];
        Allocations.AssertNone(() =>
        {
            for (uint x = 0; x < 1000; x++)
            {
                map.Map(0, x, result, weights);
            }
        });
    }

    [Fact]
    public void Devices_without_a_weight_are_out()
    {
        CrushMap map = CrushVectors.Map("s01_flat10");
        Span<int> result = stackalloc int[3];
        for (uint x = 0; x < 100; x++)
        {
            int count = map.Map(0, x, result, Full(map).AsSpan(0, 5));
            foreach (int device in result[..count])
            {
                Assert.InRange(device, 0, 4);
            }
        }
    }

    internal static uint[] Full(CrushMap map)
    {
        var weights = new uint[map.MaxDevices];
        Array.Fill(weights, CrushMap.WeightOne);
        return weights;
    }

    private static bool SameWeights(CrushMap a, CrushMap b) =>
        a.Buckets.All(bucket =>
            b.GetBucket(bucket.Id) is { } other && other.ItemWeights.SequenceEqual(bucket.ItemWeights)
        );

    private static byte[] WithWeightsOf(CrushMap exact, CrushMap compiled)
    {
        CrushMapData data = compiled.Data.Clone();
        foreach (CrushBucket bucket in compiled.Buckets)
        {
            CrushBucket source = exact.GetBucket(bucket.Id)!;
            Assert.Equal(source.Items.ToArray(), bucket.Items.ToArray());
            for (int i = 0; i < bucket.Size; i++)
            {
                Assert.InRange((double)bucket.ItemWeights[i] - source.ItemWeights[i], -40, 40);
            }

            data.Buckets[~bucket.Id] = CrushBucket.Create(
                bucket.Id,
                bucket.Type,
                bucket.Algorithm,
                source.Items,
                source.ItemWeights,
                compiled.Tunables.StrawCalcVersion
            );
        }

        return new CrushMap(data).Encode();
    }

    private static void CheckMappings(CrushMap map, JsonElement vectors, string name)
    {
        foreach (JsonElement testCase in vectors.GetProperty("cases").EnumerateArray())
        {
            int rule = testCase.GetProperty("rule").GetInt32();
            int size = testCase.GetProperty("num_rep").GetInt32();
            uint[] weights = CrushVectors.Integers(testCase.GetProperty("weights_16_16"));
            JsonElement pool = testCase.GetProperty("pool");
            uint x = testCase.GetProperty("min_x").GetUInt32();
            var result = new int[size];
            foreach (JsonElement expected in testCase.GetProperty("mappings").EnumerateArray())
            {
                uint input = pool.ValueKind == JsonValueKind.Null ? x : CrushHash.Hash2(x, pool.GetUInt32());
                int count = map.Map(rule, input, result, weights, 0);
                int[] want = [.. expected.EnumerateArray().Select(v => v.GetInt32())];
                Assert.True(
                    result.AsSpan(0, count).SequenceEqual(want),
                    $"{name} rule {rule} x {x}: [{string.Join(',', result.Take(count))}] instead of "
                        + $"[{string.Join(',', want)}]"
                );
                x++;
            }
        }
    }
}
