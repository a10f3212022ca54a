using Storage.Security.Nvme;
using Storage.Tests.Kit.Security;
using Xunit;

namespace Storage.Security.Tests;

/// <summary>The keys here were made by nvme-cli 2.13, and protect nothing.</summary>
public sealed class NvmeKeyTests
{
    private const string Host = "nqn.2014-08.org.example:host";
    private const string Disk = "nqn.2014-08.org.example:disk";
    private const string Plain = "NVMeTLSkey-1:00:onBdt+QHQjw+K8c0x/27p8wUtvaJI8WBnguLTdUfUYuGxAV2:";
    private const string Sha256 = "NVMeTLSkey-1:01:ro7mNcYPnSHUnghrpSNys2obkGUzG/xpmRLDCbFk0coDN8nl:";
    private const string Sha384 =
        "NVMeTLSkey-1:02:RRvHv8IQRlPEXlNgalqhNniPucMa3hbiOQME46Jt+0Ckp0wn3du5jxBzopBJaRtVPG+imw==:";

    [Theory]
    [InlineData("DHHC-1:00:mSO6eMy5rYtBOrpSs3fRhpVwlvG0RZY1zkkmzF7GZnNBaXhR:", 32)]
    [InlineData("DHHC-1:01:9dQp36HG+VtdiRG/5mWBF9JhWr6wBle5+QIJl1ejMeIFfzqO:", 32)]
    [InlineData("DHHC-1:02:TvITU/8PO9bFu6Veg6NCLJ5Y5H/LUsPyP8m0Iaj/1+Z7WWe+A3cX8PEA8aw9bzvZjGcM4w==:", 48)]
    [InlineData(
        "DHHC-1:03:HpV6vjstWaFE55eZnjwA1hz7H+fT/3FYZfMZu8koicT4XH2AQBo5l/3JJfTRLO4IuhnMFA8cFM7VWRNPTWoadNeO5To=:",
        64
    )]
    public void AKeyOfNvmeCliIsReadAndWrittenAlike(string text, int length)
    {
        DhChapKey key = DhChapKey.Parse($" {text}\r\n");
        Assert.Equal(text, key.Text);
        Assert.Equal(length, key.Transform(Host).Length);
        Assert.Equal(text[8] == '0', key.Transform(Host).SequenceEqual(key.Transform(Disk)));
    }

    [Fact]
    public void GeneratedKeysDifferAndAreValid()
    {
        Assert.NotEqual(DhChapKey.Parse(DhChapKey.Generate().Text).Text, DhChapKey.Generate().Text);
        Assert.NotEqual(NvmeTlsKey.Parse(NvmeTlsKey.Generate().Text).Text, NvmeTlsKey.Generate().Text);
    }

    [Fact]
    public void AKeyThatIsCutOrChangedIsRefusedWithoutBeingRepeated()
    {
        IEnumerable<string> cut = Enumerable.Range(0, Sha256.Length).Select(length => Sha256[..length]);
        IEnumerable<string> changed =
            from at in Enumerable.Range(0, Sha256.Length)
            from letter in "A2:=\0é"
            where Sha256[at] != letter
            select Sha256[..at] + letter + Sha256[(at + 1)..];
        foreach (string text in cut.Concat(changed).Append(Sha256 + "x").Append(DhChapKey.Generate().Text))
        {
            Assert.DoesNotContain(
                Sha256[20..30],
                Assert.Throws<FormatException>(() => NvmeTlsKey.Parse(text)).Message,
                StringComparison.Ordinal
            );
        }
    }

    [Theory]
    [InlineData(Plain, "7pi1Y+TGvB0asf7NbZn/oVJioZBVnOVUdfo5rdB7HsI=")]
    [InlineData(Sha256, "8oH6ZazsquMxXv2KlSzf865N1O+9ewIQdcj4W9xsPvg=")]
    [InlineData(Sha384, "XaDmM2lt5LGNPIU5XtKXkE1YX22bVPonkok0hphGTOv/U5+Juyr+SC2ZdeQh4rTf")]
    public void TheLegacyEncodingGivesTheIdentityThatNvmeCliPrints(string text, string digest)
    {
        NvmeTlsKey key = NvmeTlsKey.Parse(text);
        var identity = new PskIdentity(1, key.SuiteHash(), Host, Disk);
        string name = key.Derive(identity, LabelEncoding.Legacy)!.Identity;
        Assert.Equal($"NVMe1R0{(int)key.SuiteHash()} {Host} {Disk} {digest}", name);
        Assert.Equal(identity, PskIdentity.TryParse(name));
    }

    // The expected keys come from 'openssl kdf TLS13-KDF'.
    [Theory]
    [InlineData(Plain, 0, "f1b3882c1606ffae7374a25611119803")]
    [InlineData(Plain, 1, "ca7023ba47e74f5dde06107c56363480")]
    [InlineData(Sha256, 0, "a94327053cb169263f44fb944c897648")]
    [InlineData(Sha256, 1, "42923a9a293825c627d4a6da76885916")]
    [InlineData(Sha384, 0, "26777edef2354722cb8558a281827246")]
    [InlineData(Sha384, 1, "d2fedcbdc3f8482ddff373dc26e9eab2")]
    public void TheStandardEncodingIsThatOfTls(string text, int version, string start)
    {
        NvmeTlsKey key = NvmeTlsKey.Parse(text);
        byte[] secret = key.Derive(new(version, key.SuiteHash(), Host, Disk), LabelEncoding.Standard)!.Secret;
        Assert.StartsWith(start, Convert.ToHexStringLower(secret), StringComparison.Ordinal);
        Assert.Equal(key.SuiteHash().Length(), secret.Length);
    }

    [Theory]
    [InlineData("")]
    [InlineData("NVMe0R01 host")]
    [InlineData("NVMe0R01 host disk digest")]
    [InlineData("NVMe1R01 host disk")]
    [InlineData("NVMe1G01 host disk digest")]
    [InlineData("NVMe1R03 host disk digest")]
    [InlineData("NVMe2R01 host disk digest more")]
    public void OtherNamesAreNoIdentities(string text) => Assert.Null(PskIdentity.TryParse(text));

    [Fact]
    public void TheLongestNamesHaveAKeyInVersion1Only()
    {
        var identity = new PskIdentity(1, NvmeHash.Sha256, new string('h', 223), new string('d', 223));
        Assert.NotNull(NvmeTlsKey.Parse(Sha256).Derive(identity, LabelEncoding.Standard));
        Assert.Null(NvmeTlsKey.Parse(Sha256).Derive(identity with { Version = 0 }, LabelEncoding.Standard));
        Assert.Null(PskIdentity.TryParse($"NVMe0R01 {identity.HostNqn}h disk"));
    }

    [Fact]
    public void ValuesOutsideTheGroupGiveNoSecret()
    {
        using var own = DhKeyPair.Generate(DhGroup.Ffdhe2048);
        byte[] one = [.. new byte[255], 1];
        byte[] tooLarge = [.. Enumerable.Repeat((byte)0xFF, 256)];
        Assert.All([new byte[256], one, tooLarge, own.PublicValue[1..], []], (byte[] value) =>
            Assert.Null(own.Agree(value))
        );
    }

    // One secret in 256 begins with a zero byte, and Linux hashes it with that byte.
    [Fact]
    public void ASecretKeepsItsLeadingZeroes()
    {
        using var own = DhKeyPair.Generate(DhGroup.Ffdhe2048);
        byte[] generator = [.. new byte[255], 2];
        Assert.Equal(own.PublicValue, own.Agree(generator));
        Assert.Contains(Enumerable.Range(2, 8000), value =>
            own.Agree([.. new byte[254], (byte)(value >> 8), (byte)value])![0] == 0
        );
    }
}
