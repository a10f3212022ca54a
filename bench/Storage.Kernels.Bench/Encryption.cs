using System.Security.Cryptography;
using BenchmarkDotNet.Attributes;
using Org.BouncyCastle.Crypto;
using Org.BouncyCastle.Crypto.Parameters;
using Storage.Luks;

namespace Storage.Kernels.Bench;

/// <summary>AES-256-XTS of one sector of an encrypted volume, against what libraries offer instead.</summary>
[MemoryDiagnoser]
#pragma warning disable CA1001 // BenchmarkDotNet derives from the class, and calls Cleanup
public class Encryption
#pragma warning restore CA1001
{
    private readonly byte[] _sector = RandomNumberGenerator.GetBytes(4096);
    private readonly XtsCipher _instructions = new(RandomNumberGenerator.GetBytes(64));
    private readonly XtsCipher _portable = new(RandomNumberGenerator.GetBytes(64), portable: true);
    private readonly IBlockCipher _blocks = AesUtilities.CreateEngine();

    /// <summary>Gives Bouncy Castle its key.</summary>
    [GlobalSetup]
    public void Setup() => _blocks.Init(true, new KeyParameter(RandomNumberGenerator.GetBytes(32)));

    /// <summary>What gateways do: the processor's instructions, eight blocks side by side.</summary>
    [Benchmark(Baseline = true)]
    public void Instructions() => _instructions.Encrypt(7, _sector, _sector);

    /// <summary>XTS around .NET's AES, as on processors without these instructions.</summary>
    [Benchmark]
    public void DotNet() => _portable.Encrypt(7, _sector, _sector);

    /// <summary>Bouncy Castle's AES alone: XTS around it would take at least this long.</summary>
    [Benchmark]
    public void BouncyCastleBlocks()
    {
        for (int at = 0; at < _sector.Length; at += 16)
        {
            _blocks.ProcessBlock(_sector, at, _sector, at);
        }
    }

    /// <summary>Wipes the keys.</summary>
    [GlobalCleanup]
    public void Cleanup()
    {
        _instructions.Dispose();
        _portable.Dispose();
    }
}
