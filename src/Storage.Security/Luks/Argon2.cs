using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using Org.BouncyCastle.Crypto.Generators;
using Org.BouncyCastle.Crypto.Parameters;

namespace Storage.Luks;

/// <summary>Whether the passphrase decides which memory an <see cref="Argon2"/> reads. If it does, guessing costs more,
/// but another program on the same processor may learn something from the order of the reads.</summary>
public enum Argon2Kind
{
    /// <summary>It never does.</summary>
    Independent = 1, // Argon2i

    /// <summary>It does after the first half of the first pass.</summary>
    Hybrid = 2, // Argon2id
}

/// <summary>Derives a key from a passphrase, at a cost in memory and time that an attacker pays for each guess (RFC
/// 9106, version 0x13). Bouncy Castle computes it.</summary>
/// <param name="Kind">Argon2i or Argon2id.</param>
/// <param name="Passes">How often the memory is overwritten.</param>
/// <param name="MemoryKiB">Memory, at least 8 for each lane.</param>
/// <param name="Lanes">Parts of the memory that threads may work on at once.</param>
public sealed record Argon2(Argon2Kind Kind, int Passes, int MemoryKiB, int Lanes)
{
    private const int MostIdleMemoryKiB = 128 << 10;

    /// <summary>Derives a key. This blocks the thread for a fraction of a second, or for several seconds.</summary>
    /// <param name="passphrase">The passphrase.</param>
    /// <param name="salt">Random bytes that belong to this key.</param>
    /// <param name="key">Receives the key.</param>
    public void Derive(ReadOnlySpan<byte> passphrase, ReadOnlySpan<byte> salt, Span<byte> key)
    {
        byte[] secret = passphrase.ToArray();
        try
        {
            Generate(secret, salt.ToArray(), key);
        }
        finally
        {
            CryptographicOperations.ZeroMemory(secret);
        }

        // The library works on the managed heap, and a gateway allocates too little to cause a collection: it would
        // keep cryptsetup's usual 1 GiB for good. Returning memory at once stops all threads, so small amounts are left
        // to a collection in the background.
        bool isLarge = MemoryKiB > MostIdleMemoryKiB;
        GC.Collect(2, isLarge ? GCCollectionMode.Aggressive : GCCollectionMode.Forced, isLarge, isLarge);
    }

    // A method of its own, so that nothing refers to the generator's memory when it has returned.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private void Generate(byte[] passphrase, byte[] salt, Span<byte> key)
    {
        var generator = new Argon2BytesGenerator(new TaskFactory(TaskScheduler.Default));
        generator.Init(
            new Argon2Parameters.Builder((int)Kind)
                .WithVersion(Argon2Parameters.Version13)
                .WithIterations(Passes)
                .WithMemoryAsKB(MemoryKiB)
                .WithParallelism(Lanes)
                .WithSalt(salt)
                .Build()
        );
        var result = new byte[key.Length];
        generator.GenerateBytes(passphrase, result);
        result.CopyTo(key);
        CryptographicOperations.ZeroMemory(result);
    }
}
