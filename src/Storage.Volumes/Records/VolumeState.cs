using System.Text;

namespace Storage.Volumes;

/// <summary>
/// The operation that has a volume to itself, or had when it was interrupted. In every state but <see cref="Idle"/>,
/// guests cannot open the volume where it is.
/// </summary>
/// <remarks>
/// All states share the header's attribute <c>rollback</c>, because release 1.0 refuses a volume that has this
/// attribute, whatever it says. A snapshot's name never begins with a dot.
/// <code>
/// rollback           made_by           state
/// (missing)                            Idle
/// SNAPSHOT                             RollingBack
/// .import            (missing)         Importing
/// .import            see VolumeMaker   Importing, with a maker
/// .moved/POOL/ID                       Moved
/// </code>
/// </remarks>
public abstract record VolumeState
{
    /// <summary>The header's attribute that holds <see cref="Encode"/>.</summary>
    internal const string Attribute = "rollback";

    private const string ImportMark = ".import";

    private VolumeState() { }

    /// <summary>No operation has the volume.</summary>
    public static VolumeState Idle { get; } = new NoOperation();

    /// <summary>Reads the state from a header's attributes.</summary>
    internal static VolumeState Decode(IReadOnlyDictionary<string, byte[]> attributes) =>
        Encoding.UTF8.GetString(attributes.GetValueOrDefault(Attribute) ?? []) switch
        {
            "" => Idle,
            ImportMark => new Importing(VolumeMaker.Decode(attributes.GetValueOrDefault(VolumeMaker.Attribute))),
            string text when VolumePlace.Parse(text) is { } place => new Moved(place),
            string snapshot => new RollingBack(snapshot),
        };

    /// <summary>The value of <see cref="Attribute"/>; empty if the attribute is to be missing.</summary>
    internal byte[] Encode() =>
        Encoding.UTF8.GetBytes(
            this switch
            {
                RollingBack rollback => rollback.Snapshot,
                Importing => ImportMark,
                Moved moved => moved.To.ToString(),
                _ => "",
            }
        );

    /// <summary>The volume is being rolled back. Its data is a mixture until the rollback is repeated to its
    /// end.</summary>
    /// <param name="Snapshot">The snapshot's name.</param>
    public sealed record RollingBack(string Snapshot) : VolumeState;

    /// <summary>The volume is being filled with data.</summary>
    /// <param name="Maker">The copy or creation that fills it; null for an import or a restore.</param>
    internal sealed record Importing(VolumeMaker? Maker = null) : VolumeState;

    /// <summary>The volume was moved to another pool. What is left here is its name, for guests that know it, and its
    /// data until the new place has all of it.</summary>
    /// <param name="To">The new place.</param>
    internal sealed record Moved(VolumePlace To) : VolumeState;

    private sealed record NoOperation : VolumeState;
}
