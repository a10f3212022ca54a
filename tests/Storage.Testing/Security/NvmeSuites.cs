using Storage.Security.Nvme;

namespace Storage.Tests.Kit.Security;

/// <summary>What an NVMe host decides, and a target is told.</summary>
internal static class NvmeSuites
{
    /// <summary>The hash function of the cipher suite that goes with a key's length.</summary>
    internal static NvmeHash SuiteHash(this NvmeTlsKey key) =>
        Convert.FromBase64String(key.Text.Split(':')[2]).Length == 32 + sizeof(uint)
            ? NvmeHash.Sha256
            : NvmeHash.Sha384;
}
