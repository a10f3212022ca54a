using System.Security.Cryptography;
using System.Text.Json.Nodes;

namespace Storage.Luks;

/// <summary>How a slot's key is made of a passphrase; <c>kdf</c> of a slot.</summary>
public abstract record LuksKeyCost
{
    private const int SaltLength = 32;

    // More would take minutes, or all of the memory of a gateway.
    private const int MostMemoryKiB = 4 << 20;
    private const int MostPasses = 1 << 16;
    private const int MostIterations = 1 << 30;

    /// <summary>RFC 9106's choice for machines that do other things beside: 64 MiB, under a second.</summary>
    public static LuksKeyCost Default { get; } = new Argon(new Argon2(Argon2Kind.Hybrid, 3, 64 << 10, 4), NewSalt());

    /// <summary>What making the key takes.</summary>
    public abstract LuksEffort Effort { get; }

    /// <summary>The same price with a salt of its own.</summary>
    public abstract LuksKeyCost Renewed();

    /// <summary>Makes the key.</summary>
    public abstract void Derive(ReadOnlySpan<byte> passphrase, Span<byte> key);

    /// <summary>As it stands in the header.</summary>
    public abstract JsonObject Write();

    /// <summary>Reads it from the header.</summary>
    /// <exception cref="LuksException">It is of no known kind, or takes too much.</exception>
    internal static LuksKeyCost Read(JsonNode kdf)
    {
        string type = LuksJson.Text(kdf, "type");
        byte[] salt = LuksJson.Bytes(kdf, "salt");
        switch (type)
        {
            case "argon2id" or "argon2i":
                var argon = new Argon2(
                    type == "argon2id" ? Argon2Kind.Hybrid : Argon2Kind.Independent,
                    LuksJson.Number(kdf, "time", 1, MostPasses),
                    LuksJson.Number(kdf, "memory", 8, MostMemoryKiB),
                    LuksJson.Number(kdf, "cpus", 1, 64)
                );
                return argon.MemoryKiB >= 8 * argon.Lanes
                    ? new Argon(argon, salt)
                    : throw new LuksException($"a key slot with {argon.MemoryKiB} KiB for {argon.Lanes} lanes");
            case "pbkdf2":
                return new Pbkdf2(
                    LuksJson.Hash(kdf, "hash"),
                    LuksJson.Number(kdf, "iterations", 1, MostIterations),
                    salt
                );
            default:
                throw new LuksException($"a key slot whose key is made by '{type}', which is not supported");
        }
    }

    private static byte[] NewSalt() => RandomNumberGenerator.GetBytes(SaltLength);

    private sealed record Argon(Argon2 Function, byte[] Salt) : LuksKeyCost
    {
        public override LuksEffort Effort => new(Function.MemoryKiB, (long)Function.MemoryKiB * Function.Passes);

        public override LuksKeyCost Renewed() => this with { Salt = NewSalt() };

        public override void Derive(ReadOnlySpan<byte> passphrase, Span<byte> key) =>
            Function.Derive(passphrase, Salt, key);

        public override JsonObject Write() =>
            new()
            {
                ["type"] = Function.Kind == Argon2Kind.Hybrid ? "argon2id" : "argon2i",
                ["time"] = Function.Passes,
                ["memory"] = Function.MemoryKiB,
                ["cpus"] = Function.Lanes,
                ["salt"] = Convert.ToBase64String(Salt),
            };
    }

    private sealed record Pbkdf2(HashAlgorithmName Hash, int Iterations, byte[] Salt) : LuksKeyCost
    {
        public override LuksEffort Effort => LuksEffort.OfPbkdf2(Iterations, LuksHeader.KeyLength);

        public override LuksKeyCost Renewed() => this with { Salt = NewSalt() };

        public override void Derive(ReadOnlySpan<byte> passphrase, Span<byte> key) =>
            Rfc2898DeriveBytes.Pbkdf2(passphrase, Salt, key, Iterations, Hash);

        public override JsonObject Write() =>
            new()
            {
                ["type"] = "pbkdf2",
                ["hash"] = LuksJson.NameOf(Hash),
                ["iterations"] = Iterations,
                ["salt"] = Convert.ToBase64String(Salt),
            };
    }
}
