namespace Storage.Luks;

/// <summary>What it takes to derive keys from a passphrase.</summary>
/// <param name="MemoryKiB">The most memory that is needed at one time.</param>
/// <param name="Steps">The amount of computing. A step is one KiB in one pass of Argon2, or one round of PBKDF2; it
/// takes about a microsecond.</param>
public readonly record struct LuksEffort(int MemoryKiB, long Steps)
{
    private const int HashBytes = 32;

    /// <summary>The effort of PBKDF2, which repeats all its rounds for each hash that the result is made of.</summary>
    public static LuksEffort OfPbkdf2(int iterations, int resultBytes) =>
        new(0, (long)iterations * ((resultBytes + HashBytes - 1) / HashBytes));

    /// <summary>The effort of this derivation and another one after it.</summary>
    public LuksEffort Then(LuksEffort next) => new(Math.Max(MemoryKiB, next.MemoryKiB), Steps + next.Steps);
}
