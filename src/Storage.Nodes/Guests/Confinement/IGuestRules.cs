namespace Storage.Nodes.Guests;

/// <summary>The rules of one protection for libvirt's guests. All paths are absolute and lead through no link.
/// </summary>
internal interface IGuestRules
{
    string Name { get; }

    /// <summary>Whether the running kernel uses this protection.</summary>
    bool IsOn { get; }

    /// <inheritdoc cref="GuestConfinement.Apply"/>
    ConfinementReport Apply(GuestPlaces places);

    /// <summary>Takes back what <see cref="Apply"/> has added, and returns a sentence for each change.</summary>
    IReadOnlyList<string> Revert();

    /// <inheritdoc cref="GuestConfinement.Advise"/>
    IEnumerable<string> Advise(string? socket, string? certificates);
}
