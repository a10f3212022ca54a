namespace Storage.Volumes;

/// <summary>A client of a gateway, as a volume's header lists it.</summary>
/// <param name="Address">Where it connects from, HOST:PORT; people read this.</param>
/// <param name="Names">The names by which it matches attachments; none if they are not known.</param>
public sealed record VolumeClient(string Address, IReadOnlyList<string> Names)
{
    /// <summary>How it uses the volume.</summary>
    public ClientKinds Kind { get; init; }

    /// <summary>The machine of <see cref="Address"/>.</summary>
    public string Host => VolumeOpener.HostOf(Address);
}
