namespace Storage.Volumes;

/// <summary>A host that may use a target, with the secrets that it has to prove.</summary>
/// <param name="Name">Its NQN, or its iSCSI name in lower case.</param>
/// <param name="ChapUser">The host's CHAP name; null for NVMe, and without CHAP.</param>
/// <param name="Secret">The host's CHAP secret, or its DH-HMAC-CHAP key as <c>DHHC-1:…:</c>. Null if the host need not
/// authenticate.</param>
/// <param name="TargetUser">The target's CHAP name; null for NVMe, and without mutual CHAP.</param>
/// <param name="TargetSecret">The secret with which the target proves itself, in the form of
/// <paramref name="Secret"/>. Null if it cannot.</param>
/// <param name="TlsKey">NVMe's pre-shared key as <c>NVMeTLSkey-1:…:</c>. A host that has one must use TLS.</param>
public sealed record TargetHost(
    string Name,
    string? ChapUser = null,
    string? Secret = null,
    string? TargetUser = null,
    string? TargetSecret = null,
    string? TlsKey = null
)
{
    /// <summary>The identity that has allowed the host; null if that was an operator. The host is served only while
    /// this identity may write to the volume, and discovery does not tell it of the target.</summary>
    public string? AddedBy { get; init; }

    /// <summary>The <see cref="Cluster.Entity.Created"/> of that identity, so that a later one of its name does not
    /// count.</summary>
    public Cluster.Epoch AdderCreated { get; init; }

    /// <summary>Whether an identity is the very one that has allowed the host.</summary>
    public bool WasAddedBy([System.Diagnostics.CodeAnalysis.NotNullWhen(true)] Cluster.Entity? identity) =>
        identity is not null && (identity.Name, identity.Created) == (AddedBy, AdderCreated);

    /// <summary>The name alone, so that no log can show a secret.</summary>
    public override string ToString() => Name;
}
