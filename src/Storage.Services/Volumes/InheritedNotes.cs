using Storage.Mirror;

namespace Storage.Services;

/// <summary>Decides which of a volume's notes its copies and restored backups get.</summary>
public static class InheritedNotes
{
    /// <summary>The note with the name of a volume's claim in Kubernetes.</summary>
    public const string Claim = "csi.claim";

    /// <summary>The note with that claim's namespace.</summary>
    public const string ClaimNamespace = "csi.claim-namespace";

    /// <summary>The note with the file system that the claim has asked for.</summary>
    public const string FileSystem = "csi.fs-type";

    private const string OfDriver = "csi.";
    private const string OfFormerClaim = "csi.former-claim";

    /// <summary>The claim as <c>NAMESPACE/NAME</c> and the file system, as far as notes tell them.</summary>
    public static (string Claim, string FileSystem) UseOf(IReadOnlyDictionary<string, string> notes) =>
        (
            Printable($"{notes.GetValueOrDefault(ClaimNamespace)}/{notes.GetValueOrDefault(Claim)}".Trim('/')),
            Printable(notes.GetValueOrDefault(FileSystem, ""))
        );

    /// <summary>Whether the CSI driver has written the note with this key.</summary>
    internal static bool IsOfDriver(string key) => key.StartsWith(OfDriver, StringComparison.Ordinal);

    /// <summary>Chooses the notes for a new volume.</summary>
    /// <param name="notes">Those of the source.</param>
    /// <param name="isOriginal">It is restored under its own name, and so it is still that claim's volume.</param>
    internal static Dictionary<string, string> Of(IReadOnlyDictionary<string, string> notes, bool isOriginal)
    {
        // The driver's other notes say that it has made the volume for a request, and may remove it without the trash.
        // Some more give rights to others or steer a mirror, which the new volume's owner has to decide anew.
        Dictionary<string, string> kept = notes
            .Where(note =>
                IsOfDriver(note.Key)
                    ? note.Key is FileSystem or OfFormerClaim or OfFormerClaim + "-namespace"
                    : note.Key != CloneService.ReadersNote && !PoolMirrors.IsOwnNote(note)
            )
            .ToDictionary();
        foreach (string key in ((string[])[Claim, ClaimNamespace]).Where(notes.ContainsKey))
        {
            kept[isOriginal ? key : OfFormerClaim + key[Claim.Length..]] = notes[key];
        }

        return kept;
    }

    // A tenant writes them, and an operator's terminal shows them.
    private static string Printable(string text) => string.Concat(text.Select(c => char.IsControl(c) ? '?' : c));
}
