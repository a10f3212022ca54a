using System.Security.Cryptography;

namespace Storage.Security.Nvme;

/// <summary>A hash function, by the number that NVMe gives it in keys and in authentication messages.</summary>
public enum NvmeHash : byte
{
    /// <summary>In a key: the secret is used as it is.</summary>
    None = 0,

    /// <summary>SHA-256.</summary>
    Sha256 = 1,

    /// <summary>SHA-384.</summary>
    Sha384 = 2,

    /// <summary>SHA-512.</summary>
    Sha512 = 3,
}

/// <summary>What an <see cref="NvmeHash"/> stands for.</summary>
public static class NvmeHashes
{
    /// <summary>The length of the function's output.</summary>
    /// <param name="hash">Not <see cref="NvmeHash.None"/>.</param>
    /// <returns>32, 48 or 64 bytes.</returns>
    public static int Length(this NvmeHash hash) => 16 * ((int)hash + 1);

    /// <summary>The function's name in .NET.</summary>
    /// <param name="hash">Not <see cref="NvmeHash.None"/>.</param>
    /// <returns>The name.</returns>
    public static HashAlgorithmName Algorithm(this NvmeHash hash) =>
        hash switch
        {
            NvmeHash.Sha256 => HashAlgorithmName.SHA256,
            NvmeHash.Sha384 => HashAlgorithmName.SHA384,
            NvmeHash.Sha512 => HashAlgorithmName.SHA512,
            _ => throw new ArgumentOutOfRangeException(nameof(hash)),
        };
}
