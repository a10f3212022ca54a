using System.Buffers.Binary;
using Storage.Crush;
using Storage.Crush.Editing;
using Storage.Tests.Kit.Crush;
using Xunit;

namespace Storage.Crush.Tests;

/// <summary>What releases of Ceph from 19 on add to maps, and how they spell what others have too.</summary>
public class CrushReleaseTests
{
    private const string Hosts = """
        device 0 osd.0
        device 1 osd.1
        type 0 osd
        type 1 host
        host a {
            id -1
            alg straw2
            item osd.0 weight 1.00000
            item osd.1 weight 1.00000
        }
        """;

    [Theory]
    [InlineData(100, 100)]
    [InlineData(7, 0)]
    public void Two_more_tunables_at_the_end_of_a_binary_map_are_kept(int descents, int collisionTries)
    {
        byte[] newer = [.. CrushVectors.Binary("s07_class_host6x6"), .. Word(descents), .. Word(collisionTries)];
        CrushMap map = CrushMap.Decode(newer);
        Assert.Equal((descents, collisionTries), (map.Tunables.MsrDescents, map.Tunables.MsrCollisionTries));
        Assert.Equal(newer, map.Encode());
        Assert.Equal(newer, new CrushMapBuilder(map).Build().Encode());
        Assert.Throws<CrushFormatException>(() => CrushMap.Decode(newer.AsSpan(0, newer.Length - 4)));
        Assert.Throws<CrushFormatException>(() => CrushMap.Decode([.. newer, 0]));
    }

    [Fact]
    public void The_text_names_those_tunables_where_they_are_not_the_usual_ones()
    {
        CrushMap usual = CrushMap.Decode([.. CrushVectors.Binary("s01_flat10"), .. Word(100), .. Word(100)]);
        Assert.DoesNotContain("msr", usual.DecompileText(), StringComparison.Ordinal);

        CrushMap other = CrushMap.CompileText("tunable msr_descents 7\n" + Hosts);
        Assert.Contains("tunable msr_descents 7\n", other.DecompileText(), StringComparison.Ordinal);
        CrushTunables kept = CrushMap.Decode(other.Encode()).Tunables;
        Assert.Equal((7, 100), (kept.MsrDescents, kept.MsrCollisionTries));
    }

    [Theory]
    [InlineData("type msr_indep step take a step choosemsr 2 type osd step emit")]
    [InlineData("type replicated step set_msr_descents 3 step take a step emit")]
    [InlineData("type replicated step take a step choosemsr 2 type osd step emit")]
    public void A_text_map_with_an_MSR_rule_is_refused_by_name(string rule)
    {
        CrushFormatException e = Assert.Throws<CrushFormatException>(() =>
            CrushMap.CompileText($"{Hosts}\nrule r {{ id 0 {rule} }}")
        );
        Assert.Contains("MSR rules", e.Message, StringComparison.Ordinal);
        Assert.Equal(11, e.Line);
    }

    // A rule's header begins with ruleset, type, smallest and largest size; its steps are three words each.
    [Theory]
    [InlineData(4, 2)]
    [InlineData(5, 2)]
    [InlineData(1, 16)]
    public void A_binary_map_with_an_MSR_rule_is_refused_by_name(byte type, byte step)
    {
        string text =
            Hosts
            + "\nrule twice_a_host { id 0 type replicated min_size 3 max_size 77 "
            + "step take a step choose firstn 0 type osd step emit }";
        byte[] bytes = CrushMap.CompileText(text).Encode();
        int at = bytes.AsSpan().IndexOf("\0\u0001\u0003M"u8);
        Assert.Equal(2, bytes[at + 16]);
        bytes[at + 1] = type;
        bytes[at + 16] = step;
        CrushFormatException e = Assert.Throws<CrushFormatException>(() => CrushMap.Decode(bytes));
        Assert.Contains("rule 0 ('twice_a_host'): MSR rules", e.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("18446744073709551615")]
    [InlineData("-1")]
    public void The_weight_set_for_all_pools_is_read_in_both_spellings_and_written_as_crushtool_reads_it(string id)
    {
        string weights = "{ { bucket_id -1 weight_set [ [ 0.50000 2.00000 ] ] } }";
        CrushMap map = CrushMap.CompileText($"{Hosts}\nchoose_args {id} {weights}");
        Assert.Equal([CrushMap.DefaultChooseArgs], map.ChooseArgsIds);
        Assert.Equal(
            [0x8000u, 0x20000u],
            map.GetChooseArgument(CrushMap.DefaultChooseArgs, -1)!.WeightsAt(0).ToArray()
        );
        Assert.Contains("\nchoose_args 18446744073709551615 {\n", map.DecompileText(), StringComparison.Ordinal);
        Assert.Equal(map.Encode(), CrushMap.CompileText(map.DecompileText()).Encode());

        CrushFormatException e = Assert.Throws<CrushFormatException>(() =>
            CrushMap.CompileText($"{Hosts}\nchoose_args -1 {weights}\nchoose_args {ulong.MaxValue} {weights}")
        );
        Assert.Contains("stand here twice", e.Message, StringComparison.Ordinal);
    }

    private static byte[] Word(int value)
    {
        var word = new byte[4];
        BinaryPrimitives.WriteInt32LittleEndian(word, value);
        return word;
    }
}
