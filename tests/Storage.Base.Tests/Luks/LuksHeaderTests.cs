using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Storage.Luks;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Luks.Tests;

/// <summary>Containers made here, and by cryptsetup.</summary>
public sealed class LuksHeaderTests : IDisposable
{
    private static readonly byte[] s_key = [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)];
    private static readonly string[] s_cheap =
    [
        "--pbkdf",
        "pbkdf2",
        "--pbkdf-force-iterations",
        "1000",
        "--batch-mode",
    ];
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-luks-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    [Trait("Length", "long")]
    public void EachPassphraseOpensItsSlot()
    {
        byte[] area = new byte[LuksHeader.LongestArea];
        LuksHeader header = Apply(LuksHeader.Create(s_key, "one"u8), area);
        Assert.Equal((16L << 20, 4096, 0UL), (header.DataOffset, header.SectorSize, header.FirstNumber));
        header = Apply(header.AddSlot(s_key, "two"u8), area);
        Assert.Equal(s_key, LuksHeader.Read(area).TryUnlock("two"u8, area));
        Assert.Equal([0, 1], header.Slots);
        Assert.Equal(0, header.FindSlot("one"u8, area));
        Assert.Null(header.TryUnlock("three"u8, area));

        header = Apply(header.ChangeSlots(null, [0]), area);
        Assert.Null(header.TryUnlock("one"u8, area));
        Assert.Equal(s_key, header.TryUnlock("two"u8, area));
        Assert.Throws<LuksException>(() => header.ChangeSlots(null, [0]));
        Assert.Throws<LuksException>(() => header.ChangeSlots(null, [1])); // the last one
        Assert.Equal([0, 1], Apply(header.AddSlot(s_key, "three"u8), area).Slots);
    }

    [Fact]
    public void ADamagedCopyOfTheHeaderIsMadeUpForByTheOther()
    {
        byte[] area = new byte[LuksHeader.LongestArea];
        Apply(LuksHeader.Create(s_key, "one"u8), area);
        area[5000] ^= 1;
        Assert.Equal(s_key, LuksHeader.Read(area).TryUnlock("one"u8, area));
        area[21000] ^= 1;
        Assert.Throws<LuksException>(() => LuksHeader.Read(area));
        Assert.Throws<LuksException>(() => LuksHeader.Read(new byte[100]));
    }

    [FactWith("cryptsetup")]
    public void CryptsetupOpensWhatIsMadeHere()
    {
        byte[] area = new byte[LuksHeader.LongestArea + 4096];
        LuksHeader header = Apply(LuksHeader.Create(s_key, "one"u8), area);
        Apply(header.AddSlot(s_key, "two"u8), area);
        string image = WriteFile("image", area);
        Assert.Contains("argon2id", Call("luksDump", image), StringComparison.Ordinal);
        foreach (string passphrase in (string[])["one", "two"])
        {
            string key = WriteFile(passphrase, Encoding.ASCII.GetBytes(passphrase));
            Call("open", "--test-passphrase", "--key-file", key, image);
            string found = Path.Combine(_folder, "found" + passphrase);
            Call("luksDump", "--batch-mode", "--dump-volume-key", "--volume-key-file", found, "--key-file", key, image);
            Assert.Equal(s_key, File.ReadAllBytes(found));
        }
    }

    [FactWith("cryptsetup")]
    [Trait("Length", "long")]
    public void WhatCryptsetupMadeIsOpened()
    {
        string image = WriteFile("image", new byte[LuksHeader.LongestArea + (1 << 20)]);
        string one = WriteFile("one", "one"u8.ToArray()),
            two = WriteFile("two", RandomNumberGenerator.GetBytes(300)),
            volume = WriteFile("volume", s_key);
        string[] cheap = ["--pbkdf-memory", "32768", "--pbkdf-force-iterations", "4", "--batch-mode"];
        Call(["luksFormat", "--type", "luks2", .. cheap, "--volume-key-file", volume, "--key-size", "512", image, one]);
        Call(["luksAddKey", .. cheap, "--key-file", one, image, two]);
        Call([
            "luksAddKey",
            "--pbkdf",
            "pbkdf2",
            "--pbkdf-force-iterations",
            "1000",
            "--hash",
            "sha512",
            "--key-file",
            one,
            image,
            volume,
        ]);
        byte[] area = File.ReadAllBytes(image)[..LuksHeader.LongestArea];
        LuksHeader header = LuksHeader.Read(area);
        Assert.Equal(s_key, header.TryUnlock("one"u8, area));
        Assert.Equal(1, header.FindSlot(File.ReadAllBytes(two), area));
        Assert.Equal(2, header.FindSlot(s_key, area));

        // What is changed here cryptsetup still understands.
        File.WriteAllBytes(image, area);
        header = Apply(header.ChangeSlots(null, [0]), area);
        Apply(header.AddSlot(s_key, "three"u8), area);
        File.WriteAllBytes(image, area);
        Call("open", "--test-passphrase", "--key-file", WriteFile("three", "three"u8.ToArray()), image);
        Call("open", "--test-passphrase", "--key-file", two, image);
    }

    [FactWith("cryptsetup")]
    public void CryptsetupAcceptsTheHeaderAfterASlotThatATokenNamesWasReplaced()
    {
        string image = Format();
        Call("token", "add", "--key-description", "some", "--key-slot", "0", image);
        byte[] area = File.ReadAllBytes(image);
        Apply(LuksHeader.Read(area).ChangeSlots(LuksSealedKey.Seal(s_key, "two"u8), [0]), area);
        File.WriteAllBytes(image, area);
        Call("open", "--test-passphrase", "--key-file", WriteFile("two", "two"u8.ToArray()), image);
        Assert.Contains("luks2-keyring", Call("luksDump", image), StringComparison.Ordinal);
    }

    [FactWith("cryptsetup")]
    public void AnUnboundSlotDoesNotCountAsAWayToTheData()
    {
        string image = Format();
        string other = WriteFile("other", "other"u8.ToArray());
        Call(["luksAddKey", "--unbound", "--key-size", "128", .. s_cheap, image, other]);
        byte[] area = File.ReadAllBytes(image);
        LuksHeader header = LuksHeader.Read(area);
        Assert.Equal([0, 1], header.Slots);
        Assert.Null(header.TryUnlock("other"u8, area));
        Assert.Throws<LuksException>(() => header.ChangeSlots(null, [0]));

        Apply(header.ChangeSlots(null, [1]), area);
        File.WriteAllBytes(image, area);
        Call("open", "--test-passphrase", "--key-file", Path.Combine(_folder, "one"), image);
    }

    /// <summary>Each value of the JSON in turn is left out or replaced, and then single bytes are; the checksum is
    /// right.</summary>
    [Trait("Length", "long")]
    [FactWith("cryptsetup")]
    public void AHeaderWithAnyContentIsUsedOrRefusedAndNeverLeadsToAWriteIntoTheData()
    {
        byte[] area = File.ReadAllBytes(Format())[..(1 << 20)];
        area.AsSpan(16384, 16384).Clear();
        string json = Encoding.UTF8.GetString(area, 4096, 12288).TrimEnd('\0');
        string[] values =
        [
            "null",
            "[1]",
            "{}",
            "0",
            "33",
            "\"\"",
            "\"0\"",
            "\"16777216\"",
            "\"9223372036854775807\"",
            "\"\\ud800\"",
        ];
        IEnumerable<byte[]> replaced =
            from Match match in Regex.Matches(json, "\"[^\"]*\"|[0-9]+|\\[[^\\]]*\\]")
            from value in values
            select Encoding.UTF8.GetBytes(json[..match.Index] + value + json[(match.Index + match.Length)..]);
        var random = new Random(1);
        IEnumerable<byte[]> damaged = Enumerable
            .Range(0, 300)
            .Select(_ =>
            {
                byte[] bytes = Encoding.UTF8.GetBytes(json);
                bytes[random.Next(bytes.Length)] = (byte)random.Next(256);
                return bytes;
            });
        LuksSealedKey added = LuksSealedKey.Seal(s_key, "two"u8);
        int used = 0;
        foreach (byte[] text in replaced.Concat(damaged))
        {
            area.AsSpan(4096, 12288).Clear();
            text.CopyTo(area, 4096);
            area.AsSpan(448, 64).Clear();
            SHA256.HashData(area.AsSpan(0, 16384)).CopyTo(area, 448);
            Exception? failure = Record.Exception(() =>
            {
                LuksHeader header = LuksHeader.Read(area);
                header.TryUnlock("one"u8, area);
                Assert.All(header.ChangeSlots(added, [0]).Writes, write =>
                    Assert.InRange(write.Offset + write.Data.Length, 0, header.DataOffset)
                );
                used++;
            });
            Assert.True(failure is null or LuksException, $"{Encoding.UTF8.GetString(text)}: {failure}");
        }

        Assert.True(used > 20, $"only {used} headers were usable");
    }

    // A container of cryptsetup's with the passphrase "one".
    private string Format()
    {
        string image = WriteFile("image", new byte[LuksHeader.LongestArea + 4096]);
        string[] key = ["--volume-key-file", WriteFile("volume", s_key), "--key-size", "512"];
        Call(["luksFormat", "--type", "luks2", .. s_cheap, .. key, image, WriteFile("one", "one"u8.ToArray())]);
        return image;
    }

    private static LuksHeader Apply(LuksChange change, byte[] area)
    {
        foreach ((long offset, byte[] data) in change.Writes)
        {
            data.CopyTo(area, offset);
        }

        return change.Header;
    }

    private string WriteFile(string name, byte[] content)
    {
        string path = Path.Combine(_folder, name);
        File.WriteAllBytes(path, content);
        return path;
    }

    private static string Call(params string[] arguments)
    {
        using var process = Process.Start(
            new ProcessStartInfo("cryptsetup", arguments)
            {
                RedirectStandardOutput = true,
                RedirectStandardError = true,
                RedirectStandardInput = true,
            }
        )!;
        process.StandardInput.Close();
        Task<string> error = process.StandardError.ReadToEndAsync();
        string output = process.StandardOutput.ReadToEnd();
        Assert.True(process.WaitForExit(60_000), "cryptsetup does not end");
        string text = output + error.GetAwaiter().GetResult();
        Assert.True(process.ExitCode == 0, $"cryptsetup {string.Join(' ', arguments)}: {text}");
        return text;
    }
}
