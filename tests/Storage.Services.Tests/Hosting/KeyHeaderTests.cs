using System.Diagnostics;
using Storage.Machine.Disks;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests.Hosting;

public sealed class KeyHeaderTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("headers-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [FactWith("cryptsetup")]
    [Trait("Length", "long")]
    public void DamageInEitherHeaderOrAKeySlotIsFoundAndANewKeyIsNone()
    {
        string disk = Path.Combine(_folder, "disk"),
            key = Path.Combine(_folder, "key");
        File.WriteAllBytes(disk, new byte[4 << 20]);
        File.WriteAllText(key, "a passphrase");
        Cryptsetup("luksFormat", "--luks2-metadata-size=16k", "--luks2-keyslots-size=992k", "--offset=2048");
        var headers = new KeyHeaders(Path.Combine(_folder, "verdicts"));
        var store = new Guid(7, 0, 0, new byte[8]);
        Assert.Empty(Check());
        Cryptsetup("luksAddKey", $"--key-file={key}");
        Assert.Empty(Check());

        foreach (
            (int at, string what) in ((int, string)[])[(5000, "checksum"), (20_000, "checksum"), (300_000, "key slot")]
        )
        {
            Flip(at);
            Assert.Contains(what, Assert.Single(Check()));
            Flip(at);
            Assert.Empty(Check());
        }

        string[] Check()
        {
            headers.Check(store, [(disk, new Partition(1, 0, 4 << 20, default, default, ""))]);
            return headers.ReadDamage(store);
        }

        void Flip(int at)
        {
            byte[] bytes = File.ReadAllBytes(disk);
            bytes[at] ^= 1;
            File.WriteAllBytes(disk, bytes);
        }

        void Cryptsetup(params string[] words)
        {
            using Process tool = Process.Start(
                Machine.SystemTool.Locate("cryptsetup"),
                [.. words, "--batch-mode", "--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000", disk, key]
            );
            tool.WaitForExit();
            Assert.Equal(0, tool.ExitCode);
        }
    }
}
