namespace Storage.Csi;

/// <summary>The keys that controller and node agree on. Kubernetes stores them, so they never change.</summary>
internal static class CsiKeys
{
    /// <summary>In the secrets of CreateVolume and NodeStageVolume: the passphrase of an encrypted volume.</summary>
    public const string Passphrase = "passphrase";

    /// <summary>In a class and in a volume's context: the file system, if the capability names none.</summary>
    public const string FileSystem = "fsType";

    /// <summary>In a class and in a volume's context: <c>true</c> if the volume is encrypted.</summary>
    public const string Encrypted = "encrypted";

    /// <summary>In a volume's context and in the publish context: <c>true</c> if the volume is a share.</summary>
    public const string Share = "share";

    /// <summary>In the publish context: <c>true</c> if the node is attached for reading only.</summary>
    public const string ReadOnly = "readOnly";
}
