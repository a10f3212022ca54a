using Storage.Wire;

namespace Storage.Cluster;

/// <summary>How far the replacement of a cluster's authority has come.</summary>
public enum AuthorityPhase
{
    /// <summary>One authority is trusted, and it signs.</summary>
    Settled,

    /// <summary>Two authorities are trusted, and the old one signs.</summary>
    Trusting,

    /// <summary>Two authorities are trusted, and the new one signs.</summary>
    Issuing,
}

/// <summary>
/// The map's record of the replacements of the cluster's authority. Each replacement takes three steps, and the steps
/// are counted through, so an identity that was away can tell newer information from older.
/// <code>
/// step     0   1     2     3   4     5     6
/// trusted  1   1 2   1 2   2   2 3   2 3   3      the authorities' numbers
/// signs    1   1     2     2   2     3     3
/// </code>
/// A replacement that is cancelled skips its second step, and keeps the old authority.
/// </summary>
/// <param name="Step">0 if the authority was never replaced.</param>
/// <param name="Certificates">The trusted authorities, DER, the old one first. Empty at step 0.</param>
public sealed record AuthorityReplacement(uint Step, IReadOnlyList<byte[]> Certificates)
{
    private const uint Steps = 3;

    /// <summary>Of a cluster that has its first authority, or none.</summary>
    public static AuthorityReplacement Never { get; } = new(0, []);

    /// <summary>What <see cref="Step"/> means.</summary>
    public AuthorityPhase Phase => (AuthorityPhase)(Step % Steps);

    /// <summary>The step at which the replacement that is under way ends.</summary>
    public uint LastStep => Step - (Step % Steps) + Steps;

    /// <summary><see cref="Certificates"/>, one after the other.</summary>
    public byte[] Roots => [.. Certificates.SelectMany(certificate => certificate)];

    /// <summary>The number of the newest authority that a cluster has accepted up to a step; the first has 1.</summary>
    public static uint NewestNumberAt(uint step) => 1 + ((step + Steps - 1) / Steps);

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Step);
        writer.WriteInt32(Certificates.Count);
        foreach (byte[] certificate in Certificates)
        {
            writer.WriteBytes(certificate);
        }
    }

    internal static AuthorityReplacement Decode(ref WireReader reader)
    {
        uint step = reader.ReadUInt32();
        var certificates = new byte[reader.ReadCount(sizeof(int))][];
        for (int i = 0; i < certificates.Length; i++)
        {
            certificates[i] = reader.ReadBytes().ToArray();
        }

        return new AuthorityReplacement(step, certificates);
    }
}
