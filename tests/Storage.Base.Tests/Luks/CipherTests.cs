using System.Security.Cryptography;
using Storage.Luks;
using Xunit;

namespace Storage.Luks.Tests;

/// <summary>Against values that other implementations (OpenSSL, CPython) gave.</summary>
public sealed class CipherTests
{
    [Theory]
    [InlineData(2, 2, 65536, 1, "09316115d5cf24ed5a15a31a3ba326e5cf32edc24702987c02b6566f61913cf7")]
    [InlineData(2, 2, 256, 2, "6d093c501fd5999645e0ea3bf620d7b8be7fd2db59c20d9fff9539da2bf57037")]
    [InlineData(2, 1, 100, 3, "45356b8dff4c32a36487355dd557416897c4f669edb4374e4cca4b0ecbb39264")]
    [InlineData(1, 2, 256, 2, "4ff5ce2769a1d7f4c8a491df09d41a9fbe90e5eb02155a13e4c01e20cd4eab61")]
    [InlineData(
        2,
        3,
        2048,
        4,
        "a21f77fe0fb021111dd886cd478c0b762ee2c56f0b75e6f0ebba1db8f930bef5a599b8ea64c34fd524b7e9727a9fa5a7"
            + "f4af33bd1df79c9799830e0b3e9e395b"
    )]
    public void Argon2(int kind, int passes, int memory, int lanes, string expected)
    {
        byte[] key = new byte[expected.Length / 2];
        new Argon2((Argon2Kind)kind, passes, memory, lanes).Derive("password"u8, "somesalt"u8, key);
        Assert.Equal(expected, Convert.ToHexStringLower(key));
    }

    [Fact]
    public void Argon2TakesManyPassesAndLanesAndAnEmptyPassphrase()
    {
        byte[] key = new byte[32];
        new Argon2(Argon2Kind.Hybrid, 40, 512, 64).Derive([], "somesalt"u8, key);
        Assert.Contains(key, value => value != 0);
    }

    [Fact]
    public void Argon2GivesItsMemoryBack()
    {
        new Argon2(Argon2Kind.Hybrid, 1, 160 << 10, 4).Derive("password"u8, "somesalt"u8, new byte[32]);
        Assert.InRange(GC.GetGCMemoryInfo(GCKind.FullBlocking).TotalCommittedBytes, 1, 150 << 20);
    }

    [Theory]
    [InlineData(64, 4096, "2cd69544e50881c4ecbeae99ba7c40fa5f95e681a816e79b17e7e2e693e855c4")]
    [InlineData(32, 112, "030c60d6a10deeaa535bf80e2d68b940969bd6278c9f3facbfe1d7b50408e0d7")]
    public void Xts(int keyLength, int length, string expected)
    {
        byte[] key = [.. Enumerable.Range(0, keyLength).Select(i => (byte)i)];
        byte[] plain = [.. Enumerable.Range(0, length).Select(i => (byte)(i * 7))];
        foreach (bool portable in (bool[])[false, true])
        {
            using var cipher = new XtsCipher(key, portable);
            byte[] data = new byte[length];
            cipher.Encrypt(0x123456789a, plain, data);
            Assert.Equal(expected, Convert.ToHexStringLower(SHA256.HashData(data)));
            cipher.Decrypt(0x123456789a, data, data);
            Assert.Equal(plain, data);
        }
    }
}
