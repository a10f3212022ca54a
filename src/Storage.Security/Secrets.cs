using System.Security.Cryptography;

namespace Storage.Security;

/// <summary>Makes keys of the system's randomness, for the hosts of cores. A core's own randomness is seeded.</summary>
public static class Secrets
{
    /// <summary>Makes a key of so many bytes.</summary>
    public static byte[] Generate(int bytes) => RandomNumberGenerator.GetBytes(bytes);
}
