using System.Text;
using Storage.S3Client.Credentials;
using Xunit;

namespace Storage.S3Client.Tests;

/// <summary>Keys, region and endpoint are found where the AWS CLI finds them, in files as people save them.</summary>
public sealed class AwsProfileTests : IDisposable
{
    private const string Keys = "aws_access_key_id = KEY\naws_secret_access_key = se#c;r=et\n";
    private const string Others = "aws_access_key_id = OTHER\naws_secret_access_key = other\n";
    private static readonly StoreKeys s_keys = new("KEY", "se#c;r=et");

    private readonly DirectoryInfo _home = Directory.CreateTempSubdirectory();
    private readonly Dictionary<string, string> _environment = [];

    public AwsProfileTests() => _environment["HOME"] = _home.CreateSubdirectory(".aws").Parent!.FullName;

    public void Dispose() => _home.Delete(recursive: true);

    [Theory]
    [InlineData(Keys)]
    [InlineData("[minio]\n" + Keys)]
    [InlineData("[work]\n" + Others + "[default]\n" + Keys + "[later]\n" + Others)]
    [InlineData("# note\n[ default ] ; note\n  AWS_ACCESS_KEY_ID=\"KEY\"\n  aws_secret_access_key: 'se#c;r=et' # x")]
    [InlineData("[default]\ns3 =\n  aws_access_key_id = x\naws_access_key_id=KEY ; x\naws_secret_access_key=se#c;r=et")]
    [InlineData("export AWS_ACCESS_KEY_ID=KEY\nexport AWS_SECRET_ACCESS_KEY='se#c;r=et'\n")]
    public async Task ANamedFileGivesItsDefaultProfileHoweverItWasSaved(string text)
    {
        (_environment["AWS_ACCESS_KEY_ID"], _environment["AWS_SECRET_ACCESS_KEY"]) = ("OTHER", "other");
        foreach (Encoding encoding in (Encoding[])[new UTF8Encoding(false), Encoding.UTF8, Encoding.Unicode])
        {
            foreach (string end in (string[])["\n", "\r\n", "\r"])
            {
                string file = Write("keys", text.ReplaceLineEndings(end), encoding);
                Assert.Equal(s_keys, await KeysAsync(file));
            }
        }
    }

    [Fact]
    public async Task TheEnvironmentComesBeforeTheFilesAndHasASessionToken()
    {
        Write(".aws/credentials", "[default]\n" + Keys + "aws_session_token = filed");
        Assert.Equal(s_keys with { SessionToken = "filed" }, await KeysAsync());
        (_environment["AWS_ACCESS_KEY_ID"], _environment["AWS_SECRET_ACCESS_KEY"]) = ("A\r", "B");
        _environment["AWS_SESSION_TOKEN"] = "C";
        Assert.Equal(new StoreKeys("A", "B", "C"), await KeysAsync());
    }

    [Fact]
    public async Task TheConfigFileGivesRegionEndpointAndKeysOfTheProfile()
    {
        Write(
            ".aws/config",
            "[default]\nregion = eu-central-1\nendpoint_url = http://one.test/base\n"
                + $"[profile work]\nregion = ap-south-1\nservices = own\n{Keys}"
                + "[services own]\ns3 =\n  endpoint_url = http://two.test\n"
        );
        Assert.Equal(new(new Uri("http://one.test/base"), "b", "eu-central-1"), Profile().FindAddress("b", null));
        Assert.Equal("/base/b/k", Profile().FindAddress("b", null).PathOf("k"));
        _environment["AWS_PROFILE"] = "work";
        Assert.Equal(new(new Uri("http://two.test"), "b", "ap-south-1"), Profile().FindAddress("b", null));
        Assert.Equal(s_keys, await KeysAsync());
        _environment["AWS_DEFAULT_REGION"] = "us-west-2";
        Assert.Equal("us-west-2", Profile().FindRegion());
    }

    [Fact]
    public async Task ANamedFileGetsItsRegionButNeverItsKeysFromElsewhere()
    {
        Write(".aws/config", "[default]\nregion = eu-central-1\n" + Others);
        Write("config", "[default]\nregion = strangers");
        Assert.Equal("eu-central-1", Profile(Write("keys", Keys)).FindRegion());
        await Assert.ThrowsAsync<StoreException>(() => KeysAsync(Write("keys", "")));
    }

    [Theory]
    [InlineData("2999-01-01T00:00:00Z", 1)]
    [InlineData("2001-01-01T00:00:00Z", 2)]
    public async Task ACredentialProcessRunsAgainWhenItsKeysExpire(string expiration, int runs)
    {
        string json = Write(
            "json",
            $$"""{"AccessKeyId":"A","SecretAccessKey":"B","SessionToken":"C","Expiration":"{{expiration}}"}"""
        );
        Write(".aws/config", $"[default]\ncredential_process = \"echo\" >> {json}.runs; cat {json}");
        IKeySource source = Profile().FindKeys(TimeProvider.System);
        Assert.Equal(new StoreKeys("A", "B", "C"), await source.GetAsync(default));
        await source.GetAsync(default);
        Assert.Equal(runs, new FileInfo(json + ".runs").Length);
    }

    [Theory]
    [InlineData("[a]\n" + Keys + "[b]\n" + Others, "set AWS_PROFILE to one of a, b")]
    [InlineData("[default]\nrole_arn = arn:aws:iam::1:role/r\n" + Keys, "role_arn, which is not supported")]
    [InlineData("[default]\naws_access_key_id = KEY", "aws_secret_access_key")]
    [InlineData("[default]\ncredential_process = exit 3", "exit code 3")]
    [InlineData("[default]\ncredential_process = echo []", "prints no JSON")]
    public async Task KeysThatCannotBeUsedAreRefusedWithTheReason(string text, string reason)
    {
        StoreException error = await Assert.ThrowsAsync<StoreException>(() => KeysAsync(Write("keys", text)));
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void DamageInAFileLeavesItsOtherSectionsReadable()
    {
        var random = new Random(1);
        const string Alphabet = "[]=:#;\"' \t\r\n\0aü";
        for (int round = 0; round < 5000; round++)
        {
            string noise = new(random.GetItems(Alphabet.AsSpan(), random.Next(30)));
            var file = new ProfileFile(Encoding.UTF8.GetBytes($"[x]\n{noise}\n[default]\n{Keys}"));
            Assert.Equal("KEY", file.Find("default", "aws_access_key_id"));
        }
    }

    private AwsProfile Profile(string? file = null) => new(file, _environment.GetValueOrDefault);

    private async Task<StoreKeys> KeysAsync(string? file = null) =>
        await Profile(file).FindKeys(TimeProvider.System).GetAsync(default);

    private string Write(string name, string text, Encoding? encoding = null)
    {
        string path = Path.Combine(_home.FullName, name);
        File.WriteAllText(path, text, encoding ?? new UTF8Encoding(false));
        return path;
    }
}
